// Shows a folder, a key and the sessions. A place is what the address names: view, folder, group, filter, from and key.
import { byId, element, link, setChildren, setText } from "./dom.js";
import { VALUE_SIZE_MAX, counted, displayName, folderOf, hexDump, indentJson, isJsonDocument, toText } from "./text.js";

const previousPages = new Map(); // The store scans only forwards, so the way back is remembered.
let shownValue = {};

const fact = (name, ...content) => element("div", {}, element("dt", {}, name), element("dd", {}, ...content));

function duration(ms) {
	const s = Math.ceil(ms / 1000);
	const parts = [[s / 86400, "d"], [(s / 3600) % 24, "h"], [(s / 60) % 60, "min"], [s % 60, "s"]];
	return parts.filter(([number]) => number >= 1).map(([number, unit]) => `${Math.floor(number)} ${unit}`).join(" ") || "0 s";
}

export function showPlace(place, searchHint = "Search names") {
	const tab = byId(`${place.view || "keys"}-tab`);
	const path = [link({ view: place.view }, tab.textContent)];
	const separator = () => element("span", { className: "soft" }, " / ");
	let folder = "";
	for (const name of place.folder.match(/[^/]*\//g) || []) {
		folder += name;
		path.push(separator(), link({ folder }, displayName(name.slice(0, -1)) || '""'));
	}
	if (place.group) path.push(separator(), link({ view: place.view, group: place.group }, displayName(place.group)));
	setChildren("path", path);
	for (const other of byId("tabs").querySelectorAll("a")) other.ariaCurrent = other === tab;
	byId("tools").hidden = place.view === "sessions";
	byId("filter").value = toText(place.filter) || "";
	byId("filter").placeholder = byId("filter").ariaLabel = searchHint;
	byId("key").hidden = !place.key;
	byId("main").classList.toggle("has-key", place.key !== "");
	setText("key-name", displayName(place.key));
}

function showPage(place, rows, next, emptyText) {
	const idOf = (from) => JSON.stringify([place.view, place.folder, place.filter, from]);
	const pageLink = (from, text) => link({ ...place, from, key: "" }, text);
	const links = [];
	if (place.from) links.push(pageLink("", "First page"));
	if (previousPages.has(idOf(place.from))) links.push(pageLink(previousPages.get(idOf(place.from)), "Previous page"));
	if (next) {
		previousPages.set(idOf(next), place.from);
		links.push(pageLink(next, "Next page"));
	}
	setChildren("rows", rows.length > 0 ? rows : [element("li", {}, element("p", { className: "soft" }, emptyText))]);
	setChildren("pages", links);
}

export function showFolder(place, page) {
	const rows = page.names.map(atob).map((name) => {
		const text = displayName(name.slice(place.folder.length)) || "(the folder's own key)";
		if (name.endsWith("/") && name !== place.folder) return element("li", {}, link({ folder: name }, text, { className: "folder" }));
		return element("li", {}, link({ ...place, key: name }, text, { ariaCurrent: name === place.key }));
	});
	showPage(place, rows, atob(page.next), place.filter ? "No name in this folder or its subfolders contains this text." : "There are no keys here.");
	setText("search-note", page.began ? `This search ran at ${page.began.toLocaleTimeString()}. Press Enter to repeat it.` : "");
}

export function showSessions(place, page) {
	const rows = page.sessions.map(({ session, locks, more }) => {
		const held = locks.map(atob).map((key) => link({ folder: folderOf(key), key }, displayName(key)));
		if (more) held.push("raftctl locks lists the others.");
		if (held.length === 0) held.push(page.stale ? "unknown" : "none");
		const facts = [
			fact("ID", session.ID),
			fact("Node", session.Node),
			fact("TTL", session.TTL || "none"),
			fact("Lock-delay", duration(session.LockDelay / 1e6)),
			fact("Behaviour", session.Behavior),
			fact("Locks", ...held),
		];
		return element("li", {}, element("h2", {}, session.Name || "Unnamed session"), element("dl", {}, ...facts));
	});
	showPage(place, rows, atob(page.next), place.filter ? "This gateway has no such session." : "There are no sessions.");
}

function describeValue(bytes) {
	const text = toText(bytes);
	if (text === null) return { bytes, kind: "binary", text: hexDump(bytes) };
	return isJsonDocument(text) ? { bytes, kind: "JSON", text: indentJson(text) } : { bytes, kind: "text", text };
}

function holderOf(entry) {
	if (/^[0-9a-f-]{36}$/.test(entry.holder)) return link({ view: "sessions", filter: entry.holder }, entry.holder);
	return entry.holder || (entry.locked ? "a lease or a connection; see raftctl locks" : "none");
}

function ttlOf(entry) {
	if (entry.ttl === "never") return entry.locked ? "depends on its holder" : "none";
	return entry.ttl ? duration(Number(entry.ttl)) : "unknown";
}

function factsOf(entry) {
	return [
		fact("Revision", entry.revision),
		fact("Value", `${shownValue.kind}, ${counted(entry.value.length, "byte")}`),
		fact("TTL", ttlOf(entry)),
		fact("Flags", entry.flags),
		fact("Lock holder", holderOf(entry)),
	];
}

function noteOn(entry) {
	if (!entry.exists) return "This key does not exist.";
	if (entry.locked) return "This key is locked, so it cannot be changed here.";
	if (entry.value.length > VALUE_SIZE_MAX) return "A value above 512 KiB cannot be edited here.";
	return shownValue.kind === "binary" ? "A binary value cannot be edited here." : "";
}

// The entry is null until the key has been read.
export function showKey(entry) {
	const bytes = entry ? entry.value : "";
	if (bytes !== shownValue.bytes) shownValue = describeValue(bytes);
	setChildren("facts", entry?.exists ? factsOf(entry) : []);
	setText("value", shownValue.text);
	setText("key-note", entry ? noteOn(entry) : "");
	byId("download").disabled = !entry?.exists;
	byId("delete").disabled = !entry?.exists || entry.locked;
	byId("edit").disabled = byId("delete").disabled || shownValue.kind === "binary" || bytes.length > VALUE_SIZE_MAX;
}
