// The dialog that deletes a key or a folder. It deletes only what has not changed since the user was asked.
import { read, write } from "./api.js";
import { byId, setText } from "./dom.js";
import { counted, displayName } from "./text.js";

let current = null;

function show(question, progress, cancelText) {
	setText("question", question);
	setText("progress", progress);
	setText("cancel-deletion", cancelText);
	byId("confirm-deletion").hidden = true;
	byId("cancel-deletion").focus();
}

// The promise is never resolved if the user cancels.
function confirmation(question, remark) {
	show(question, remark, "Cancel");
	byId("confirm-deletion").hidden = false;
	return new Promise((resolve) => (byId("confirm-deletion").onclick = resolve));
}

// Runs the steps in the dialog. They get a function that tells whether the user is still waiting for them.
async function run(steps) {
	const isWanted = () => current === steps && byId("deletion").open;
	current = steps;
	byId("deletion").showModal();
	try {
		await steps(isWanted);
	} catch (error) {
		if (isWanted()) show("The deletion did not finish", error.message, "Close");
	}
}

export function deleteKey(entry, onDeleted) {
	run(async (isWanted) => {
		await confirmation(`Delete ${displayName(entry.key)}?`, "This cannot be undone.");
		show("Deleting …", "", "Close");
		const isDeleted = await write("DELETE", "key", { key: entry.key, cas: entry.revision });
		if (!isWanted()) return;
		if (!isDeleted) return show("Nothing was deleted", "Somebody has changed this key. Check it, and try again.", "Close");
		byId("deletion").close();
		onDeleted();
	});
}

export function deleteFolder(folder) {
	run(async (isWanted) => {
		show("Counting the keys …", "", "Cancel");
		const { count, revision } = await read("count", { key: folder });
		if (!isWanted()) return;
		if (count === 0) return show("This folder has no keys", "", "Close");
		await confirmation(
			`Delete ${counted(count, "key")} in ${displayName(folder)}?`,
			"This includes all subfolders, ignores the filter, and cannot be undone. Locked keys stay.",
		);
		let deleted = 0;
		let from = "";
		do {
			show("Deleting …", `Deleted ${counted(deleted, "key")} so far.`, "Stop");
			const batch = await write("PUT", "delete-batch", { key: folder, from, index: revision });
			if (!isWanted()) return;
			deleted += batch.deleted;
			from = atob(batch.next);
		} while (from);
		const remark = deleted < count ? `Skipped ${counted(count - deleted, "key")} that somebody has locked or changed.` : "";
		show(`Deleted ${counted(deleted, "key")}`, remark, "Close");
	});
}

byId("cancel-deletion").addEventListener("click", () => byId("deletion").close());
