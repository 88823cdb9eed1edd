// Shows the instances of the catalog by service or by host, with the failing ones first. A group is one service or one host.
// A search only selects the rows. All counts include the instances that it does not match, so that it cannot hide a failure.
import { element, link, setChildren } from "./dom.js";
import { counted, toBytes, toText } from "./text.js";

const GROUPS_PER_PAGE = 20;
const INSTANCES_PER_PAGE = 50;
const PREVIEW_SIZE = 5; // The list of all groups shows this many instances of each.
// These are the states from the worst to the best, with the classes of their colours.
const COLOURS = { critical: "bad", warning: "warn", unconfirmed: "warn", drained: "soft", passing: "good" };
const STATES = Object.keys(COLOURS);
// Each view groups the instances by one field. Its rows show the field of the other view, as a link to that view.
const GROUPINGS = {
	services: { field: "name", noun: "service", title: "Services", otherView: "hosts" },
	hosts: { field: "node", noun: "host", title: "Hosts", otherView: "services" },
};

function stateOf(instance) {
	if (instance.drained) return "drained";
	return instance.confirmed || instance.status === "critical" ? instance.status : "unconfirmed";
}

const rankOf = (instance) => STATES.indexOf(stateOf(instance));
const compareNames = new Intl.Collator("en", { numeric: true, sensitivity: "accent" }).compare;
const compareInstances = (a, b) =>
	rankOf(a) - rankOf(b) || compareNames(a.name, b.name) || compareNames(a.node, b.node) || compareNames(a.id, b.id);
const formatted = (number) => number.toLocaleString("en");
const span = (className, ...content) => element("span", { className }, ...content);

// Names of services and hosts ignore case, as they do in DNS and in the API.
const groupKey = (view, instance) => instance[GROUPINGS[view].field].toLowerCase();

