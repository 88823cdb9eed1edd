"""Increments each key from standard input with redis-py. ../README.md describes the arguments."""

import sys

import redis

path, *settings = sys.argv[1:]
names = {"Retry": redis.retry.Retry, "NoBackoff": redis.backoff.NoBackoff}
client = redis.Redis(unix_socket_path=path, **eval(f"dict({', '.join(settings)})", names))
for key in sys.stdin:
    try:
        print(client.incr(key.strip()), flush=True)
    except redis.RedisError as error:
        print("error", error, flush=True)
