// Tests ioredis with strings, expiry, a pipeline, a transaction and scans, and the lock libraries that build on ioredis.
import { once } from "node:events";
import { Redlock as SesameRedlock } from "@sesamecare-oss/redlock";
import { Redis } from "ioredis";
import { Mutex } from "redis-semaphore";
import Redlock from "redlock";
import { count, same } from "./count.js";

const [path, name] = process.argv.slice(2);
const client = new Redis(path);

same(await client.set(`${name}/a`, "ü\r\n", "EX", 100, "NX"), "OK");
same(await client.set(`${name}/a`, "x", "NX"), null);
same(await client.get(`${name}/a`), "ü\r\n");
same(await client.pipeline().incr(`${name}/n`).get(`${name}/n`).exec(), [[null, 1], [null, "1"]]);
same(await client.multi().incr(`${name}/n`).del(`${name}/n`).exec(), [[null, 2], [null, 1]]);
for (let k = 0; k < 50; k++) await client.set(`${name}/scan/${k}`, "1");
const found = new Set();
for await (const keys of client.scanStream({ match: `${name}/scan/*` })) keys.forEach((key) => found.add(key));
same(found.size, 50);

const redlock = new Redlock([client], { retryCount: 0 });
const lock = await redlock.lock([`${name}/lock/1`, `${name}/lock/2`], 100000);
await redlock.lock(`${name}/lock/2`, 10000).then(
	() => same("two locks", "one"),
	(error) => same(error.name, "LockError"),
);
await lock.extend(200000);
await lock.unlock();
same(await client.exists(`${name}/lock/1`, `${name}/lock/2`), 0);

const sesame = new SesameRedlock([client], { retryCount: 0 });
let held = await sesame.acquire([`${name}/lock/1`, `${name}/lock/2`], 100000);
await sesame.acquire([`${name}/lock/2`], 10000).then(
	() => same("two locks", "one"),
	(error) => same(error.name, "ExecutionError"),
);
held = await held.extend(200000);
await held.release();
same(await client.exists(`${name}/lock/1`, `${name}/lock/2`), 0);

const mutex = new Mutex(client, name, { lockTimeout: 200000, refreshInterval: 10 });
await mutex.acquire();
same(await new Mutex(client, name, { acquireAttemptsLimit: 1 }).tryAcquire(), false);
await client.pexpire(`mutex:${name}`, 100000);
while ((await client.pttl(`mutex:${name}`)) <= 100000); // Waits until the library extends the lock.
await mutex.release();
same(await client.exists(`mutex:${name}`), 0);

// The __changes__ channels deliver each change, with revision and value, as an ordinary pub/sub message.
const listener = client.duplicate();
await listener.psubscribe(`__changes__:${name}/config/*`);
const change = once(listener, "pmessage");
const [, revision] = await client.call("RAFT.CAS", `${name}/config/a`, 0, "x y", "EX", 100);
same((await change).slice(1), [`__changes__:${name}/config/a`, `put ${revision} x y`]);

// ioredis reconnects silently, which loses the lock. RAFT.HELD with the token detects the loss.
const holder = client.duplicate();
const [, token] = await holder.call("RAFT.HOLD", `${name}/config/lock`, "me");
const guarded = () => holder.multi().call("RAFT.HELD", `${name}/config/lock`, token).incr(`${name}/guarded`).exec();
same(await guarded(), [[null, "OK"], [null, 1]]);
const released = new Promise((resolve) => listener.on("pmessage", (_pattern, _channel, text) => text.startsWith("delete") && resolve()));
holder.disconnect(true);
await released;
await guarded().then(
	() => same("a write without the lock", "LOST"),
	(error) => same(error.message.split(" ")[0], "LOST"),
);
same(await client.get(`${name}/guarded`), "1");
await count(client, name);
