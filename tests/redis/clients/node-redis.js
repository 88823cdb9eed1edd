// Tests node-redis with strings, expiry, a transaction, WATCH and scans.
import { createClient, WatchError } from "redis";
import { count, same } from "./count.js";

const [path, name] = process.argv.slice(2);
const client = createClient({ socket: { path } });
client.on("error", (error) => console.error(String(error)));
await client.connect();

same(await client.set(`${name}/a`, "ü\r\n", { EX: 100, NX: true }), "OK");
same(await client.set(`${name}/a`, "x", { NX: true }), null);
same(await client.get(`${name}/a`), "ü\r\n");
same(await client.multi().incr(`${name}/n`).incrBy(`${name}/n`, 4).expire(`${name}/n`, 600).exec(), [1, 5, 1]);
same(await Promise.all([client.mGet([`${name}/n`, `${name}/none`]), client.del(`${name}/n`), client.get(`${name}/n`)]), [["5", null], 1, null]);
const other = client.duplicate();
await other.connect();
await other.watch(`${name}/a`);
await client.set(`${name}/a`, "somebody else");
await other.multi().set(`${name}/a`, "too late").exec().then(
	() => same("a transaction", "WatchError"),
	(error) => same(error instanceof WatchError, true),
);
await other.close();
for (let k = 0; k < 50; k++) await client.set(`${name}/scan/${k}`, "1");
const found = new Set();
for await (const keys of client.scanIterator({ MATCH: `${name}/scan/*` })) keys.forEach((key) => found.add(key));
same(found.size, 50);
const listener = client.duplicate().on("error", (error) => console.error(String(error)));
await listener.connect();
const change = new Promise((resolve) => listener.subscribe(`__changes__:${name}/b`, resolve).then(() => client.set(`${name}/b`, "x y")));
same(await change, `put ${(await client.sendCommand(["RAFT.GET", `${name}/b`]))[0]} x y`);
await count(client, name);
