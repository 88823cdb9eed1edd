"""Tests that the gateway tells an oversized request its limit."""

import http.client

import pytest
import scrape

PUT, CHUNKED = b"PUT /v1/kv/a HTTP/1.1\r\n", b"Transfer-Encoding: chunked\r\n\r\n"
MIB = 2**20


def expect(where, request, status, text):
    """Like many clients, this one reads only after it has sent everything."""
    with scrape.dial(where) as connection:
        connection.sendall(request)
        reply = http.client.HTTPResponse(connection)
        reply.begin()
        body = reply.read().decode()
    assert (reply.status, reply.getheader("X-Raft-Outcome")) == (status, "not-executed") and "too large" in body and text in body, body
    assert reply.getheader("Content-Type").startswith("text/plain")


@pytest.mark.cluster(n_members=1)
def test_the_gateway_names_its_limits(gateway):
    """A long URL, long headers and a huge body are rejected with the limit, also if the client keeps sending."""
    where, put = ("127.0.0.1", gateway.port), PUT + f"X-Consul-Token: {gateway.token}\r\n".encode()
    expect(where, b"GET /v1/kv/" + b"k" * 16384 + b" HTTP/1.1\r\n\r\n", 400, "is too large: the limit for its URL and headers is 16384 bytes")
    expect(where, put + b"Cookie: " + b"x" * 8 * MIB + b"\r\n\r\n", 400, "16384 bytes")
    expect(where, put + b"Content-Length: %d\r\n\r\n" % (33 * MIB) + bytes(33 * MIB), 413, "524288 bytes for a value")
    expect(where, put + b"Content-Length: 99999999999\r\nExpect: 100-continue\r\n\r\n", 413, "524288 bytes for a value")
    expect(where, put + CHUNKED + (b"100000\r\n" + bytes(MIB) + b"\r\n") * 40 + b"0\r\n\r\n", 413, "524288 bytes for a value")
    assert not gateway.get("a")
    metrics = scrape.Metrics(where)
    assert [metrics.value("raftkv_http_requests_total", code=code) for code in ("400", "413")] == [2, 3]
