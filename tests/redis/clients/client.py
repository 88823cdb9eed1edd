"""Tests redis-py with strings, expiry, pipelines, optimistic transactions, scans, locks and subscriptions."""

import sys

import redis

path, name = sys.argv[1:]
server = redis.Redis.from_url(f"unix://{path}?db=0")


def same(actual, expected):
    if actual != expected:
        sys.exit(f"{actual!r} instead of {expected!r}")


def strings():
    same(server.set(f"{name}/a", b"\x00\xff\r\n", ex=600), True)
    same(server.get(f"{name}/a"), b"\x00\xff\r\n")
    same(500 < server.ttl(f"{name}/a") <= 600, True)
    same(server.set(f"{name}/a", "x", nx=True), None)
    same(server.set(f"{name}/a", "x", get=True), b"\x00\xff\r\n")
    same(server.ttl(f"{name}/a"), -1)
    same(server.mget(f"{name}/a", f"{name}/none"), [b"x", None])
    same(server.delete(f"{name}/a", f"{name}/none"), 1)
    same(server.get(f"{name}/a"), None)


def transactions():
    with server.pipeline() as pipeline:
        same(pipeline.set(f"{name}/n", 5).incr(f"{name}/n").expire(f"{name}/n", 600).execute(), [True, 6, True])
    with server.pipeline(transaction=False) as pipeline:
        same(pipeline.get(f"{name}/n").append(f"{name}/n", "0").execute(), [b"6", 2])

    def double(pipeline):
        number = int(pipeline.get(f"{name}/n"))
        pipeline.multi()
        pipeline.set(f"{name}/n", 2 * number)

    same(server.transaction(double, f"{name}/n"), [True])
    with server.pipeline() as pipeline:
        pipeline.watch(f"{name}/n")
        server.set(f"{name}/n", "somebody else")
        pipeline.multi()
        pipeline.set(f"{name}/n", "too late")
        try:
            sys.exit(f"{pipeline.execute()} although the key was changed")
        except redis.WatchError:
            pass
    same(server.get(f"{name}/n"), b"somebody else")


def scans():
    keys = {f"{name}/scan/{k}".encode() for k in range(100)}
    server.mset(dict.fromkeys(keys, "1"))
    same(set(server.scan_iter(f"{name}/scan/*")), keys)
    same(set(server.keys(f"{name}/scan/?")), {key for key in keys if len(key) == len(f"{name}/scan/1")})
    same(server.delete(*keys), 100)


def locks():
    with server.lock(f"{name}/lock", timeout=600) as lock:
        same(server.lock(f"{name}/lock", timeout=600).acquire(blocking=False), False)
        same(lock.extend(20), True)
        same(lock.reacquire(), True)
    same(server.exists(f"{name}/lock"), 0)


def subscriptions():
    with server.pubsub() as pubsub:
        pubsub.subscribe(f"{name}/news")
        same(pubsub.get_message(timeout=60)["type"], "subscribe")
        same(server.publish(f"{name}/news", b"\x00\xff"), 1)
        same(pubsub.get_message(timeout=60)["data"], b"\x00\xff")


for work in (strings, transactions, scans, locks, subscriptions):
    work()
last = 0
while True:
    try:
        if server.exists("stop"):
            break
        last += 1
        same(server.incr(f"count/{name}"), last)
        print(last, flush=True)
    except redis.ConnectionError as error:
        last = int(server.get(f"count/{name}"))
        print(f"again at {last}: {error}", flush=True)
