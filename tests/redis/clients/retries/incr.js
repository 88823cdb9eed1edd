// Increments each key from standard input with ioredis. The first argument names its package, and ../README.md describes the others.
import { createInterface } from "node:readline";

const [library, path, ...settings] = process.argv.slice(2);
const { Redis } = await import(library);
const client = new Redis(path, Function(`return {${settings.join(", ")}}`)());
client.on("error", () => {});
for await (const key of createInterface(process.stdin)) {
	console.log(await client.incr(key).then(String, (error) => `error ${error.message}`));
}
