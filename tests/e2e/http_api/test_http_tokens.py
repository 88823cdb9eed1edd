"""A token file with several tokens, and one file on two hosts."""

import pathlib
import re
import subprocess

import manual
import pytest
from gateway import Gateway
from injection.held_socket import hold_port

pytestmark = pytest.mark.cluster(n_members=1)
A, B = "a" * 16, "b" * 256


def is_accepted(gateway, token):
    return gateway.request("GET", "/v1/kv/any", headers={"X-Consul-Token": token}).status == 404


@pytest.mark.parametrize("text, accepted", [(f"\ufeff{A} \r\n\r\n# CI runner\r\n\t{B}", {A, B}), (f"#{A}\n{B}\n", {B}), (f"#{A}\n", {f"#{A}"})],
                         ids=["from_windows", "commented_out", "as_in_0.7"])
def test_lines_of_the_file(gateway, text, accepted):
    """Exactly the tokens on the file's lines are accepted."""
    pathlib.Path(gateway.token_file).write_bytes(text.encode())
    gateway.process.stop()
    gateway.process.start()
    assert {token for token in (A, B, f"#{A}", A + A, B[1:], "", gateway.token) if is_accepted(gateway, token)} == accepted


def test_replacement(gateway):
    """By the manual's steps, a client changes its token, keeps its lock, and is served during both restarts."""
    hold_port(gateway)
    session, old, file = gateway.session(), gateway.token, pathlib.Path(gateway.token_file)
    assert gateway.put(f"lock?acquire={session}")

    def renew_during_a_restart():
        gateway.process.stop()
        renewal = gateway.send("PUT", f"/v1/session/renew/{session}")
        gateway.process.start()
        assert renewal.reply().status == 200

    step = manual.block("http", "Replace a token", "urandom").splitlines()[0]
    subprocess.run(["sh", "-ec", step.replace("/etc/raft/private/http.token", str(file))], check=True)
    renew_during_a_restart()
    gateway.token = file.read_text().split()[0]
    assert is_accepted(gateway, gateway.token)
    file.write_text(gateway.token)
    renew_during_a_restart()
    assert gateway.get("lock")["Session"] == session and not is_accepted(gateway, old)


def test_one_url_fails_over(cluster, gateway):
    """With the same file on two gateways, a name with both addresses keeps serving a session."""
    _, socket = cluster.add_bridge("second")
    Gateway(cluster, "second-http", socket, options=["--listen", f"127.0.0.2:{gateway.port}", "--token-file", gateway.token_file])
    renew = ["curl", "-sf", "--noproxy", "*", "-XPUT", "--resolve", f"kv.example:{gateway.port}:127.0.0.1,127.0.0.2",
             "-H", f"X-Consul-Token: {gateway.token}", f"http://kv.example:{gateway.port}/v1/session/renew/{gateway.session()}"]
    subprocess.run(renew, check=True)
    gateway.process.kill()
    subprocess.run(renew, check=True)


def test_recipes_share_no_port():
    """The gateways and proxies of the manual can all listen on one host."""
    text = "".join(map(manual.page, manual.PAGES))
    listeners = set(re.findall(r"(?m)^\s*(listen |bind \S*:|ListenStream=\S*:|raftctl app http \w+ )(\d+)\b", text))
    assert len({port for _, port in listeners} - {"8500", "8600"}) == len(listeners) >= 3, listeners
