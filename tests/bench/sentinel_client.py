"""The application that sentinel.py runs on each host. It uses redis-py, and sends the same commands to Redis and to raft-kv.

Twenty times a second it writes a new key. It also tries to take the lock of the current second, as a job does that must run on only one host.
It prints a line with the time and the key for each acknowledged write, and for each lock that it was granted."""
import argparse
import contextlib
import time

import redis

INTERVAL_SECONDS = 0.05
# Short timeouts let the client find a new primary soon. redis-py has none by default, and would wait for the old primary's host.
TIMEOUT_SECONDS = 0.5
WAIT_MS = 250


def connect(options: argparse.Namespace) -> redis.Redis:
    if options.socket:
        return redis.Redis(unix_socket_path=options.socket, socket_timeout=TIMEOUT_SECONDS)
    sentinels = [(host, int(port)) for host, _, port in (address.partition(":") for address in options.sentinels)]
    return redis.Sentinel(sentinels, socket_timeout=TIMEOUT_SECONDS).master_for(options.service)


def create(server: redis.Redis, key: str, options: argparse.Namespace) -> bool:
    """Returns whether the key was new and its write was acknowledged. WAIT covers only its own connection, which the pipeline ensures."""
    with contextlib.suppress(redis.RedisError), server.pipeline(transaction=False) as pipeline:
        pipeline.set(key, options.name, nx=True)
        if options.wait:
            pipeline.wait(1, WAIT_MS)
        if all(pipeline.execute()):
            print(time.monotonic(), key, flush=True)
            return True
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", help="of this host")
    parser.add_argument("--socket", help="of raft-kv's bridge")
    parser.add_argument("--sentinels", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--service", help="the name under which the Sentinels know the primary")
    parser.add_argument("--wait", action="store_true", help="count a write only if WAIT reports that a replica has it")
    options = parser.parse_args()
    server, own_lock = connect(options), None
    while True:
        time.sleep(INTERVAL_SECONDS - time.monotonic() % INTERVAL_SECONDS)
        create(server, f"write/{options.name}/{time.monotonic_ns()}", options)
        lock = f"lock/{int(time.monotonic())}"
        if lock != own_lock and create(server, lock, options):
            own_lock = lock


if __name__ == "__main__":
    main()
