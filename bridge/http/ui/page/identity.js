// Says which cluster and application the page shows. Through a tunnel, all of them have the same address.
import { read } from "./api.js";
import { addressOf, byId, setText } from "./dom.js";
import { DATABASES, folderOf } from "./text.js";

const UNKNOWN = { cluster: "", application: "", prefix: "" };
let identity = UNKNOWN;

// Returns null if the bridge has not replied.
export const storePrefix = () => (identity.cluster ? atob(identity.prefix) : null);
export const readIdentity = () => read("identity", { stale: "1" });

export function showIdentity(found = UNKNOWN) {
	identity = found;
	const parts = ["cluster", "application"].filter((kind) => identity[kind]).map((kind) => `${kind} ${identity[kind]}`);
	setText("identity", parts.join(", "));
	byId("databases-tab").href = addressOf({ folder: folderOf(DATABASES + atob(identity.prefix)) });
}

export function setTitle(subject) {
	document.title = [subject, identity.application, identity.cluster, "raft-kv"].filter(Boolean).join(" · ");
}
