"""How raft-http reads requests, and what unfinished ones may cost."""

import contextlib
import re
import socket

import pytest
from cluster import Cluster, Skip, wait_for, words_ok
from gateway import Gateway
from scrape import Metrics, dial

CHUNKED = "Transfer-Encoding: chunked"


def head(method, target, token, *lines):
    return "\r\n".join([f"{method} {target} HTTP/1.1", "Host: localhost", f"x-consul-token:  {token} ", *lines, "", ""]).encode()


def converse(http, *parts):
    """Sends the parts, closes the sending side, and returns all replies."""
    with dial(("127.0.0.1", http.port), 60) as connection, connection.makefile("rb") as replies:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for part in parts:
            connection.sendall(part)
        connection.shutdown(socket.SHUT_WR)
        return replies.read()


def statuses(replies):
    return [int(status) for status in re.findall(rb"HTTP/1.1 (\d+) ", replies)]


@pytest.mark.quick
def test_http_forms_of_requests(env):
    """A half-close cuts no reply. Absolute targets, chunk extensions and pipelining work, and a large body works with each form of the token."""
    with Cluster(env, n_members=1) as cluster:
        http, large = Gateway(cluster), b"1;x\r\n" * 100000
        for k, (query, headers) in enumerate((("", None), ("", {"Authorization": f"bearer {http.token}"}), (f"?token={http.token}", {}))):
            assert http.request("PUT", f"/v1/kv/large/{k}{query}", large, headers).json()
        assert converse(http, head("GET", "/v1/kv/large/?recurse", http.token) * 2).count(http.read("large/?recurse").body) == 2

        for host, status in (("127.0.0.1:8500", 200), ("localhost", 200), ("rebound.example", 403)):
            assert statuses(converse(http, head("GET", f"http://{host}/metrics", ""))) == [status]
            assert statuses(converse(http, head("GET", f"http://{host}/v1/kv/?keys", http.token))) == [200]

        def chunked(key, value):
            return head("PUT", f"/v1/kv/{key}", http.token, CHUNKED) + b'%x;a=b;c="d"\r\n%s\r\n' % (len(value), value) * 2 + b"0;last\r\n\r\n"

        values = {"a": b"1;x\r\n", "b": large[:200000], "c": b";", "d": b"\n2;\n"}
        slowly = [bytes([byte]) for byte in chunked("d", values["d"])]
        unauthenticated = head("PUT", "/v1/kv/a", "wrong", "Content-Length: 2") + b"1;"
        replies = converse(http, unauthenticated + b"".join(chunked(key, values[key]) for key in "abc"), *slowly)
        assert statuses(replies) == [403] + [200] * 4
        assert all(http.read(f"{key}?raw").body == value * 2 for key, value in values.items())


@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("codings", [["gzip, chunked"], ["gzip", "chunked"], ["gzip"], ["identity"]], ids="+".join)
def test_http_other_transfer_codings(gateway, codings):
    """A put whose body the gateway cannot decode changes nothing, and its body is not read as another request."""
    assert gateway.put("a", b"old")
    request = head("PUT", "/v1/kv/a", gateway.token, *(f"Transfer-Encoding: {coding}" for coding in codings))
    assert statuses(converse(gateway, request + b"3\r\nnew\r\n0\r\n\r\n")) == [400]
    assert gateway.read("a?raw").body == b"old"


@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("value, media_type", [("<p>Zürich".encode(), "text/plain; charset=utf-8"), (b"\x1f\x8b", "application/octet-stream")],
                         ids=["text", "binary"])
def test_http_type_of_a_raw_value(gateway, value, media_type):
    """A raw value is declared as text only if decoding it loses nothing."""
    assert gateway.put("a", value)
    reply = gateway.read("a?raw")
    assert (reply.body, reply.headers["Content-Type"], reply.headers["X-Content-Type-Options"]) == (value, media_type, "nosniff")


def test_http_uploads_without_the_token(env):
    """Stalled uploads and headers without the token take little memory, and do not displace a valid upload that began before them."""
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        http = Gateway(cluster)
        address = ("127.0.0.1", http.port)

        def begin(data):
            connection = stack.enter_context(dial(address))
            connection.sendall(data)
            return connection

        valid = begin(head("PUT", "/v1/kv/valid", http.token, "Content-Length: 500001") + b"x" * 500000)
        for framing, body in ((CHUNKED, b"1000\r\n%s\r\n" % (b"x" * 4096) * 2000), ("Content-Length: 9000000", b"x" * 8000000)):
            assert statuses(begin(head("PUT", "/v1/kv/a", "wrong", framing) + body).recv(4096)) == [403]
        assert Metrics(address).value("raftkv_http_memory_bytes") < 4 << 20
        stalled = [begin(b"PUT /v1/kv/a HTTP/1.1\r\nCookie: " + b"x" * 4000) for _ in range(300)]
        assert statuses(stalled[0].recv(4096)) == [429]
        wait_for(lambda: Metrics(address).value("raftkv_http_connections") < 250, "the oldest connections to be closed")
        valid.sendall(b"x")
        assert statuses(valid.recv(4096)) == [200] and http.session() and http.get("a") is None


def test_http_limits_follow_the_memory(env):
    """With little memory, a gateway rejects large lists and uploads, and keeps serving small requests."""
    if env.sanitized(env.bin):
        raise Skip("sanitizers need all address space")
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client, contextlib.ExitStack() as stack:
        http = Gateway(cluster, wrapper=["prlimit", f"--data={48 << 20}"])
        for k in range(18):
            words_ok(client.ask("put", b"big/%d" % k, b"x" * 500000))
        reply = http.read("big/?recurse")
        assert reply.status == 413 and reply.body.startswith(b"the list is too large: the limit is 8 MiB") and len(http.read("big/1?recurse").json()) == 9
        for _ in range(16):
            connection = stack.enter_context(dial(("127.0.0.1", http.port)))
            with contextlib.suppress(ConnectionError):
                connection.sendall(head("PUT", "/v1/kv/a", http.token, CHUNKED) + b"1000\r\n%s\r\n" % (b"x" * 4096) * 1000)
        wait_for(lambda: "memory limit" in http.process.log_since_start(), "an upload to be rejected")
        assert http.put("small")
        stack.close()
        wait_for(lambda: http.read("big/1?recurse").status == 200, "the memory to be freed")
