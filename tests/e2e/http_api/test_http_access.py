"""Who may use raft-http, and its limits."""

import contextlib
import os
import pathlib
import re
import select
import signal
import socket
import stat
import subprocess

import pytest
import manual
from cluster import Cluster, Process, Skip, free_ports, wait_for, words_ok
from deadline import DEADLINE_S
from gateway import Gateway, operation

TOKEN = "0123456789abcdef"
LAZY_LINKS = 3  # The gateway opens its links for blocking reads, quorum probes and pings when it first needs them, and keeps them.


def run(env, *arguments, **options):
    return subprocess.run([f"{env.bin}/raft-http", *arguments], capture_output=True, text=True, timeout=DEADLINE_S, check=False, **options)


def exchange(port, request):
    """Sends bytes on a new connection, and returns the beginning of the reply."""
    with socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S) as connection:
        connection.sendall(request)
        return connection.recv(4096)


def descriptors(process):
    return len(os.listdir(f"/proc/{process.pid}/fd"))


@pytest.mark.quick
@pytest.mark.cluster(n_members=1)
def test_http_access(cluster, gateway):
    """Without the token or from a web page, a request is rejected and has no effect. A foreign host name needs the token for every path."""
    right = {"X-Consul-Token": gateway.token}
    for headers in ({}, {"X-Consul-Token": ""}, {"X-Consul-Token": gateway.token[:-1]}, {"X-Consul-Token": gateway.token * 2}, {"Authorization": "Bearer x"},
                    right | {"Origin": "http://127.0.0.1"}, right | {"Sec-Fetch-Site": "cross-site"}):
        for method, path in (("PUT", "/v1/kv/a"), ("GET", "/v1/agent/self"), ("OPTIONS", "/v1/kv/a")):
            reply = gateway.request(method, path, headers=headers)
            assert reply.status == 403 and reply.body.startswith(b"Permission denied"), (headers, reply)
    for query, headers in (("", {"Authorization": f"Bearer {gateway.token}"}), (f"?token={gateway.token}", {}), ("", right | {"Host": "consul"})):
        assert gateway.request("GET", f"/v1/kv/a{query}", headers=headers).status == 404
    for host, status in (("LocalHost:1", 200), ("[::1]:8500", 200), (f"rebound.example:{gateway.port}", 403), ("localhost.example", 403)):
        for token in ({}, {"X-Consul-Token": "wrong"}):
            assert gateway.request("GET", "/metrics", headers={"Host": host} | token).status == status, host
    assert gateway.token not in gateway.process.log_since_start()

    local = Gateway(cluster, "local", path=f"{cluster.dir}/http.sock")
    assert stat.S_IMODE(os.stat(local.path).st_mode) == 0o660 and local.request("PUT", "/v1/kv/a", headers={}).json()
    local.process.kill()
    local.process.start()
    assert local.get("a")
    local.process.stop()
    assert not os.path.exists(local.path)


def test_http_start(env):
    """raft-http does not start on TCP without a good token, nor on an address other than loopback. It takes systemd's socket and credential."""
    with Cluster(env, n_members=1) as cluster:
        token, port = pathlib.Path(cluster.dir, "token"), free_ports(1)[0]
        own = ["--socket", cluster.socket, "--listen", f"127.0.0.1:{port}"]

        def expect(status, text, *arguments):
            result = run(env, *own, *arguments)
            assert result.returncode == status and text in result.stderr, result

        expect(78, "a token is required")
        expect(78, "cannot read the token", "--token-file", token)
        for wrong in (b"", b"short\n", f"{TOKEN}\nshort\n".encode(), b"x" * 257):
            token.write_bytes(wrong)
            expect(78, "16 to 256", "--token-file", token)
        token.write_text(f"{TOKEN}\n" * 65)
        expect(78, "more than 64 tokens", "--token-file", token)
        token.write_bytes(TOKEN.encode("utf-16"))
        expect(78, "save it as UTF-8", "--token-file", token)
        token.write_bytes(f"\ufeff{TOKEN} \r\n".encode())
        for address in ("0.0.0.0", "[::]"):
            expect(78, "not a loopback address", "--token-file", token, "--listen", f"{address}:{port}")
        for address in ("8500", "127.0.0.1", "127.0.0.1:99999", "unix:"):
            expect(64, "--listen needs", "--listen", address)

        def activated(host):
            """Returns the process for a socket that is passed as systemd does it. The caller closes the socket."""
            listener = socket.create_server((host, port))
            script = f'LISTEN_PID=$$ LISTEN_FDS=1 CREDENTIALS_DIRECTORY={cluster.dir} exec "$@" 3<&{listener.fileno()}'
            process = Process("http", ["bash", "-c", script, "bash", cluster.program("raft-http"), *own], f"{cluster.dir}/http.log", None)
            process.pass_fds = (listener.fileno(),)
            cluster.processes.append(process)
            with listener:
                process.start(wait=False)
            return process

        activated("0.0.0.0").wait_exit(78)
        activated("127.0.0.1")
        assert exchange(port, b"GET /v1/kv/a HTTP/1.1\r\n\r\n").startswith(b"HTTP/1.1 403")
        assert exchange(port, f"GET /v1/kv/a?token={TOKEN} HTTP/1.1\r\n\r\n".encode()).startswith(b"HTTP/1.1 404")
        expect(74, "Address already in use", "--token-file", token)


