// Shows the instances of the catalog by service or by host, with the failing ones first.
import { element, link, setChildren } from "./dom.js";
import { counted, toBytes, toText } from "./text.js";

const SHOWN_GROUPS_MAX = 100;
const SHOWN_INSTANCES_MAX = 20; // This limit applies to each group.
// These are the states from the worst to the best, with the classes of their colours.
const COLOURS = { critical: "bad", warning: "warn", unconfirmed: "warn", drained: "soft", passing: "good" };
const STATES = Object.keys(COLOURS);

function stateOf(instance) {
	if (instance.drained) return "drained";
	return instance.confirmed || instance.status === "critical" ? instance.status : "unconfirmed";
}

const rankOf = (instance) => STATES.indexOf(stateOf(instance));
const remark = (text) => element("p", { className: "soft" }, text);

function addressOf({ address, port }) {
	if (!port) return address;
	return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

function instanceRow(instance, isByHost) {
	const state = stateOf(instance);
	const other = isByHost ? instance.name : instance.node;
	const reason = instance.reason || (state === "unconfirmed" ? "Its host does not publish it any more." : "");
	return element(
		"div",
		{ className: "instance" },
		element("strong", { className: COLOURS[state] }, state),
		link({ view: isByHost ? "services" : "hosts", filter: toBytes(other) }, other),
		element("span", {}, addressOf(instance)),
		element("span", { className: "soft" }, instance.id === instance.name ? "" : instance.id),
		element("span", { className: "row" }, ...instance.tags.map((tag) => element("span", { className: "tag" }, tag))),
		element("p", { className: "reason" }, reason),
	);
}

// Returns the rows of the first items, and says how many others there are.
function limited(items, limit, rowOf, remarkOf) {
	const rows = items.slice(0, limit).map(rowOf);
	return items.length > limit ? [...rows, remarkOf(`… and ${(items.length - limit).toLocaleString("en")} more. Search to find them.`)] : rows;
}

function groupRow(name, instances, isByHost) {
	const passing = instances.filter((instance) => stateOf(instance) === "passing").length;
	return element(
		"li",
		{ className: "group" },
		element("h2", {}, name),
		remark(`${passing} of ${counted(instances.length, "instance")} passing`),
		...limited(instances, SHOWN_INSTANCES_MAX, (instance) => instanceRow(instance, isByHost), remark),
	);
}

export function showInstances(place, { instances }) {
	const isByHost = place.view === "hosts";
	const groupOf = (instance) => (isByHost ? instance.node : instance.name);
	const wanted = (toText(place.filter) || "").toLowerCase();
	const textsOf = (instance) => [instance.name, instance.id, instance.node, addressOf(instance), ...instance.tags];
	const found = instances.filter((instance) => textsOf(instance).some((text) => text.toLowerCase().includes(wanted)));
	// A map keeps the order of insertion, so the worst instance of a group decides its position.
	const groups = new Map();
	for (const instance of found.sort((a, b) => rankOf(a) - rankOf(b) || groupOf(a).localeCompare(groupOf(b)))) {
		if (!groups.has(groupOf(instance))) groups.set(groupOf(instance), []);
		groups.get(groupOf(instance)).push(instance);
	}
	const remarkRow = (text) => element("li", {}, remark(text));
	const rows = limited([...groups], SHOWN_GROUPS_MAX, ([name, members]) => groupRow(name, members, isByHost), remarkRow);
	const emptyText = wanted ? "No instance matches." : "There are no services. Register one with raftctl service add.";
	setChildren("rows", rows.length > 0 ? rows : [remarkRow(emptyText)]);
}
