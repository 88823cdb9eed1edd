"""Tests Flask-Limiter, which sends the Lua scripts of the `limits` library. Usage: limiter.py SOCKET NAME"""

import sys
import time

import redis
from flask import Flask
from flask_limiter import Limiter

path, name = sys.argv[1:]
LIMIT = 10**9
app = Flask(name)
limiter = Limiter(lambda: "alice", app=app, storage_uri=f"redis+unix://{path}", headers_enabled=True)
store = redis.Redis(unix_socket_path=path)


@app.route("/strict")
@limiter.limit("3 per hour")
def strict():
    return "hello"


@app.route("/generous")
@limiter.limit(f"{LIMIT} per hour")
def generous():
    return "hello"


def counter():
    return int(store.get(store.keys("LIMITER*generous*")[0]))


app.testing = True  # Makes Flask raise Redis errors instead of returning status 500.
browser = app.test_client()
assert [browser.get("/strict").status_code for _ in range(4)] == [200, 200, 200, 429]
assert [0 < store.ttl(key) <= 3600 for key in store.keys("LIMITER*")] == [True]
limiter.reset()
assert not store.keys("LIMITER*") and browser.get("/strict").status_code == 200

last = 0
while True:
    time.sleep(0.02)  # The pause saves processor time, because many client test programs run at once.
    try:
        if last is None:
            last = counter()
        if store.exists("stop"):
            break
        count = LIMIT - int(browser.get("/generous").headers["X-RateLimit-Remaining"])
        assert count == last + 1, (count, last)
        last = count
        print(last, flush=True)
    except redis.ConnectionError as error:
        last = None
        print(f"again: {error}", flush=True)
store.set(f"count/{name}", counter())