def test_http_size_limits(env):
    """Values, keys, bodies, headers, JSON and transactions work up to their limits, and are rejected beyond them."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster)

        def expect(status, text, path, body=None):
            reply = http.request("PUT", f"/v1/{path}", body)
            assert reply.status == status and text in reply.body, reply

        assert http.put("a", b"\0" * 524288) and http.txn(operation("set", "a", b"\1" * 524288)).status == 200
        expect(413, b"too large", "kv/a", b"x" * 524289)
        expect(413, b"too large", "kv/a", b"x" * 3000000)
        for size in (524289, 3000000):
            expect(413, b"too large", "txn", [operation("set", "a", b"x" * size)])
        assert http.read("a?raw").body == b"\1" * 524288
        assert exchange(http.port, b"PUT /v1/kv/a HTTP/1.1\r\nContent-Length: 33554433\r\n\r\n").startswith(b"HTTP/1.1 413")
        assert exchange(http.port, b"GET /v1/kv/a HTTP/1.1\r\nX: " + b"x" * 16384 + b"\r\n\r\n").startswith(b"HTTP/1.1 400")
        expect(400, b"1024", "kv/" + "k" * 1025)
        expect(400, b"1008", "kv/" + "k" * 1009 + "?flags=1")
        expect(400, b"16 levels", "txn", "[" * 100000)
        expect(413, b"4096 items", "txn", [0] * 5000)
        expect(413, b"128", "txn", [operation("get", "a")] * 129)

        session = http.session(Behavior="delete")
        for at in (0, 64):
            assert http.txn(*(operation("lock", f"{k:03}" + "k" * 500, Session=session) for k in range(at, at + 64))).status == 200
        assert http.put("000" + "k" * 500 + f"?release={session}") and http.put("k" * 1008 + f"?acquire={session}")
        assert http.request("PUT", f"/v1/session/renew/{session}").status == 200


def test_http_connection_limits(env):
    """Beyond the limits of connections and watches, clients get 429. Clients that leave during a blocking query free both."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster, wrapper=["prlimit", "--nofile=92"])  # This allows 40 connections and 20 watches.
        http.usual_headers["Connection"] = "close"  # A finished request then counts against no limit.
        assert all(http.put(str(k)) for k in range(21))
        indexes = [http.read(str(k)).index for k in range(21)]
        at_rest = descriptors(http.process)
        waiting = [http.send("GET", f"/v1/kv/{k}?index={indexes[k]}", headers={"X-Consul-Token": http.token}) for k in range(20)]
        wait_for(lambda: http.gauge("watches") == 20, "the watches")
        reply = http.read(f"20?index={indexes[20]}")
        assert reply.status == 429 and b"blocking queries" in reply.body, reply
        idle = [socket.create_connection(("127.0.0.1", http.port), timeout=DEADLINE_S) for _ in range(22)]
        assert idle[-1].recv(4096).startswith(b"HTTP/1.1 429") and not select.select(idle[:18] + waiting, [], [], 0)[0]
        for connection in idle + [pending.connection for pending in waiting]:
            connection.close()
        wait_for(lambda: descriptors(http.process) <= at_rest + LAZY_LINKS, "connections and watches to end")
        wait_for(lambda: http.gauge("watches") == 0 and http.gauge("connections") == 1, "the gateway to forget them")
        assert http.read(f"20?index={indexes[20]}&wait=1ms").status == 200


