// Tests connect-redis, the session store for Express applications.
import { RedisStore } from "connect-redis";
import { createClient } from "redis";
import { count, same } from "./count.js";

const [path, name] = process.argv.slice(2);
const client = createClient({ socket: { path } });
client.on("error", (error) => console.error(String(error)));
await client.connect();
const store = new RedisStore({ client, prefix: `${name}:` });

const session = (user) => ({ cookie: { originalMaxAge: null }, user });
await store.set("1", session("alice"));
await store.set("2", session("bob"));
same((await store.get("1")).user, "alice");
same((await client.ttl(`${name}:1`)) > 86000, true);
await store.touch("1", { cookie: { expires: new Date(Date.now() + 50000) } });
same((await client.ttl(`${name}:1`)) <= 50, true);
same((await store.ids()).sort(), ["1", "2"]);
same((await store.all()).map((one) => one.user).sort(), ["alice", "bob"]);
await store.destroy("1");
same(await store.get("1"), null);
await store.clear();
same(await store.length(), 0);
await count(client, name);
