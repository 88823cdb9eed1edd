// An Express site with its sessions in connect-redis, and its cache in ioredis. Its argument is the code that sets up both, and defines `cache`.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import Redis from "ioredis";
import { createClient } from "redis";

const app = express();
const names = { app, createClient, Redis, RedisStore, secret: "test", session };
const setUp = new Function(...Object.keys(names), `return (async () => { ${process.argv[2]}; return cache; })();`);
const cache = await setUp(...Object.values(names));

app.post("/session/:user", (request, response) => {
	request.session.user = request.params.user;
	response.json(null);
});
app.get("/session", (request, response) => response.json(request.session.user ?? null));
app.delete("/session", (request, response, next) => request.session.destroy((error) => (error ? next(error) : response.json(null))));
const server = app.listen(0, "127.0.0.1");
await once(server, "listening");

// express-session ends a response only after it has saved the session, so the browser reads the whole body.
async function browse(method, path, cookie = "") {
	const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { method, headers: { cookie } });
	return { body: await response.json(), cookie: response.headers.get("set-cookie")?.split(";")[0] };
}

const actions = {
	log_in: async (user) => (await browse("POST", `/session/${user}`)).cookie,
	user: async (cookie) => (await browse("GET", "/session", cookie)).body,
	log_out: (cookie) => browse("DELETE", "/session", cookie),
	add: async (key, value, seconds) => (await cache.set(key, value, "EX", seconds, "NX")) === "OK",
	get: (key) => cache.get(key),
	increment: (key) => cache.incr(key),
	store: (keys) => Promise.all(keys.map((key) => cache.set(key, "page", "EX", 600))),
	count: (keys) => cache.exists(keys),
	delete_many: (keys) => cache.unlink(keys),
	delete_matching: async (pattern) => cache.del(await cache.keys(pattern)),
	clear: () => cache.flushdb(),
};

for await (const line of createInterface({ input: process.stdin })) {
	const [name, ...values] = JSON.parse(line);
	console.log(JSON.stringify(await actions[name](...values)));
}
process.exit(0);