@pytest.mark.alone
def test_http_many_queries_and_memory(env):
    """12,000 blocking queries on 6,000 keys take at most 200 MiB, and the next gets 429. Unread replies are limited too."""
    if env.files < 20000:
        raise Skip("the limit of open files is below 20,000")
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster, path=f"{cluster.dir}/http.sock")
        index, at_rest = http.read("none").index, descriptors(http.process)
        waiting = [http.send("GET", f"/v1/kv/key{k % 6000:05}?index={index}") for k in range(12000)]
        wait_for(lambda: descriptors(http.process) >= at_rest + 17999, "the watches", timeout=2 * DEADLINE_S, interval=0.2)
        env.note(f"{http.process.rss() >> 20} MiB")
        assert env.sanitized(env.bin) or http.process.rss() <= 200 << 20
        wait_for(lambda: http.read(f"key00000?index={index}&wait=1ms").status == 429, "the limit")
        assert http.put("key01777") and waiting[1777].reply().status == waiting[7777].reply().status == 200
        for pending in waiting:
            pending.connection.close()

        for k in range(65):
            words_ok(client.ask("put", b"big/%d" % k, b"x" * (1 << 20)))
        for operations in ([operation("delete", f"big/{k}") for k in range(65)], [operation("get", "big/0")] * 65):
            assert http.txn(*operations, operation("set", "partial")).status == 413 and http.get("big/0") and not http.get("partial")
        assert http.put("medium", b"x" * 16000)
        unread = []

        def fill(*request):
            """Repeats the request without reading the replies, until it is rejected. Small requests still work then."""
            for k in range(60):
                words_ok(client.ask("put", b"big/1-changed", b"%d" % k))  # Equal lists would share the memory of one reply.
                unread.append(http.send(*request))
                if unread[-1].connection.sock.recv(12, socket.MSG_PEEK) != b"HTTP/1.1 200":
                    break
            assert unread[-1].reply().status == 429 and http.put("small")

        fill("GET", "/v1/kv/big/1?recurse")
        fill("PUT", "/v1/txn", [operation("get", "medium")] * 128)
        for pending in unread:
            pending.connection.close()
        wait_for(lambda: http.read("big/1?recurse").status == 200, "the memory to be freed")
        assert http.delete("big/?recurse") and http.read("big/?keys").status == 404


def test_http_stop_finishes_replies(env):
    """A stopping gateway waits until a slow client has read its reply."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster, path=f"{cluster.dir}/http.sock")
        assert all(http.put(str(k), b"x" * 500000) for k in range(4))
        slow_client, gone = http.send("GET", "/v1/kv/?recurse"), http.send("GET", "/v1/kv/?recurse")
        assert select.select([slow_client], [], [], DEADLINE_S)[0] and select.select([gone], [], [], DEADLINE_S)[0]
        gone.connection.close()
        http.process.signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            http.process.process.wait(0.5)
        assert len(slow_client.reply().json()) == 4
        http.process.wait_exit(0)


def documented_routes():
    """Returns the paths in the first column of the tables in raft-http(8). A heading such as `GET /v1/…` is the prefix of its rows."""
    routes, prefix = set(), ""
    for cell in re.findall(r"^\| (.*?) \|", manual.page("raft-http"), re.M):
        if heading := re.fullmatch(r"`[A-Z]+ (/v1/[a-z/]*)…`", cell):
            prefix = heading[1]
        elif prefix and cell not in ("Request", "Option"):
            routes.update(prefix + path for path in re.findall(r"`([a-z/]+)", cell))
        else:
            prefix = ""
    return routes | set(re.findall(r"`[A-Z]+ (/v1/[a-z/]+)[^`…]*`", manual.page("raft-http")))


def test_http_page(env):
    """raft-http(8) has the options of --help, and the endpoints of the gateway and the agent."""
    def options(text):
        return set(re.findall(r"--[a-z-]+", text))

    assert options(manual.section("raft-http", "Synopsis")) == options(run(env, "--help").stdout)
    top = pathlib.Path(__file__).resolve().parents[3]
    tables = [*top.glob("bridge/http/*/api.c"), top / "bridge/agent/api/routes.c"]
    routes = {route for table in tables for route in re.findall(r'\{"(/v1/[a-z/]+)", \.', table.read_text(encoding="utf-8"))}
    assert documented_routes() == routes
