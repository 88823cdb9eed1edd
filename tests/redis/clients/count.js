// Helpers for the Node test programs: an equality check, and the counting loop that README.md describes.
import { setTimeout as pause } from "node:timers/promises";

export function same(actual, expected) {
	const [left, right] = [JSON.stringify(actual), JSON.stringify(expected)];
	if (left !== right) {
		console.error(`${left} instead of ${right}`);
		process.exit(1);
	}
}

export async function count(client, name) {
	let last = 0;
	for (;;) {
		try {
			if (await client.exists("stop")) process.exit(0);
			same(await client.incr(`count/${name}`), last + 1);
			console.log(String(++last));
		} catch (error) {
			last = Number(await client.get(`count/${name}`));
			console.log(`again at ${last}: ${error.message}`);
		}
	}
}

// Like count(), for a library that keeps its own counter. hit() increments it and returns the total. `pattern` matches its key.
export async function countHits(client, name, pattern, hit) {
	let last = 0;
	for (;;) {
		await pause(20); // Saves processor time, because many of these programs run at once.
		try {
			if (await client.exists("stop")) break;
			same(await hit(), last + 1);
			console.log(String(++last));
		} catch (error) {
			last = Number(await client.get((await client.keys(pattern))[0]));
			console.log(`again at ${last}: ${error.message}`);
		}
	}
	await client.copy((await client.keys(pattern))[0], `count/${name}`);
	process.exit(0);
}
