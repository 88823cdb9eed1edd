// Tests warlock with the node-redis version that it was written for. Each round takes, extends and releases a lock, then counts.
import { promisify } from "node:util";
import { Redis } from "ioredis";
import Warlock from "node-redis-warlock";
import redis from "redis-3";
import { countHits, same } from "./count.js";

const [path, name] = process.argv.slice(2);
const client = new Redis(path);
const warlock = Warlock(redis.createClient({ path }).on("error", (error) => console.error(String(error))));
// When the connection breaks during a script, warlock reports no error and returns undefined.
const answered = (call) => async (...words) => (await call(...words)) ?? Promise.reject(new Error("a script had no reply"));
const unlock = answered(promisify(warlock.unlock));
const touch = answered(warlock.touch);
const lock = (key) => new Promise((resolve, reject) => warlock.lock(key, 100000, (error, release, id) => (error ? reject(error) : resolve(release && id))));

await countHits(client, name, `${name}/n`, async () => {
	const key = `${name}/${Math.random()}`; // Use a new key each time, because a lock stays taken if its reply was lost.
	const id = await lock(key);
	same([await lock(key), await touch(key, "other", 20000), await unlock(key, "other")], [false, 0, 0]);
	same([await touch(key, id, 200000), (await client.pttl(`${key}:lock`)) > 100000], ["OK", true]);
	same([await unlock(key, id), await client.exists(`${key}:lock`)], [1, 0]);
	return client.incr(`${name}/n`);
});
