// Builds and updates elements. All text is inserted as text nodes, so it can never become markup.
import { encodeOptions } from "./api.js";

export const byId = (id) => document.getElementById(id);

// An address without a folder means the folder of its key, so the top folder must be named.
export const addressOf = (place) => `#${encodeOptions(place)}${!place.folder && place.key?.includes("/") ? "&folder=" : ""}`;

export function element(name, properties, ...content) {
	const made = Object.assign(document.createElement(name), properties);
	made.append(...content);
	return made;
}

export const link = (place, text, properties) => element("a", { href: addressOf(place), ...properties }, text);

// Sets the text only if it differs, which keeps the selection and spares a screen reader the repetition.
export function setText(id, text) {
	if (byId(id).textContent !== text) byId(id).textContent = text;
}

// Replaces only the children that differ, and keeps the keyboard's focus on the same link.
export function setChildren(id, children) {
	const parent = byId(id);
	const focused = parent.contains(document.activeElement) ? document.activeElement : null;
	children.forEach((child, k) => {
		const old = parent.children[k];
		if (!old) parent.append(child);
		else if (!old.isEqualNode(child)) old.replaceWith(child);
	});
	while (parent.children.length > children.length) parent.lastElementChild.remove();
	if (focused && !focused.isConnected) {
		const same = [...parent.querySelectorAll("a")].find((other) => other.href === focused.href);
		(same || byId("path")).focus({ preventScroll: true });
	}
}
