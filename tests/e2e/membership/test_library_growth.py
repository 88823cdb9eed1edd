"""The procedures of replicator(3) for growth and lost disks, and what happens to a user who does not follow them."""

import shutil

import manual
import pytest
from cluster import wait_for
from operating.bank import Site

ALONE = manual.block("library", "Grow a cluster", "./bank")
ADD, JOIN = manual.blocks(manual.section("library", "Add a member"))
REPLACE = manual.block("library", "Replace a disk", "./bank")
VOTER = "became a voter"
FENCED = 'rejects writes and reads. See "A fenced member" in replicator(3)'


@pytest.fixture(name="site")
def site_fixture(env, tmp_path):
    """Starts a cluster of one member, which has made one payment."""
    site = Site(env, tmp_path)
    site.compile()
    try:
        site.start_script(1, ALONE).pay()
        yield site
    finally:
        site.kill_all()


def add(site, leader, request):
    wait_for(lambda: leader.ask(site.with_ports(request)).startswith("begun"), f"the leader to take {request!r}")


def grow_and_lose_first_disk(site):
    """Returns the two members that have joined."""
    first = site.banks[0]
    add(site, first, ADD)
    site.start_script(2, JOIN).wait_logged(VOTER)
    add(site, first, "add 3 tcp://127.0.0.1:7403")
    site.start_script(3, REPLACE.replace("data1", "data3").replace("bank 1", "bank 3")).wait_logged(VOTER)
    first.kill()
    shutil.rmtree(site.dir / "data1")
    return site.banks[1:]


def expect_fenced(member):
    member.wait_logged(FENCED)
    assert member.ask("remove 1") == "refused: not the leader"


def test_the_procedures_keep_one_cluster(site):
    """A cluster grows from one member to three, and the first member gets a new disk. All have the one state, and no message names raftctl."""
    others = grow_and_lose_first_disk(site)
    first = site.start_script(1, REPLACE)
    first.wait_logged(VOTER)
    for member in first, *others:
        assert member.paid() == 1 and not member.has_logged("raftctl")


def test_a_founder_beside_its_cluster_is_fenced(site):
    """A member that lists only itself loses its disk while the others are down. Their return fences it, and the manual's steps repair it."""
    for member in grow_and_lose_first_disk(site):
        member.kill()
    founder = site.start_script(1, ALONE)
    assert founder.paid() == 0
    others = [site.start(k, f"data{k}", [k]) for k in (2, 3)]
    expect_fenced(founder)
    assert others[0].paid() == 1
    founder.kill()
    (site.dir / "data1").rename(site.dir / "fenced1")
    assert site.start_script(1, REPLACE).paid() == 1


def test_a_fence_by_mistake_can_be_lifted(site):
    """If a stray cluster has added the real member, deleting the file `fenced` lets that member serve its data again."""
    add(site, site.start(2, "data2", [2]), "add 1 tcp://127.0.0.1:7401")
    expect_fenced(site.banks[0])
    site.kill_all()
    (site.dir / "data1/fenced").unlink()
    assert site.start(1, "data1", [1]).paid() == 1
