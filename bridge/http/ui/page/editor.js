// The dialog that creates or edits a key. The typed text stays until it is saved, or the user agrees to discard it.
import { readKey, write } from "./api.js";
import { byId, element, setChildren, setText } from "./dom.js";
import {
	BOM, LINE_ENDS, VALUE_SIZE_MAX, counted, difference, displayName, editable, hexDump, indentJson, isJsonDocument, jsonError, lineEndsOf,
	restoreLineEnds, toBytes, toText,
} from "./text.js";

const CONTEXT_LINES = 2;
const SHOWN_LINES_MAX = 5000;
const ABSENT = { revision: "0", value: "" };

// `base` is the stored entry that saving replaces. A new key has a `folder` instead of a `key`.
let draft = null;

const baseText = () => toText(draft.base.value) || "";
const isDirty = () => byId("editor").open && typedText() !== draft.initialText;

// A textarea turns every line end into LF, so the controls below it say what is stored.
function typedText() {
	const [text, ends] = [byId("text").value, byId("line-ends").value];
	return (byId("bom").checked ? BOM : "") + (ends === "mixed" ? restoreLineEnds(draft.mixedText, text) : text.replaceAll("\n", LINE_ENDS[ends]));
}

// Sets these controls so that the text would be stored as it is.
function adoptFormat(text) {
	const ends = lineEndsOf(text);
	if (ends === "mixed") draft.mixedText = text;
	byId("mixed-ends").hidden = !draft.mixedText;
	byId("line-ends").value = ends || "LF";
	byId("bom").checked = text.startsWith(BOM);
	if (byId("bom").checked) byId("bom-field").hidden = false;
}

// A paste that replaces the whole text brings its own format. A smaller one gets the format of the text around it.
function paste(event) {
	const { selectionStart, selectionEnd, value, readOnly } = byId("text");
	const text = event.clipboardData.getData("text/plain");
	// The textarea keeps a pasted byte order mark, so the checkbox must not add another.
	if (text && !readOnly && selectionEnd - selectionStart === value.length) adoptFormat(text.startsWith(BOM) ? text.slice(1) : text);
}

// Describes the changes that a comparison of the lines does not show.
function formatChanges() {
	const [before, after] = [baseText(), typedText()];
	const [from, to] = [before, after].map(lineEndsOf);
	const changes = from && to && from !== to ? [`The line ends change from ${from} to ${to}.`] : [];
	if (before.startsWith(BOM) !== after.startsWith(BOM)) changes.push(`The byte order mark is ${after.startsWith(BOM) ? "added" : "removed"}.`);
	return changes;
}

// JSON on one line is compared in its indented form, unless that would hide the whole change.
function comparedTexts() {
	const texts = [baseText(), byId("text").value];
	if (texts[0].trim().includes("\n") || !isJsonDocument(texts[0])) return texts;
	const indented = texts.map(indentJson);
	return indented[0] === indented[1] ? texts : indented;
}

function differenceRows() {
	const lines = difference(...comparedTexts());
	const isShown = (k) => lines.slice(Math.max(0, k - CONTEXT_LINES), k + CONTEXT_LINES + 1).some((line) => line.sign !== " ");
	const remark = (text) => element("span", { className: "soft" }, text);
	const rows = formatChanges().map((text) => element("span", { className: "warn" }, text));
	for (const [k, { sign, text }] of lines.entries()) {
		if (rows.length === SHOWN_LINES_MAX) return [...rows, remark(`… and ${counted(lines.length - k, "more line")}`)];
		if (isShown(k)) rows.push(element({ "+": "ins", "-": "del", " ": "span" }[sign], {}, `${sign} ${text}`));
		else if (k > 0 && isShown(k - 1)) rows.push(remark("…"));
	}
	return rows.length > 0 ? rows : [remark(lines.length > 0 ? "Nothing has changed." : "The value is empty.")];
}

