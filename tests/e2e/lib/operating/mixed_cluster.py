"""Replaces the programs of a cluster with those of another release, as an upgrade or a rollback of the packages does."""

import dataclasses
import os
import subprocess

from cluster import Cluster, wait_for
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from operating.releases import PREVIOUS, release

PROGRAMS = ("raftd", "raft-bridge", "raft-http", "raft-agent")


def previous_programs():
    return release(PREVIOUS.version)


def previous_environment(env):
    """A cluster with this environment runs the programs of the previous release."""
    return dataclasses.replace(env, bin=previous_programs())


def use(process, programs):
    """The process runs the program in this directory from its next start on. A wrapper in its command stays."""
    words = map(str, process.command)
    process.command = [os.path.join(programs, name) if (name := os.path.basename(word)) in PROGRAMS else word for word in words]


def restart_with(programs, *processes):
    for process in processes:
        process.stop()
        use(process, programs)
        process.start()


def upgrade_hosts(cluster, programs, services, after_each):
    """Upgrades one host at a time. `services` maps a member's ID to the other processes on its host."""
    cluster.bin = programs
    for k, member in cluster.members.items():
        restart_with(programs, member, *services.get(k, ()))
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster", interval=0.2)
        after_each()


def stop_for_upgrade(cluster, programs):
    """Stops all processes, deletes the pin of the feature level, and installs these programs. Returns the processes that were running.

    With a pin, the previous release writes the data of still older ones, for a test that needs more than tests/data has."""
    running = [process for process in cluster.processes if process.running()]
    for process in reversed(running):
        process.stop()
        use(process, programs)
    cluster.bin = programs
    cluster.settings["raft"].pop("feature_level_max", None)
    cluster.write_config()
    return running


def upgrade_with_downtime(cluster, programs):
    for process in stop_for_upgrade(cluster, programs):
        process.start()


class MixedCluster(Cluster):
    """A cluster that starts with the programs in the directory `old`, which the test then replaces. raftctl is that of `new`.

    The tests choose each leader. Those with the marker `elections` need only timers, such as the one that gives a wiped member its vote back."""

    def __init__(self, env, old, new, n_members=3, **arguments):
        if env.elections:
            arguments["raft"] = SLOW_ELECTIONS | arguments.get("raft", {})
        super().__init__(dataclasses.replace(env, bin=old), n_members, **arguments)
        self.old, self.new, self.bin = old, new, new

    def tool(self, programs, *arguments):
        """Runs the raftctl in this directory."""
        command = [os.path.join(programs, "raftctl"), *self.raftctl_command(*arguments)[1:]]
        return subprocess.run(command, capture_output=True, timeout=DEADLINE_S, check=False)

    def expect_tool(self, programs, *arguments):
        """Runs a command that must succeed, and returns its output."""
        result = self.tool(programs, *arguments)
        assert result.returncode == 0, result
        return result.stdout

    def wait_tool(self, programs, *arguments):
        """Repeats a command that only reads until it succeeds. A busy member can be late for a survey, whatever the --timeout is."""
        results = []

        def succeeds():
            results[:] = [self.tool(programs, *arguments)]
            return results[0].returncode == 0

        try:
            wait_for(succeeds, "raftctl to succeed")
        except TimeoutError as error:
            raise AssertionError(results[0]) from error
        return results[0].stdout

    def add_bridge_of(self, programs, name):
        """Starts the bridge of another host, and returns its socket."""
        path = f"{self.dir}/{name}.sock"
        bridge = self.supervise(self.make_bridge(name, self.config, path))
        use(bridge, programs)
        bridge.start()
        return path

    def replace(self, k, programs):
        """Restarts member k with this release, and waits until it has caught up."""
        restart_with(programs, self.members[k])
        self.wait_caught_up(k)

    def pin(self, level):
        """Writes feature_level_max into raft.conf, or deletes it if the level is None. No member is reloaded."""
        self.settings["raft"].pop("feature_level_max", None)
        if level is not None:
            self.settings["raft"]["feature_level_max"] = level
        self.write_config()

    def level(self):
        return wait_for(lambda: self.status()["feature_level"], "the leader to report its feature level")

    def compare_copies(self):
        """Checks that all members, whatever their release is, have the same state hash after the same entry."""
        self.expect_tool(self.new, "verify")

    def expect_equal_dumps(self):
        self.wait_agreement()
        assert len({self.dump(k) for k in self.ids}) == 1

    def replace_disk(self, k, leader):
        """Wipes member k, and waits until it has installed a snapshot from this leader and votes again."""
        self.make_leader(leader)
        incarnation = self.wait_voters(self.ids)[k]
        wait_for(lambda: self.member_status()[leader]["first"] > 2, "the leader's log to be compacted")
        self.members[k].stop()
        self.wipe(k)
        self.members[k].start()
        wait_for(lambda: (self.voters() or {}).get(k, incarnation) != incarnation, f"member {k} to vote again", interval=0.05)
        self.wait_voters(self.ids)
        assert "installed the snapshot" in self.members[k].log_since_start()

    def expect_no_rollback(self, k, level):
        """Checks that the old release rejects the directory of member k, which is at this feature level, and says why."""
        member = self.members[k]
        self.expect_tool(self.new, "put", "level", level)  # Once the member has applied this write, its log has the rise.
        self.wait_caught_up(k)
        member.stop()
        use(member, self.old)
        member.start(wait=False)
        member.wait_exit(os.EX_CONFIG)
        for text in f"was written at feature level {level}", f"supports levels up to {level - 1}; install the newer version again":
            assert text in member.log_since_start(), member.log_since_start()
        use(member, self.new)
        member.start()
        self.wait_caught_up(k)
