"""A standby site beside a member and a peer of an earlier release, which `POSTROAD_BEFORE` names."""

import pytest

from harness import eventually
from harness.broker import BEFORE, BINARY
from harness.standby import QUEUE, lost_at, must, sites_at

pytestmark = pytest.mark.compatibility("unset")


def test_a_switch_waits_for_the_upgrade_of_all_members(make_broker):
    east, west, peer = make_broker(QUEUE, start=False), make_broker(QUEUE, start=False), make_broker(QUEUE, name="B", start=False)
    east.program = west.program = peer.program = BEFORE
    west.arguments = ["--join", east.api.root]
    for broker in (east, west, peer):
        broker.start()
    east.stop()
    east.program = BINARY
    east.configure(QUEUE + '[cluster]\nsite = "east"')
    east.start()
    peer.link(east, address=[east.url, west.url])
    eventually(lambda: sites_at(east)["default"]["reached"], 1)
    assert "not all members run release 0.4" in east.cli("site", "switch", "default").stderr
    must(east, "send", "q", "before")
    west.stop()
    west.program = BINARY
    west.configure(QUEUE + '[cluster]\nsite = "west"')
    west.start()
    eventually(lambda: east.cli("site", "switch", "west").returncode, 0)
    eventually(lambda: sites_at(west)["east"]["lag_ms"], 0)
    west.kill()
    must(east, "site", "switch", "east", "--force")
    must(peer, "send", "q@A", "after")
    assert east.connect().receiver("q").accept(2) == ["before", "after"]


def test_a_recovered_copy_of_an_earlier_release_serves_when_the_old_member_returns(make_broker):
    old, copy = make_broker(QUEUE, start=False), make_broker(QUEUE, start=False)
    old.program = copy.program = BEFORE
    copy.arguments = ["--join", old.api.root]
    for broker in (old, copy):
        broker.start()
    must(old, "send", "q", "both")
    eventually(lambda: [it["behind"] for it in old.api.must("GET", "members")["items"]], [0, 0])
    copy.kill()
    must(old, "send", "q", "only old")
    old.kill()
    must(copy, "recover", "--data-dir", str(copy.data))
    copy.program, copy.arguments = BINARY, []
    copy.start()
    old.start()
    eventually(lambda: "a later generation" in old.tail())
    must(copy, "send", "q", "after")
    old.kill()
    assert [row["messages"] for row in lost_at(old, copy)["items"]] == [1]
    assert copy.restart().connect().receiver("q").accept(2) == ["both", "after"]


def test_a_peer_cluster_keeps_the_generation_that_it_met_before_its_upgrade(make_sites, make_broker):
    sites, peer, old = make_sites(), make_broker(QUEUE, name="B", start=False), make_broker(QUEUE, name="B", start=False)
    (east,), (west,) = sites.members.values()
    peer.program = old.program = BEFORE
    old.arguments = ["--join", peer.api.root]
    peer.start(), old.start()
    peer.stop()
    peer.program = BINARY
    peer.start()
    east.link(peer)
    sites.await_whole("east")
    sites.cut()
    east.kill()
    must(west, "site", "switch", "west", "--force")
    must(west, "send", "q@B", "met")
    eventually(lambda: peer.depth("q", "queues"), 1)
    old.stop()
    old.program = BINARY
    old.start()
    eventually(lambda: "all members are upgraded" in peer.tail())
    west.kill()
    peer.restart()
    east.launch()
    assert east.process.wait(30) == 1 and "was replaced" in east.tail(3)
