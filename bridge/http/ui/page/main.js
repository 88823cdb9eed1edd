// Follows the address, and reads what it names every second while the page is visible.
import { AccessError, decodeOptions, getToken, read, readKey, setToken, write } from "./api.js";
import { deleteFolder, deleteKey } from "./deletion.js";
import { addressOf, byId, element, setChildren, setText } from "./dom.js";
import { createKey, editKey } from "./editor.js";
import { displayName, folderOf, toArray, toBytes } from "./text.js";
import { showFolder, showKey, showPlace, showSessions } from "./views.js";

const POLL_MS = 1000;
const DOWNLOAD_MS = 60000;
const NO_QUORUM = "There is no quorum, or it replies slowly. You see one member's copy, which may be outdated. Changes need a quorum.";

let place = {};
let entry = null;
let isWritable = null; // It is null until the gateway has told.
let isProbing = false;
let generation = 0; // Replies to the reads of an earlier generation are dropped.
let timer = 0;

function showAccess() {
	byId("sign-in").hidden = Boolean(getToken());
	byId("main").hidden = byId("tabs").hidden = !getToken();
	for (const id of ["new", "edit", "delete"]) byId(id).hidden = !isWritable;
	byId("delete-folder").hidden = !isWritable || !place.folder;
	if (!getToken()) byId("token").focus();
}

function showProblem(text) {
	setText("problem", text);
	setText("state", text ? "Not live" : isWritable === false ? "Read-only" : "Live");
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
	if (!getToken() || document.hidden) return;
	const hasSessions = place.view === "sessions";
	try {
		const [page, found] = await Promise.all([
			read(hasSessions ? "sessions" : "folder", { key: place.folder + place.filter, from: place.from, stale: "1" }),
			place.key ? readKey(place.key, { stale: "1" }) : null,
		]);
		if (own !== generation) return;
		(hasSessions ? showSessions : showFolder)(place, page);
		showKey((entry = found));
		showProblem(page.stale || found?.stale ? NO_QUORUM : "");
		byId("main").classList.remove("old");
		probeAccess();
	} catch (error) {
		if (own !== generation) return;
		if (error instanceof AccessError) signIn("");
		showProblem(error.message);
		byId("main").classList.add("old");
	}
	timer = setTimeout(refresh, POLL_MS);
}

function followAddress() {
	const { token, view = "", key = "", folder = folderOf(key), filter = "", from = "" } = decodeOptions(location.hash);
	const before = place;
	// A typed folder may lack its slash, and deleting it must not reach the keys of its siblings.
	place = { view, folder: folder === folderOf(folder) ? folder : `${folder}/`, filter, from, key };
	if (token !== undefined) {
		setToken(token);
		history.replaceState(null, "", addressOf(place));
	}
	const isOtherList = ["view", "folder", "from"].some((name) => place[name] !== before[name]);
	if (isOtherList || !getToken()) for (const id of ["rows", "pages"]) setChildren(id, []);
	showKey((entry = null));
	showPlace(place);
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
document.addEventListener("visibilitychange", refresh);
addEventListener("hashchange", navigate);
followAddress();
