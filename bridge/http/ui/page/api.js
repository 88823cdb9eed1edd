// Requests to the gateway, and the options in URLs. Keys and values are byte strings, which have one character for each byte.
import { toArray } from "./text.js";

const GIVE_UP_MS = 30000;

const percent = (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;

// URLSearchParams would corrupt keys that are not UTF-8, and tokens with a plus sign.
export function encodeOptions(options) {
	const given = Object.entries(options).filter(([, value]) => value);
	return given.map(([name, value]) => `${name}=${value.replace(/[^\w./-]/g, percent)}`).join("&");
}

export function decodeOptions(text) {
	const decode = (value) => value.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
	return Object.fromEntries([...text.matchAll(/(\w+)=([^&]*)/g)].map(([, name, value]) => [name, decode(value)]));
}

export const getToken = () => sessionStorage.getItem("token");
export const setToken = (token) => sessionStorage.setItem("token", token.trim());

// The gateway does not accept this page or its token.
export class AccessError extends Error {}

const IDENTITY_PATH = "api/identity";
const SILENT_BRIDGE = "the local raft-bridge"; // This error has the same code as a lost quorum.

// The gateway appends the bridge's error code to its text, in parentheses.
const errorCode = (text) => /\((\w+)\)$/.exec(text)?.[1];

// A read-only socket and a reserved key also cause the status 403, but neither affects the request for the identity.
async function isAdmitted() {
	try {
		await send("GET", IDENTITY_PATH, { stale: "1" });
		return true;
	} catch (error) {
		return !(error instanceof AccessError);
	}
}

async function send(method, path, options, bytes) {
	if (!getToken()) throw new AccessError("The gateway no longer accepts your token. Copy any text that you need, and sign in again.");
	if (!/^[!-~]{1,256}$/.test(getToken())) throw new AccessError("A token has 16 to 256 ASCII characters without spaces.");
	let response, text;
	try {
		response = await fetch(`${path}?${encodeOptions(options)}`, {
			method,
			body: bytes && toArray(bytes),
			headers: { "X-Consul-Token": getToken() },
			cache: "no-store",
			redirect: "error",
			signal: AbortSignal.timeout(GIVE_UP_MS),
		});
		text = (await response.text()).trim();
	} catch {
		const advice = method === "GET" ? "Check raft-http, and your tunnel or your proxy's login." : "The change may or may not have been made.";
		throw new Error(`The gateway does not reply. ${advice}`);
	}
	if (response.headers.get("Content-Type")?.startsWith("text/html"))
		throw new Error(`A proxy replied in place of the gateway, with the status ${response.status}. If it has a login, reload the page.`);
	if (response.ok) return { result: JSON.parse(text), stale: response.headers.get("X-Consul-KnownLeader") === "false" };
	if (response.status === 403 && (path === IDENTITY_PATH || !(await isAdmitted()))) throw new AccessError(`${text}.`);
	if (errorCode(text) === "no_quorum" && !text.startsWith(SILENT_BRIDGE)) throw new Error("There is no quorum. Run raftctl health on a host of the cluster.");
	throw new Error(text ? `${text[0].toUpperCase()}${text.slice(1)}.` : `The request failed with the status ${response.status}.`);
}

export async function read(name, options) {
	const { result, stale } = await send("GET", `api/${name}`, options);
	return { ...result, stale };
}

export async function readInstances() {
	const { result, stale } = await send("GET", "../v1/raft/services", { stale: "1" });
	return { instances: result, stale };
}

export async function write(method, name, options, bytes) {
	return (await send(method, `api/${name}`, options, bytes)).result;
}

export async function readKey(key, options) {
	const entry = await read("key", { key, ...options });
	return { ...entry, key, value: atob(entry.value), exists: entry.revision !== "0" };
}