function addressOf({ address, port }) {
	if (!port) return address;
	return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

function reasonOf(instance) {
	if (instance.reason || stateOf(instance) !== "unconfirmed") return instance.reason;
	return "Its host has stopped reporting, or this host has not been able to read the store. The instance may be down.";
}

function findMatches(place, instances) {
	const wanted = (toText(place.filter) || "").toLowerCase();
	const textsOf = (instance) => [instance.name, instance.id, instance.node, addressOf(instance), ...instance.tags];
	const hasText = (instance) => textsOf(instance).some((text) => text.toLowerCase().includes(wanted));
	return instances.filter((instance) => stateOf(instance).startsWith(wanted) || hasText(instance));
}

// Returns each state that occurs with its number of instances, from the worst to the best.
function countStates(instances) {
	const counts = STATES.map((state) => ({ state, count: instances.filter((instance) => stateOf(instance) === state).length }));
	return counts.filter(({ count }) => count > 0);
}

// Returns the groups, ordered by their worst instance. A group is named as in its first instance, as catalog/services names it.
function makeGroups(view, instances) {
	const groups = new Map();
	for (const instance of instances) {
		const key = groupKey(view, instance);
		if (!groups.has(key)) groups.set(key, { name: instance[GROUPINGS[view].field], rank: STATES.length, instances: [] });
		const group = groups.get(key);
		group.instances.push(instance);
		group.rank = Math.min(group.rank, rankOf(instance));
	}
	return [...groups.values()].sort((a, b) => a.rank - b.rank || compareNames(a.name, b.name));
}

function instanceRow(view, instance) {
	const state = stateOf(instance);
	const { otherView } = GROUPINGS[view];
	const otherName = instance[GROUPINGS[otherView].field];
	return element(
		"div",
		{ className: "instance" },
		element("strong", { className: COLOURS[state] }, state),
		link({ view: otherView, group: toBytes(otherName) }, otherName),
		element("span", {}, addressOf(instance)),
		span("id soft", instance.id === instance.name ? "" : instance.id),
		span("row", ...instance.tags.map((tag) => span("tag", tag))),
		element("p", { className: "reason" }, reasonOf(instance)),
	);
}

function groupCounts(instances) {
	const passing = instances.filter((instance) => stateOf(instance) === "passing").length;
	const others = countStates(instances).filter(({ state }) => state !== "passing");
	return span(
		"counts soft",
		`${formatted(passing)} of ${counted(instances.length, "instance")} passing`,
		...others.flatMap(({ state, count }) => [", ", span(COLOURS[state], `${formatted(count)} ${state}`)]),
	);
}

function groupRow(place, { name, instances, matches }) {
	const ownPlace = { view: place.view, group: toBytes(name) };
	const heading = element("div", { className: "heading" }, element("h2", {}, link(ownPlace, name)), groupCounts(instances));
	const rows = matches.sort(compareInstances).slice(0, PREVIEW_SIZE).map((instance) => instanceRow(place.view, instance));
	if (matches.length > PREVIEW_SIZE) {
		const text = `Show all ${counted(matches.length, place.filter ? "matching instance" : "instance")}`;
		rows.push(element("p", { className: "more" }, link({ ...ownPlace, filter: place.filter }, text)));
	}
	return element("li", {}, heading, ...rows);
}

function showTotals(place, instances) {
	if (instances.length === 0) {
		setChildren("totals", []);
		return;
	}
	const countGroups = (view) => counted(new Set(instances.map((instance) => groupKey(view, instance))).size, GROUPINGS[view].noun);
	const scope = [counted(instances.length, "instance")];
	if (!place.group || place.view === "hosts") scope.push(`of ${countGroups("services")}`);
	if (!place.group || place.view === "services") scope.push(`on ${countGroups("hosts")}`);
	const stateLink = ({ state, count }) =>
		link({ view: place.view, group: place.group, filter: state }, `${formatted(count)} ${state}`, { className: COLOURS[state] });
	const parts = [element("span", {}, `${scope.join(" ")}:`), ...countStates(instances).map(stateLink)];
	if (place.filter) parts.push(span("soft", `The search matches ${formatted(findMatches(place, instances).length)}.`));
	setChildren("totals", parts);
}

// Shows the page that has the item with the offset `place.from`, or the last page if the list has become shorter than that.
function showPage(place, { items, pageSize, title, rowOf, emptyText }) {
	const offset = Math.max(0, Math.min(parseInt(place.from, 10) || 0, items.length - 1));
	const first = offset - (offset % pageSize);
	const end = Math.min(first + pageSize, items.length);
	const pageLink = (from, text) => link({ ...place, from: from > 0 ? String(from) : "" }, text);
	const links = [];
	if (items.length > pageSize) links.push(span("soft", `${title} ${formatted(first + 1)} to ${formatted(end)} of ${formatted(items.length)}`));
	if (first > 0) links.push(pageLink(0, "First page"), pageLink(first - pageSize, "Previous page"));
	if (end < items.length) links.push(pageLink(end, "Next page"));
	const emptyRow = element("li", {}, element("p", { className: "soft" }, emptyText));
	setChildren("rows", items.length > 0 ? items.slice(first, end).map(rowOf) : [emptyRow]);
	setChildren("pages", links);
}

function showGroup(place, allInstances) {
	const key = toText(place.group)?.toLowerCase();
	const instances = allInstances.filter((instance) => groupKey(place.view, instance) === key);
	showTotals(place, instances);
	showPage(place, {
		items: findMatches(place, instances).sort(compareInstances),
		pageSize: INSTANCES_PER_PAGE,
		title: "Instances",
		rowOf: (instance) => element("li", {}, instanceRow(place.view, instance)),
		emptyText: instances.length > 0 ? "No instance matches." : `This ${GROUPINGS[place.view].noun} has no instances.`,
	});
}

function showAllGroups(place, instances) {
	const groups = makeGroups(place.view, instances).map((group) => ({ ...group, matches: findMatches(place, group.instances) }));
	showTotals(place, instances);
	showPage(place, {
		items: groups.filter(({ matches }) => matches.length > 0),
		pageSize: GROUPS_PER_PAGE,
		title: GROUPINGS[place.view].title,
		rowOf: (group) => groupRow(place, group),
		emptyText: instances.length > 0 ? "No instance matches." : "There are no services. Register one with raftctl service add.",
	});
}

export function showInstances(place, { instances }) {
	if (place.group) showGroup(place, instances);
	else showAllGroups(place, instances);
}
