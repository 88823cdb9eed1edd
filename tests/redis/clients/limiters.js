// Tests rate limiters that send Lua scripts. NAME chooses the library.
// With a limit of three, the fourth request must be rejected. The program then counts requests under a high limit.
import "reflect-metadata";
import { once } from "node:events";
import { Redis } from "ioredis";
import { countHits, same } from "./count.js";

const [path, name] = process.argv.slice(2);
const client = new Redis(path);
const WINDOW_MS = 600000;

// Makes a request, and returns how many more the limit allows, or null if it was rejected.
// Each setup function below returns a function with the same result.
async function ask(url) {
	const response = await fetch(url);
	const text = await response.text();
	if (response.status !== 200 && response.status !== 429) throw new Error(text);
	return response.status === 429 ? null : Number(response.headers.get("x-ratelimit-remaining"));
}

async function express(store, prefix, limit) {
	const [{ default: express }, { rateLimit }, { default: Store }] = await Promise.all([import("express"), import("express-rate-limit"), import(store)]);
	const app = express();
	app.use(rateLimit({ windowMs: WINDOW_MS, limit, store: new Store({ prefix, sendCommand: (...words) => client.call(...words) }) }));
	app.get("/", (_, response) => response.send("hello"));
	const server = app.listen(0, "127.0.0.1");
	await once(server, "listening");
	return () => ask(`http://127.0.0.1:${server.address().port}/`);
}

async function fastify(plugin, prefix, max) {
	const app = (await import("fastify")).default();
	await app.register(import(plugin), { max, timeWindow: WINDOW_MS, redis: client, nameSpace: prefix, continueExceeding: true });
	app.get("/", async () => "hello");
	const url = await app.listen({ host: "127.0.0.1", port: 0 });
	return () => ask(url);
}

async function flexible(keyPrefix, points) {
	const { RateLimiterRedis } = await import("rate-limiter-flexible");
	const limiter = new RateLimiterRedis({ storeClient: client, keyPrefix, points, duration: WINDOW_MS / 1000 });
	return () => limiter.consume("alice").then((result) => result.remainingPoints, (refusal) => (refusal instanceof Error ? Promise.reject(refusal) : null));
}

async function nest(prefix, limit) {
	const { Controller, Get, Module } = await import("@nestjs/common");
	const { APP_GUARD, NestFactory } = await import("@nestjs/core");
	const { ThrottlerGuard, ThrottlerModule } = await import("@nestjs/throttler");
	const { ThrottlerStorageRedisService } = await import("@nest-lab/throttler-storage-redis");
	class Hello {
		hello() {
			return "hello";
		}
	}
	class App {}
	// JavaScript has no syntax for these decorators.
	Get()(Hello.prototype, "hello", Object.getOwnPropertyDescriptor(Hello.prototype, "hello"));
	Controller()(Hello);
	const storage = new ThrottlerStorageRedisService(client);
	const throttler = ThrottlerModule.forRoot({ throttlers: [{ limit, ttl: WINDOW_MS }], storage, generateKey: () => prefix });
	Module({ imports: [throttler], controllers: [Hello], providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }] })(App);
	const app = await NestFactory.create(App, { logger: false });
	await app.listen(0, "127.0.0.1");
	const url = await app.getUrl();
	return () => ask(url);
}

function start(prefix, limit) {
	if (name.startsWith("rate-limit-redis")) return express(name, prefix, limit);
	if (name.startsWith("fastify")) return fastify(name === "fastify" ? "@fastify/rate-limit" : name, prefix, limit);
	return { flexible, nest }[name](prefix, limit);
}

const strict = await start(`strict:${name}:`, 3);
for (const left of [2, 1, 0, null, null]) same(await strict(), left);
const keys = await client.keys(`*strict:${name}:*`);
same(keys.length, name === "nest" ? 2 : 1);
for (const key of keys) same(Math.ceil((await client.pttl(key)) / WINDOW_MS), 1);

const LIMIT = 1e9;
const generous = await start(`generous:${name}:`, LIMIT);
await countHits(client, name, `*generous:${name}:*`, async () => LIMIT - (await generous()));
