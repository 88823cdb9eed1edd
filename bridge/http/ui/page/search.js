// Searches the names in a folder and its subfolders. The gateway examines a limited number of keys for each request.
import { read } from "./api.js";

const PAGE_NAMES = 100;

// A search that needed several requests is too expensive to repeat every second, so its result is kept, with its time.
let kept = null;

export const forgetSearch = () => (kept = null);

// `onProgress` gets the result so far between two requests, and ends the search by returning false.
export async function search(place, onProgress) {
	const id = JSON.stringify([place.folder, place.filter, place.from]);
	if (kept?.id === id) return kept;
	const began = new Date();
	const request = (from) => read("search", { key: place.folder, text: place.filter, from, stale: "1" });
	const page = await request(place.from);
	while (page.next && page.names.length < PAGE_NAMES) {
		if (!onProgress(page)) return page;
		const more = await request(atob(page.next));
		Object.assign(page, { id, began, next: more.next, stale: page.stale || more.stale });
		page.names.push(...more.names);
		page.marks.push(...more.marks);
	}
	kept = page;
	return page;
}
