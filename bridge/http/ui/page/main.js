// Follows the address, and reads what it names every second while the page is visible.
import { AccessError, decodeOptions, getToken, read, readInstances, readKey, setToken, write } from "./api.js";
import { deleteFolder, deleteKey } from "./deletion.js";
import { addressOf, byId, element, setText } from "./dom.js";
import { createKey, editKey } from "./editor.js";
import { readIdentity, setTitle, showIdentity } from "./identity.js";
import { forgetSearch, search } from "./search.js";
import { showInstances } from "./services.js";
import { DATABASES, displayName, folderOf, toArray, toBytes } from "./text.js";
import { showFolder, showKey, showPlace, showSessions } from "./views.js";

const POLL_MS = 1000;
const LIVE_MS = 5000; // A reply counts as live for this long.
const DOWNLOAD_MS = 60000;
const NO_QUORUM = "No quorum has replied in time. You see one member's copy, which may be outdated. Changes need a quorum.";
const OLD_COPY = "This host's agent has no contact with a quorum. You see its last copy, which may be outdated.";
const NO_REPLY = "Waiting for the gateway. What you see may be outdated.";

function readFolder(where, onProgress) {
	return where.filter ? search(where, onProgress) : read("folder", { key: where.folder, from: where.from, stale: "1" });
}

const readSessions = (where) => read("sessions", { key: where.filter, from: where.from, stale: "1" });
const CATALOG = { read: readInstances, show: showInstances, staleText: OLD_COPY, searchHint: "Search names, addresses, tags or status" };
const VIEWS = {
	"": { read: readFolder, show: showFolder, staleText: NO_QUORUM },
	sessions: { read: readSessions, show: showSessions, staleText: NO_QUORUM },
	services: CATALOG,
	hosts: CATALOG,
};

let place = {};
let entry = null;
let isWritable = null; // It is null until the gateway has told.
let isProbing = false;
let generation = 0; // Replies to the reads of an earlier generation are dropped.
let timer = 0;
let repliedAt = Date.now(); // Unlike timers, this clock also runs while the computer sleeps.

function showAccess() {
	byId("sign-in").hidden = Boolean(getToken());
	byId("main").hidden = byId("tabs").hidden = !getToken();
	const mayChange = (name) => isWritable && place.view === "" && !name.startsWith(DATABASES);
	byId("new").hidden = !mayChange(place.folder);
	byId("delete-folder").hidden = !mayChange(place.folder) || !place.folder;
	byId("edit").hidden = byId("delete").hidden = !mayChange(place.key);
	if (!getToken()) byId("token").focus();
}

function showProblem(text) {
	setText("problem", text);
	byId("main").classList.toggle("old", text !== "");
	if (text || byId("search-note").textContent) setText("state", "Not live");
	else setText("state", isWritable === false ? "Read-only" : "Live");
}

function checkAge() {
	const isOld = getToken() && Date.now() - repliedAt > LIVE_MS;
	if (isOld && !byId("problem").textContent) showProblem(NO_REPLY);
}

async function probeAccess() {
	if (isWritable !== null || isProbing) return;
	isProbing = true;
	// After an error the buttons are offered, so that a write can show its cause. The gateway decides in any case.
	isWritable = await write("PUT", "access", {}).catch(() => true);
	isProbing = false;
	showAccess();
}

async function refresh() {
	const own = ++generation;
	clearTimeout(timer);
	checkAge();
	if (!getToken() || document.hidden) return;
	const view = VIEWS[place.view];
	const onProgress = (page) => {
		if (own !== generation) return false;
		repliedAt = Date.now();
		if (page.names.length > 0) view.show(place, page);
		setText("search-note", "Searching …");
		return true;
	};
	try {
		const [page, found, identity] = await Promise.all([
			view.read(place, onProgress),
			place.key ? readKey(place.key, { stale: "1" }) : null,
			readIdentity(),
		]);
		if (own !== generation) return;
		repliedAt = Date.now();
		showIdentity(identity);
		setTitle(displayName(place.key || place.folder) || byId("path").textContent);
		view.show(place, page);
		showKey((entry = found));
		showProblem(page.stale || found?.stale ? view.staleText : "");
		probeAccess();
	} catch (error) {
		if (own !== generation) return;
		if (error instanceof AccessError) signIn("");
		showProblem(error.message);
	}
	timer = setTimeout(refresh, POLL_MS);
}

function followAddress() {
	const { token, view = "", key = "", folder = folderOf(key), group = "", filter = "", from = "" } = decodeOptions(location.hash);
	const before = place;
	// A typed folder may lack its slash, and deleting it must not reach the keys of its siblings.
	place = { view: Object.hasOwn(VIEWS, view) ? view : "", folder: folder === folderOf(folder) ? folder : `${folder}/`, filter, from, key };
	place.group = VIEWS[place.view] === CATALOG ? group : "";
	if (token !== undefined) {
		setToken(token);
		history.replaceState(null, "", addressOf(place));
	}
	const isOtherList = ["view", "folder", "group", "from"].some((name) => place[name] !== before[name]);
	if (isOtherList || !getToken()) {
		for (const id of ["totals", "rows", "pages", "search-note"]) setText(id, "");
		forgetSearch();
	}
	showKey((entry = null));
	showPlace(place, VIEWS[place.view].searchHint);
	showAccess();
	refresh();
}

function navigate() {
	followAddress();
	byId(place.key ? "key-name" : "path").focus();
}

function go(target) {
	if (addressOf(target) !== addressOf(place)) history.pushState(null, "", addressOf(target));
	navigate();
}

function signIn(token) {
	setToken(token);
	byId("token").value = "";
	isWritable = null;
	repliedAt = Date.now();
	showIdentity();
	setTitle("");
	setText("problem", "");
	navigate();
}

function download() {
	const href = URL.createObjectURL(new Blob([toArray(entry.value)], { type: "application/octet-stream" }));
	element("a", { href, download: displayName(entry.key.slice(folderOf(entry.key).length)) || "value" }).click();
	setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

const showSaved = (key) => go(key === place.key ? place : { folder: folderOf(key), key });

byId("new").addEventListener("click", () => createKey(place.folder, showSaved));
byId("edit").addEventListener("click", () => editKey(entry, showSaved));
byId("delete").addEventListener("click", () => deleteKey(entry, () => go({ ...place, key: "" })));
byId("delete-folder").addEventListener("click", () => deleteFolder(place.folder));
byId("download").addEventListener("click", download);
byId("sign-out").addEventListener("click", () => signIn(""));
byId("sign-in").addEventListener("submit", (event) => {
	event.preventDefault();
	signIn(byId("token").value);
});
byId("filter").addEventListener("input", () => {
	place = { ...place, filter: toBytes(byId("filter").value), from: "" };
	history.replaceState(null, "", addressOf(place));
	refresh();
});
byId("filter").addEventListener("keydown", (event) => {
	if (event.key !== "Enter") return;
	forgetSearch();
	refresh();
});
for (const id of ["editor", "deletion"]) byId(id).addEventListener("close", forgetSearch);
setInterval(checkAge, POLL_MS);
document.addEventListener("visibilitychange", refresh);
addEventListener("hashchange", navigate);
followAddress();
