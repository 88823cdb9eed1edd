"""Tests the cluster's web page without a browser: its headers, its files and /state.json.
Also tests `raftctl watch-cluster` in a terminal."""

import fcntl
import http.client
import json
import os
import pty
import re
import shutil
import signal
import struct
import subprocess
import termios
import threading

import pytest
from cluster import Cluster, Skip, free_ports, wait_for, words_ok
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from scrape import Metrics, exchange, get

PLACES = {"raft": {"metrics_listen": "{dir}/%i.metrics"}, "bridge": {"metrics_listen": "{dir}/bridge.metrics"}}


def bridge_place(cluster):
    return f"{cluster.dir}/bridge.metrics"


def state_of(where):
    status, headers, body = exchange(where, "/state.json")
    assert status == 200 and headers["content-type"] == "application/json", f"{status} {headers}"
    return json.loads(body)


def events(state, name):
    return [event for event in state["events"] if event["event"] == name]


def test_files_load_nothing_from_elsewhere(env):
    """Bridges and members serve the page with a content security policy that forbids other origins, and the page obeys that policy."""
    with Cluster(env, n_members=1, **PLACES) as cluster:
        cluster.wait_leader()
        for where in (bridge_place(cluster), f"{cluster.dir}/1.metrics"):
            status, headers, page = exchange(where, "/")
            assert status == 200 and headers["content-type"].startswith("text/html"), f"{status} {headers}"
            policy = dict(part.split(" ", 1) for part in headers["content-security-policy"].split("; "))
            assert policy.pop("default-src") == "'none'" and set(policy.values()) == {"'self'", "'none'"}, f"{policy}"
            assert headers["x-content-type-options"] == "nosniff" and headers["referrer-policy"] == "no-referrer"
            links = re.findall(r'(?:src|href)="([^"]*)"', page)
            assert {"page.js", "page.css"} < set(links), f"{links}"
            assert not re.search(r"<script[^>]*>[^<]|<style|\son\w+=|\sstyle=", page), "script or style in the page"
            for link in links:
                status, headers, text = exchange(where, f"/{link}")
                assert status == 200, f"{link}: {status}"
                assert link == "metrics" or "://" not in text.replace("http://www.w3.org/2000/svg", ""), link
            script = exchange(where, "/page.js")[2]
            assert not re.search(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\b|Function\(", script)


@pytest.mark.elections
@pytest.mark.quick
def test_a_bridge_shows_all_members_and_what_happened(env):
    """A bridge's page shows the roles and statistics of all members.
    A killed leader is reported with advice, and the election stays in the event list after a bridge restart."""
    with Cluster(env, n_members=3, raft=PLACES["raft"] | SLOW_ELECTIONS, bridge=PLACES["bridge"]) as cluster, cluster.connect() as client:
        leader = cluster.wait_leader()
        for number in range(20):
            words_ok(client.ask("put", b"k%d" % number, b"v"))
            client.ask("get", b"k%d" % number)
        cluster.wait_agreement()
        where = bridge_place(cluster)
        state = wait_for(lambda: (s := state_of(where))["problems"] == [] and all(m["role"] for m in s["members"]) and s, "a state without problems")
        assert state["seen_by"] is None and state["cluster"] == "e2e" and state["failures_tolerated"] == 1
        assert state["led_by"]["member"] == state["leader"] == leader
        assert 0 <= state["time"] - state["led_by"]["since"] < 600
        status = cluster.status()
        assert {key for member in state["members"] for key in member} == {key for member in status["members"] for key in member}
        by_id = {member["id"]: member for member in state["members"]}
        assert {k: member["role"] for k, member in by_id.items()} == {k: "leader" if k == leader else "follower" for k in cluster.ids}
        assert by_id[leader]["reads"] >= 20 and by_id[leader]["timed_writes"] > 0 and by_id[leader]["timed_writes_us"] > 0
        assert by_id[leader]["timed_reads"] > 0 and by_id[leader]["lag"] == 0 and by_id[leader]["disk_bytes"] > 0
        assert Metrics(f"{cluster.dir}/{leader}.metrics").value("raftkv_write_duration_seconds_count") >= by_id[leader]["timed_writes"]
        cluster.members[leader].kill()
        other = cluster.wait_leader(other_than=leader)

        def told():
            """The bridge waits only half a second for the members, so a state can lack a busy one, and its events."""
            now = state_of(where)
            is_complete = all(member["role"] and member["ready"] for member in now["members"] if member["id"] != leader)
            has_events = events(now, "peer-down") and any(event["term"] == now["term"] for event in events(now, "leader"))
            return is_complete and has_events and now["led_by"] and now["led_by"]["member"] == other and now["term"] > state["term"] and now

        now = wait_for(told, "the new leader to be shown")
        assert [problem["member"] for problem in now["problems"]] == [leader], f"{now['problems']}"
        assert f"raftd --id {leader}" in now["problems"][0]["advice"] and now["failures_tolerated"] == 0
        [election] = [event for event in events(now, "leader") if event["term"] == now["term"]]
        assert election["title"] == f"Member {other} leads in term {now['term']}" and "A quorum voted" in election["advice"]
        assert [event["peer"] for event in events(now, "peer-down")] == [leader], "several members saw it: it stands once"
        times = [event["time"] for event in now["events"]]
        assert times == sorted(times, reverse=True)
        cluster.bridge.stop()
        cluster.bridge.start()
        wait_for(lambda: os.path.exists(where), "the bridge to serve the page")
        wait_for(lambda: election["title"] in [event["title"] for event in state_of(where)["events"]], "a new bridge to know the election")
        cluster.members[leader].start()
        wait_for(lambda: state_of(where)["problems"] == [], "the problem to be over")


def test_a_member_shows_what_it_knows(env):
    """A member's page shows its own full status and which members are connected. The leader's page also shows their lag."""
    with Cluster(env, n_members=3, **PLACES) as cluster:
        leader = cluster.wait_leader()
        cluster.wait_agreement()
        follower = cluster.followers(leader)[0]
        for viewer in (leader, follower):
            state = wait_for(
                lambda k=viewer: (s := state_of(f"{cluster.dir}/{k}.metrics")) and all(m["reachable"] for m in s["members"]) and s,
                "all members to be connected",
            )
            assert state["seen_by"] == viewer and state["led_by"]["member"] == leader and state["failures_tolerated"] == 1
            for member in state["members"]:
                if member["id"] == viewer:
                    assert member["role"] == ("leader" if viewer == leader else "follower") and member["rss_bytes"] > 0
                else:
                    assert member["role"] is None and (member["lag"] is None) == (viewer == follower), f"{member}"


def test_text_of_users_stays_text(env):
    """A log message that contains HTML markup from a file name reaches the page as a plain JSON string."""
    with Cluster(env, n_members=1, **PLACES) as cluster:
        cluster.wait_leader()
        cluster.members[1].stop()
        path = f"{cluster.dir}/<script>alert(1)<&\"'>.conf"
        os.rename(cluster.config, path)
        os.symlink(path, cluster.config)
        command = cluster.members[1].command
        command[command.index(cluster.config)] = path
        cluster.members[1].start()
        cluster.wait_leader()
        with open(path, "a", encoding="ascii") as file:
            file.write("[raft\n")
        cluster.members[1].signal(signal.SIGHUP)
        where = f"{cluster.dir}/1.metrics"
        state = wait_for(lambda: (s := state_of(where)) and events(s, "reload-failed") and s, "the mistake to be shown")
        assert path in events(state, "reload-failed")[0]["text"]
        assert state["events"][0]["level"] == 3 and "Correct the file" in state["events"][0]["advice"]
        assert get(where, "/")[0] == 200


def test_repeated_events_are_folded(env):
    """The page's script groups the events with one title, also if others lie between them."""
    if not shutil.which("node"):
        raise Skip("running the page's script needs node")
    with Cluster(env, n_members=1, **PLACES) as cluster:
        script = exchange(bridge_place(cluster), "/page.js")[2]
    titles = ["disk 1", "disk 2", "disk 1", "leader", "disk 1"]
    program = f"""globalThis.document = {{hidden: true, addEventListener() {{}}}};\n{script}
        const groups = foldEvents({json.dumps(titles)}.map((title, number) => ({{title, number}})));
        console.log(JSON.stringify(groups.map((group) => group.map((event) => event.number))));"""
    result = subprocess.run(["node"], input=program, capture_output=True, text=True, timeout=DEADLINE_S, check=True)
    assert json.loads(result.stdout) == [[0, 2, 4], [1], [3]]


class Terminal:
    """Runs `raftctl watch-cluster` in a pseudo-terminal of the given width, and collects its output."""

    def __init__(self, cluster, columns):
        self.master, slave = pty.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
        environment = os.environ | {"TERM": "xterm"}
        self.process = subprocess.Popen(cluster.raftctl_command("watch-cluster"), stdout=slave, env=environment)
        os.close(slave)
        self.output = b""
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        try:
            while some := os.read(self.master, 4096):
                self.output += some
        except OSError:
            pass  # The process has closed the terminal.

    def versions(self):
        """Returns every line of output, including lines that were later overwritten."""
        return [text for line in self.output.decode(errors="replace").split("\r\n") for text in line.split("\r\x1b[K")]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait(DEADLINE_S)
        self.reader.join(DEADLINE_S)
        os.close(self.master)


@pytest.mark.elections
def test_the_story_fits_a_terminal(env):
    """watch-cluster fits a terminal of 60 columns, reports an election, and updates its heartbeat line in place.
    With --count and a pipe as output, it prints a new line for each heartbeat."""
    with Cluster(env, n_members=5, raft=SLOW_ELECTIONS) as cluster:
        leader = cluster.wait_leader()
        cluster.wait_agreement()
        with Terminal(cluster, 60) as terminal:
            wait_for(lambda: f"leader {leader}  term" in terminal.output.decode(errors="replace"), "a heartbeat")
            cluster.members[leader].kill()
            other = cluster.wait_leader(other_than=leader)
            wait_for(lambda: any(f"Member {other} leads" in line for line in terminal.versions()), "the election")
            wait_for(lambda: f"leader {other}  term" in terminal.output.decode(errors="replace"), "its heartbeat")
        longest = max(terminal.versions(), key=len)
        assert len(longest) <= 60, longest

        def begins_with_history():
            """raftctl waits only half a second for the past events, which a busy member can miss."""
            text = cluster.raftctl("watch-cluster", "--count", "30").stdout.decode()
            assert "\x1b" not in text and text.count("beat ") == 30, text
            return re.search(rf"^\S+  Member {other} leads in term \d+", text[:text.index(f"member {other}: leader in term")], re.M)

        wait_for(begins_with_history, "what happened earlier to stand first")
        cluster.members[leader].start()


@pytest.mark.cluster(n_members=1)
def test_a_count_of_heartbeats_ends_with_one_member(cluster):
    """A sole member sends no heartbeats, so `watch-cluster --count` shows what it can, and says why it stops."""
    result = cluster.raftctl("watch-cluster", "--count", 3)
    assert result.returncode == 0 and b"member 1: leader" in result.stdout and b"no heartbeats" in result.stderr, result


def test_the_page_is_not_served_under_the_name_of_another_site(env):
    """The page rejects foreign Host headers, to prevent DNS rebinding through an operator's browser. /metrics stays open for proxies."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"metrics_listen": f"tcp://127.0.0.1:{port}"}):
        own = ("localhost", "LOCALHOST:8000", f"127.0.0.1:{port}", "[::1]:7600")
        for host in (*own, "example.org", "localhost.example.org", "127.0.0.1.example.org:80", "x" * 100):
            for path in ("/", "/state.json", "/metrics"):
                connection = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE_S)
                connection.request("GET", path, headers={"Host": host})
                assert connection.getresponse().status == (200 if host in own or path == "/metrics" else 421), (host, path)
                connection.close()
