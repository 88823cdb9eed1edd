// Converts between byte strings and text, and compares texts. Nothing here touches the page.

export const VALUE_SIZE_MAX = 512 * 1024; // The gateway saves no more, but other protocols do.
export const DATABASES = ".raft-http/db/"; // The Redis databases 1 to 15 are below this folder.
const JSON_DEPTH_MAX = 32;
const DIFF_CELLS_MAX = 16e6;
const DUMP_BYTES = 256;
export const BOM = "\ufeff";
export const LINE_ENDS = { LF: "\n", CRLF: "\r\n", CR: "\r" };
const LINE_END = /\r\n|\r|\n/g;

const hex = (character) => character.codePointAt(0).toString(16).padStart(2, "0");

export const toArray = (bytes) => Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
export const toBytes = (text) => Array.from(new TextEncoder().encode(text), (code) => String.fromCharCode(code)).join("");
export const folderOf = (key) => key.slice(0, key.lastIndexOf("/") + 1);
export const counted = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

function decode(bytes) {
	try {
		return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
	} catch {
		return null;
	}
}

// Returns null for a binary value.
export const toText = (bytes) => (/[\x00-\x08\x0e-\x1f]/.test(bytes) ? null : decode(bytes));

// Invisible characters, unusual spaces, and spaces at either end of a name are escaped, because they could make one key look like another.
export function displayName(bytes) {
	const text = decode(bytes);
	if (text === null) return bytes.replace(/[^!-~]/g, (byte) => `\\x${hex(byte)}`);
	return text.replace(/[\p{Cc}\p{Cf}]|[^\S ]|^ | $/gu, (character) => `\\u{${hex(character)}}`);
}

// Quotes a prefix for bash and zsh. An argument cannot contain NUL, so the prefix ends before it.
export function shellWord(bytes) {
	const [prefix] = bytes.split("\0");
	if (/^[\w./-]+$/.test(prefix)) return prefix;
	return `$'${prefix.replace(/[^\w./ :-]/g, (byte) => `\\x${hex(byte)}`)}'`;
}

export function hexDump(bytes) {
	const rows = bytes.slice(0, DUMP_BYTES).match(/.{1,16}/gs);
	return rows.map((row) => [...row].map(hex).join(" ")).join("\n") + (bytes.length > DUMP_BYTES ? "\n…" : "");
}

// Returns why the text is not JSON, or "" if it is.
export function jsonError(text) {
	try {
		JSON.parse(text.trim());
		return "";
	} catch (error) {
		return error.message;
	}
}

export const isJsonDocument = (text) => /^\s*[[{]/.test(text) && !jsonError(text);

// Only spaces change: JSON.stringify would round numbers and reorder members. The text may have syntax errors.
export function indentJson(text) {
	let depth = 0;
	const newLine = (change) => `\n${"  ".repeat(Math.max(0, Math.min((depth += change), JSON_DEPTH_MAX)))}`;
	return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|\[\s*\]|\{\s*\}|[[\]{},:]|\s+/g, (token) => {
		if (token === "[" || token === "{") return token + newLine(1);
		if (token === "]" || token === "}") return newLine(-1) + token;
		if (token === ",") return token + newLine(0);
		if (token === ":") return ": ";
		return token[0] === '"' ? token : token.replace(/\s/g, "");
	});
}

// Returns the text as a textarea holds it.
export const editable = (text) => text.slice(text.startsWith(BOM) ? 1 : 0).replace(LINE_END, "\n");

// Follows a longest common subsequence. If its table would be too large, it compares the lines by their position.
function compareLines(before, after) {
	const width = after.length + 1;
	const common = before.length * width <= DIFF_CELLS_MAX ? new Uint16Array((before.length + 1) * width) : null;
	for (let i = before.length - 1; common && i >= 0; i--) {
		for (let j = after.length - 1, at = i * width + j; j >= 0; j--, at--)
			common[at] = before[i] === after[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
	}
	const prefersRemoval = (i, j) => (common ? common[(i + 1) * width + j] >= common[i * width + j + 1] : i <= j);
	const lines = [];
	for (let i = 0, j = 0; i < before.length || j < after.length; ) {
		const sign = before[i] === after[j] ? " " : j === after.length || (i < before.length && prefersRemoval(i, j)) ? "-" : "+";
		lines.push({ sign, text: sign === "+" ? after[j] : before[i] });
		if (sign !== "+") i++;
		if (sign !== "-") j++;
	}
	return lines;
}

// Returns the lines of both texts, each with the sign " ", "-" or "+".
export function difference(stored, typed) {
	const [before, after] = [editable(stored), typed].map((text) => (text ? text.split("\n") : []));
	const shorter = Math.min(before.length, after.length);
	let head = 0;
	let tail = 0;
	while (head < shorter && before[head] === after[head]) head++;
	while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
	const kept = (lines) => lines.map((text) => ({ sign: " ", text }));
	const middle = compareLines(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
	return kept(before.slice(0, head)).concat(middle, kept(before.slice(before.length - tail)));
}

// Returns "LF", "CRLF", "CR" or "mixed", or "" for a text without a line end.
export function lineEndsOf(text) {
	const [first, second] = new Set(text.match(LINE_END));
	return second ? "mixed" : (Object.keys(LINE_ENDS).find((name) => LINE_ENDS[name] === first) ?? "");
}

// Gives the typed text the line ends of the stored one. A new line ends like the stored line that it replaces or follows.
export function restoreLineEnds(stored, typed) {
	const ends = stored.match(LINE_END) || ["\n"];
	const parts = [];
	let end = ends[0];
	let at = 0;
	for (const { sign, text } of difference(stored, typed)) {
		if (sign !== "+") end = ends[at++] || end;
		const wouldMerge = parts.at(-1) === "\r" && text === "" && end === "\n"; // The two would be read as one line end.
		if (sign !== "-") parts.push(text, wouldMerge ? "\r" : end);
	}
	return parts.slice(0, -1).join("");
}
