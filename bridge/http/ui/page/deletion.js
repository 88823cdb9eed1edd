// The dialog that deletes a key or a folder. It deletes only what has not changed since the user was asked.
import { read, write } from "./api.js";
import { byId, element, setChildren, setText } from "./dom.js";
import { storePrefix } from "./identity.js";
import { counted, displayName, shellWord } from "./text.js";

const SPARED_NAMES_MAX = 100;

// The latest deletion. While it `isWriting`, closing the dialog only asks it to stop, so that its result is always shown.
let current = {};

const beginDeletion = (prefix) => (current = { prefix, deleted: 0, revisions: [], spared: [] });

// The revisions alone select the keys. The prefix only tells the reader what the commands concern.
function undoCommands() {
	if (current.revisions.length === 0) return "";
	const prefix = storePrefix() === null ? "" : storePrefix() + current.prefix;
	return [
		`raftctl export --deleted-at ${current.revisions.join()} -- ${shellWord(prefix)} >undo.txt`,
		"raftctl import --only-missing --force undo.txt",
	].join("\n");
}

function show(question, progress, cancelText) {
	const undo = undoCommands();
	if (!byId("deletion").open) byId("deletion").showModal();
	setText("question", question);
	setText("progress", progress);
	setChildren("spared", current.spared.map((text) => element("li", {}, text)));
	setText("undo-commands", undo);
	setText("cancel-deletion", cancelText);
	byId("undo").hidden = !undo;
	byId("confirm-deletion").hidden = true;
	byId("cancel-deletion").focus();
}

// The promise is never resolved if the user cancels.
function confirmation(question, remark) {
	show(question, remark, "Cancel");
	byId("confirm-deletion").hidden = false;
	return new Promise((resolve) => (byId("confirm-deletion").onclick = resolve));
}

function recordCommit(deleted, revision) {
	current.deleted += deleted;
	if (deleted > 0) current.revisions.push(revision);
}

// Runs the writes, which return a remark, and then shows the result.
async function runWrites(writes) {
	current.isWriting = true;
	try {
		const remark = await writes();
		show(`Deleted ${counted(current.deleted, "key")}`, remark, "Close");
	} catch (error) {
		const doubt = "If that request has deleted keys, raftctl history shows its revision.";
		show("The deletion did not finish", `Deleted ${counted(current.deleted, "key")} before a request failed. ${error.message} ${doubt}`, "Close");
	}
	current.isWriting = false;
}

export async function deleteKey(entry, onDeleted) {
	beginDeletion(entry.key);
	await confirmation(`Delete ${displayName(entry.key)}?`, "");
	show("Deleting …", "", "Stop");
	await runWrites(async () => {
		const commit = await write("DELETE", "key", { key: entry.key, cas: entry.revision });
		if (!commit) return "This key has changed or is gone. Check it, and try again.";
		recordCommit(1, commit.revision);
		onDeleted();
		return "";
	});
}

// Returns the remark on the keys that have stayed.
async function deleteBatches(folder, index) {
	const reasons = { locked: "is locked", changed: "was written after the count" };
	let from = "";
	let spared = 0;
	do {
		if (current.isStopped) return "You stopped the deletion, so the other keys stayed.";
		show("Deleting …", `Deleted ${counted(current.deleted, "key")} so far.`, "Stop");
		const batch = await write("PUT", "delete-batch", { key: folder, from, index });
		recordCommit(batch.deleted, batch.revision);
		const lines = Object.entries(reasons).flatMap(([field, reason]) => batch[field].map((name) => `${displayName(atob(name))} ${reason}.`));
		spared += lines.length;
		current.spared = current.spared.concat(lines).slice(0, SPARED_NAMES_MAX);
		from = atob(batch.next);
	} while (from);
	if (spared === 0) return "";
	return `${counted(spared, "key")} stayed${spared > SPARED_NAMES_MAX ? `. These are the first ${SPARED_NAMES_MAX}` : ""}:`;
}

export async function deleteFolder(folder) {
	const deletion = beginDeletion(folder);
	show("Counting the keys …", "", "Cancel");
	const { count, locked, revision, error } = await read("count", { key: folder }).catch((cause) => ({ error: cause }));
	if (deletion.isStopped) return;
	if (error) return show("Nothing was deleted", error.message, "Close");
	if (count === 0) return show(locked > 0 ? "This folder has only locked keys" : "This folder has no keys", "", "Close");
	await confirmation(
		`Delete ${counted(count, "key")} in ${displayName(folder)}?`,
		`This includes all subfolders, and ignores the search.${locked > 0 ? ` ${counted(locked, "locked key")} will stay.` : ""}`,
	);
	await runWrites(() => deleteBatches(folder, revision));
}

function stop(event) {
	event.preventDefault();
	current.isStopped = true;
	if (!current.isWriting) byId("deletion").close();
}

byId("cancel-deletion").addEventListener("click", stop);
byId("deletion").addEventListener("cancel", stop);
byId("deletion").addEventListener("keydown", (event) => {
	// Browsers do not let a page prevent the `cancel` of a second Escape.
	if (event.key === "Escape") stop(event);
});
addEventListener("beforeunload", (event) => {
	if (current.isWriting) event.preventDefault();
});
