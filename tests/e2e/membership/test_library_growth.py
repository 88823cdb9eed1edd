"""The procedures of replicator(3) for growth and lost disks, and what happens to a user who does not follow them."""

import shutil

import manual
import pytest
from operating.bank import Banks

ALONE = manual.block("library", "Grow a cluster", "./bank")
ADD, JOIN = manual.blocks(manual.section("library", "Add a member"))
REPLACE = manual.block("library", "Replace a disk", "./bank")
VOTER = "became a voter"


@pytest.fixture
def banks(env, tmp_path):
    with Banks(env, tmp_path) as started:
        # A stall may leave the outcome unknown. The repetition is harmless, because the account can pay this amount only once.
        first = started.start(ALONE)
        while first.insist("move 0 1 1000000") == "unknown":
            pass
        yield started


def grow(banks):
    banks.add(ADD)
    banks.start(JOIN).wait_logged(VOTER)
    banks.add("add 3 tcp://127.0.0.1:7403")
    banks.start(REPLACE.replace("data1", "data3").replace("bank 1", "bank 3")).wait_logged(VOTER)


def lose_disk(banks, k):
    banks.members[k].kill()
    shutil.rmtree(banks.directory / f"data{k}")


def test_the_procedures_keep_one_cluster(banks):
    """A cluster grows from one member to three, and the first member gets a new disk. All have the one state, and no message names raftctl."""
    grow(banks)
    lose_disk(banks, 1)
    banks.start(REPLACE).wait_logged(VOTER)
    for member in banks.members.values():
        assert member.insist("balance 0") == "balance 0"
        assert "raftctl" not in member.log_since_start()


def test_a_founder_beside_its_cluster_is_fenced(banks):
    """A member that lists only itself loses its disk while the others are down. Their return fences it, and the manual's steps repair it."""
    grow(banks)
    lose_disk(banks, 1)
    for k in 2, 3:
        banks.members[k].kill()
    assert banks.start(ALONE).insist("balance 0") == "balance 1000000"
    for k in 2, 3:
        banks.start(f"./bank {k} data{k} {k}=tcp://127.0.0.1:740{k}")
    banks.members[1].wait_logged('rejects writes and reads. See "A fenced member" in replicator(3)')
    assert banks.members[1].ask("move 0 2 1000000").startswith("refused")
    assert banks.members[2].insist("balance 0") == "balance 0"
    banks.members[1].kill()
    (banks.directory / "data1").rename(banks.directory / "fenced1")
    assert banks.start(REPLACE).insist("balance 0") == "balance 0"


def test_a_fence_by_mistake_can_be_lifted(banks):
    """If a stray cluster has added the real member, deleting the file `fenced` lets that member serve its data again."""
    stray = banks.start("mkdir data2 && ./bank 2 data2 2=tcp://127.0.0.1:7402")
    stray.insist(banks.with_ports("add 1 tcp://127.0.0.1:7401"))
    banks.members[1].wait_logged("A fenced member")
    assert banks.members[1].ask("balance 0").startswith("refused")
    for member in banks.members.values():
        member.kill()
    (banks.directory / "data1/fenced").unlink()
    assert banks.start(ALONE.removeprefix("mkdir data1 && ")).insist("balance 0") == "balance 0"
