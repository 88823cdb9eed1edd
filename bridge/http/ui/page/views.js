// Shows a folder, a key and the sessions. A place is what the address names: view, folder, group, filter, from and key.
import { byId, element, link, setChildren, setText } from "./dom.js";
import { BOM, DATABASES, VALUE_SIZE_MAX, counted, displayName, folderOf, hexDump, indentJson, isJsonDocument, lineEndsOf, toText } from "./text.js";

const HOLDER_SIZE_MAX = 200;
const DATABASE_FOLDER = /^[^@]*@(\d+)\/$/;
const previousPages = new Map(); // The store scans only forwards, so the way back is remembered.
let shownValue = {};

const fact = (name, ...content) => element("div", {}, element("dt", {}, name), element("dd", {}, ...content));

function duration(ms) {
	const s = Math.ceil(ms / 1000);
	const parts = [[s / 86400, "d"], [(s / 3600) % 24, "h"], [(s / 60) % 60, "min"], [s % 60, "s"]];
	return parts.filter(([number]) => number >= 1).map(([number, unit]) => `${Math.floor(number)} ${unit}`).join(" ") || "0 s";
}

export function showPlace(place, searchHint = "Search names") {
	let folder = place.folder.startsWith(DATABASES) ? DATABASES : "";
	const tab = byId(`${place.view || (folder ? "databases" : "keys")}-tab`);
	const path = [link({ view: place.view, folder }, tab.textContent)];
	const separator = () => element("span", { className: "soft" }, " / ");
	for (const name of place.folder.slice(folder.length).match(/[^/]*\//g) || []) {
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

function nameRow(place, name, mark) {
	const text = displayName(name.slice(place.folder.length)) || "(the folder's own key)";
	const isFolder = name.endsWith("/") && name !== place.folder;
	const database = name.startsWith(DATABASES) && DATABASE_FOLDER.exec(name);
	const remark = database ? `database ${database[1]}` : mark;
	return element(
		"li",
		{},
		isFolder ? link({ folder: name }, text, { className: "folder" }) : link({ ...place, key: name }, text, { ariaCurrent: name === place.key }),
		...(remark ? [element("span", { className: "mark" }, remark)] : []),
	);
}

export function showFolder(place, page) {
	const rows = page.names.map((name, k) => nameRow(place, atob(name), page.marks[k]));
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
	if (text === null) return { bytes, format: [], kind: "binary", text: hexDump(bytes) };
	const format = [lineEndsOf(text) && `${lineEndsOf(text)} line ends`, text.startsWith(BOM) && "byte order mark"].filter(Boolean);
	return isJsonDocument(text) ? { bytes, format, kind: "JSON", text: indentJson(text) } : { bytes, format, kind: "text", text };
}

function holderOf(entry) {
	if (/^[0-9a-f-]{36}$/.test(entry.holder)) return link({ view: "sessions", filter: entry.holder }, entry.holder);
	if (entry.holder || !entry.locked) return entry.holder || "none";
	if (entry.locked === "anchor") return "none; this key is the name of a lease";
	if (entry.locked === "lease") return "a lease; see raftctl locks";
	// The value of a held key names its holder. By default, raftctl lock writes its host, its process ID and a random number.
	const [, host, pid] = /^([\w.-]+):(\d+):[0-9a-f]{16}$/.exec(entry.value) ?? [];
	return host ? `process ${pid} on ${host}` : displayName(entry.value.slice(0, HOLDER_SIZE_MAX)) || "a client without a name";
}

function ttlOf(entry) {
	if (entry.ttl === "never") return entry.locked ? "depends on its holder" : "none";
	return entry.ttl ? duration(Number(entry.ttl)) : "unknown";
}

function factsOf(entry) {
	return [
		fact("Revision", entry.revision),
		fact("Value", [shownValue.kind, counted(entry.value.length, "byte"), ...shownValue.format].join(", ")),
		fact("TTL", ttlOf(entry)),
		fact("Flags", entry.flags),
		fact("Lock holder", holderOf(entry)),
	];
}

function noteOn(entry) {
	if (!entry.exists) return "This key does not exist.";
	if (entry.key.startsWith(DATABASES)) return "The keys of Redis databases can only be read here.";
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
	byId("delete").disabled = !entry?.exists || Boolean(entry.locked);
	byId("edit").disabled = byId("delete").disabled || shownValue.kind === "binary" || bytes.length > VALUE_SIZE_MAX;
}