function setReviewed(isReviewed) {
	draft.isReviewed = isReviewed;
	setChildren("difference", isReviewed ? differenceRows() : []);
	const error = isReviewed && isJsonDocument(baseText()) ? jsonError(byId("text").value) : "";
	setText("json-warning", error && `The stored value is JSON, but your version is not: ${error}.`);
	if (!isReviewed) setText("save", "Review changes");
	else if (!byId("stored-field").hidden) setText("save", "Replace the stored version");
	else setText("save", error ? "Save anyway" : "Save");
}

function setBase(base) {
	draft.base = base;
	byId("stored-field").hidden = true;
	setText("editor-problem", "");
	setReviewed(false);
}

function showConflict(stored) {
	const cause = !stored.exists ? "This key has expired or was deleted" : draft.base.exists ? "Somebody has changed this key" : "This key exists";
	const advice = stored.exists ? "Check the changes below before you save again." : "Saving again creates it without a TTL or flags.";
	draft.base = stored;
	byId("stored").value = editable(toText(stored.value) ?? `A binary value:\n${hexDump(stored.value)}`);
	byId("stored-field").hidden = !stored.exists;
	setText("editor-problem", `${cause}, so nothing was saved. ${advice}`);
	setReviewed(true);
	byId("text").focus(); // A repeated Enter must not overwrite the other version.
}

// The folder's name may be shown with escapes, so its own bytes are used.
function typedKey() {
	const name = byId("name").value;
	const folder = displayName(draft.folder);
	return name.startsWith(folder) ? draft.folder + toBytes(name.slice(folder.length)) : toBytes(name);
}

async function save() {
	const key = draft.key || typedKey();
	const value = toBytes(typedText());
	if (value.length > VALUE_SIZE_MAX) throw new Error(`The value has ${counted(value.length, "byte")}, but the limit is 512 KiB.`);
	if (!(await write("PUT", "key", { key, cas: draft.base.revision }, value))) {
		const stored = await readKey(key);
		// An earlier attempt whose reply was lost may have stored the same value.
		if (!stored.exists || stored.value !== value) return showConflict(stored);
	}
	byId("editor").close();
	draft.onSaved(key);
}

function setSaving(isSaving) {
	draft.isSaving = byId("text").readOnly = byId("name").readOnly = isSaving;
	for (const id of ["line-ends", "bom", "cancel-edit"]) byId(id).disabled = isSaving;
	if (isSaving) setText("save", "Saving …");
	else setReviewed(true);
}

async function submit(event) {
	event.preventDefault();
	if (draft.isSaving) return;
	if (!draft.isReviewed) return setReviewed(true);
	setText("editor-problem", "");
	setSaving(true);
	await save().catch((error) => setText("editor-problem", error.message));
	setSaving(false);
}

function cancel(event) {
	event.preventDefault();
	if (!draft.isSaving && (!isDirty() || confirm("Discard your changes?"))) byId("editor").close();
}

function open(title, base, fields) {
	draft = fields;
	setBase(base);
	setText("editor-title", title);
	byId("text").value = editable((draft.initialText = baseText()));
	byId("bom-field").hidden = true;
	adoptFormat(baseText());
	byId("name-field").hidden = !(byId("name").required = !draft.key);
	byId("editor").showModal();
}

export function editKey(entry, onSaved) {
	open(`Edit ${displayName(entry.key)}`, entry, { key: entry.key, onSaved });
}

export function createKey(folder, onSaved) {
	byId("name").value = displayName(folder);
	open("New key", ABSENT, { folder, onSaved });
}

byId("editor-form").addEventListener("submit", submit);
for (const id of ["text", "line-ends", "bom"]) byId(id).addEventListener("input", () => setReviewed(false));
byId("text").addEventListener("paste", paste);
byId("name").addEventListener("input", () => setBase(ABSENT));
byId("cancel-edit").addEventListener("click", cancel);
byId("editor").addEventListener("cancel", cancel);
byId("editor").addEventListener("keydown", (event) => {
	// Browsers do not let a page prevent the `cancel` of a second Escape.
	if (event.key === "Escape" && !event.isComposing) cancel(event);
	if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) {
		event.preventDefault();
		byId("editor-form").requestSubmit();
	}
});
addEventListener("beforeunload", (event) => {
	if (isDirty()) event.preventDefault();
});
