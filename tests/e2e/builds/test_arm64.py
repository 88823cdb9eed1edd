"""Cross-built arm64 programs run under qemu-user beside native ones."""

import random
import subprocess

import pytest
from cluster import GENEROUS_TIMEOUT_MS, words_ok
from gateway import Gateway
from kvclient import ask_all, join
from operating.membership_commands import done, verify
from prerequisites import prepared


@pytest.fixture
def arm64():
    return prepared("arm64") / "emulated"


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.cluster(raft={"snapshot_log_size": "1MiB"})
def test_mixed_cluster(env, arm64, cluster, gateway):
    """Both architectures lead, fill an empty member, and open the other's data directory and backup. All copies agree throughout."""
    generator, pairs = random.Random(1), {}
    bridge, path = cluster.add_bridge("arm64")
    bridge.stop()
    bridge.command[0] = f"{arm64}/raft-bridge"
    bridge.start()
    gateways = [gateway, Gateway(cluster, "arm64-http", path, program=f"{arm64}/raft-http")]

    def raftctl(programs, *words):
        command = [f"{programs}/raftctl", *cluster.raftctl_command("--timeout", GENEROUS_TIMEOUT_MS, *words)[1:]]
        return done(subprocess.run(command, capture_output=True, check=False))

    def crash_and_start(*emulated):
        for member in cluster.members.values():
            member.kill()
        for k, member in cluster.members.items():
            member.command[0] = f"{arm64 if k in emulated else env.bin}/raftd"
            member.start()
        cluster.wait_leader()

    def write_and_compare(leader):
        cluster.wait("the new leader", lambda: cluster.raftctl("transfer", leader).returncode == 0)
        for socket, http in zip((cluster.socket, path), gateways):
            new = {generator.randbytes(20): generator.randbytes(generator.choice([0, 7, 241, 1025, 9000])) for _ in range(200)}
            for reply in ask_all(socket, [join("put", key, value) for key, value in new.items()]):
                words_ok(reply)
            pairs.update(new)
            assert http.put(f"lock/%C3%A9{len(pairs)}?acquire={http.session()}&flags={2**64 - 1}")
        cluster.wait_agreement()
        raftctl(arm64, "verify")
        assert gateways[0].read("lock/?recurse").json() == gateways[1].read("lock/?recurse").json()

    crash_and_start(3)
    write_and_compare(leader=1)
    write_and_compare(leader=3)
    cluster.members[2].kill()
    cluster.wipe(2)
    cluster.members[2].start()
    cluster.wait("the empty member to vote", lambda: cluster.raftctl("transfer", 2).returncode == 0, interval=0.5)
    crash_and_start(1, 2)
    write_and_compare(leader=1)
    verify(cluster, pairs, path)
    for number, (writer, reader) in enumerate([(arm64, env.bin), (env.bin, arm64)]):
        backup = f"{cluster.dir}/{number}.backup"
        raftctl(writer, "backup", backup)
        assert raftctl(reader, "dump", backup) == raftctl(writer, "dump", backup) != []
