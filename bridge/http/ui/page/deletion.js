// The dialog that deletes a key or a folder. It deletes only what has not changed since the user was asked.
import { read, write } from "./api.js";
import { byId, setText } from "./dom.js";
import { storePrefix } from "./identity.js";
import { counted, displayName, shellWord } from "./text.js";

// The latest deletion. While it `isWriting`, closing the dialog only asks it to stop, so that its result is always shown.
let current = {};

function show(question, progress, cancelText, undo = "") {
	if (!byId("deletion").open) byId("deletion").showModal();
	setText("question", question);
	setText("progress", progress);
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

function undoCommands(prefix, revision) {
	if (storePrefix() === null) return `# The gateway's prefix is unknown. Follow "Undo a mistake" in raft-kv-export(7) with revision ${revision}.`;
	return [
		`raftctl export --at ${revision} -- ${shellWord(storePrefix() + prefix)} >undo.txt`,
		"raftctl import --dry-run undo.txt",
		"raftctl import undo.txt",
	].join("\n");
}

// Runs the writes, which count their keys in current.deleted and return a remark, and then shows the result.
async function runWrites(undo, writes) {
	current.isWriting = true;
	try {
		const remark = await writes();
		show(`Deleted ${counted(current.deleted, "key")}`, remark, "Close", current.deleted > 0 ? undo : "");
	} catch (error) {
		const remark = `Deleted ${counted(current.deleted, "key")} before a request failed. ${error.message}`;
		show("The deletion did not finish", remark, "Close", undo);
	}
	current.isWriting = false;
}

export async function deleteKey(entry, onDeleted) {
	current = { deleted: 0 };
	await confirmation(`Delete ${displayName(entry.key)}?`, "");
	show("Deleting …", "", "Stop");
	await runWrites(undoCommands(entry.key, entry.at), async () => {
		const isDeleted = await write("DELETE", "key", { key: entry.key, cas: entry.revision });
		if (!isDeleted) return "Somebody has changed this key. Check it, and try again.";
		current.deleted = 1;
		onDeleted();
		return "";
	});
}

export async function deleteFolder(folder) {
	const deletion = (current = { deleted: 0 });
	show("Counting the keys …", "", "Cancel");
	const { count, revision, error } = await read("count", { key: folder }).catch((cause) => ({ error: cause }));
	if (deletion.isStopped) return;
	if (error) return show("Nothing was deleted", error.message, "Close");
	if (count === 0) return show("This folder has no keys", "", "Close");
	await confirmation(
		`Delete ${counted(count, "key")} in ${displayName(folder)}?`,
		"This includes all subfolders, and ignores the search. Locked keys stay.",
	);
	const undo = undoCommands(folder, revision);
	await runWrites(undo, async () => {
		let from = "";
		do {
			if (deletion.isStopped) return `You stopped the deletion, and ${counted(count - deletion.deleted, "key")} stayed.`;
			show("Deleting …", `Deleted ${counted(deletion.deleted, "key")} so far.`, "Stop", undo);
			const batch = await write("PUT", "delete-batch", { key: folder, from, index: revision });
			deletion.deleted += batch.deleted;
			from = atob(batch.next);
		} while (from);
		const skipped = count - deletion.deleted;
		return skipped > 0 ? `Skipped ${counted(skipped, "key")} that somebody has locked or changed.` : "";
	});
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
