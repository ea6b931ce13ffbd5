"""Disaster recovery with processes and real clients: fencing, the standby site, switches, and synchronous replication."""

import http.client
import json
import uuid

import pytest

from harness import bridges, eventually, proves
from harness.standby import QUEUE, lost_at, must, sites_at

SYNC = 'replication = "sync"\n'


def send(member, *bodies, address="q"):
    member.connect().sender(address).send_all(bodies, durable=True)


def drain(member, queue="q"):
    with member.connect() as client:
        bodies = client.receiver(queue).accept(member.depth(queue, "queues"))
        client.close()
    return bodies


def alarms(member):
    return {(alarm["code"], alarm["object"]) for alarm in member.api.must("GET", "overview")["alarms"]}


def await_fenced(member):
    assert member.process.wait(30) == 1
    assert "this member was replaced" in member.tail(3)


def test_a_recovered_broker_fences_the_old_one_whose_messages_are_exported(make_broker, tmp_path):
    old = make_broker(QUEUE)
    copy = make_broker(QUEUE, ["--join", old.api.root])
    send(old, "both")
    eventually(lambda: [it["behind"] for it in old.api.must("GET", "members")["items"]], [0, 0])
    copy.kill()
    send(old, "only old", "old too")
    assert "in use" in old.cli("site", "lost", str(old.data)).stderr
    assert "was not replaced" in old.cli("site", "lost", str(copy.data)).stderr
    old.kill()
    must(copy, "recover", "--data-dir", str(copy.data))
    copy.arguments = []
    copy.start()
    for _ in range(2):
        old.launch()
        await_fenced(old)
    assert "serving" not in old.tail().split("a member of a cluster")[-1]
    send(copy, "after")
    (row,) = lost_at(old, copy, "--export", str(tmp_path / "lost"))["items"]
    assert (row["kind"], row["store"], row["messages"]) == ("queue", "q", 2)
    must(copy, "queue", "import", "q", row["file"])
    assert drain(copy) == ["both", "after", "only old", "old too"]
    note = old.data / "retired.txt"
    for length in (None, 20, 0):
        note.write_text(note.read_text()[:length])
        assert "would stop its successor" in old.cli("recover", "--data-dir", str(old.data)).stderr
    assert "another broker" in make_broker().cli("site", "lost", str(old.data)).stderr
    proves("DR-1", "DR-2", "DR-4")


def recover(member, *arguments):
    member.kill()
    must(member, "recover", "--data-dir", str(member.data))
    member.arguments = list(arguments)
    return member.start()


def generation(member):
    return member.api.must("GET", "forks")["items"][-1]["generation"]["number"]


@pytest.mark.parametrize("first", ["east", "west"])
def test_of_two_sites_that_each_took_over_one_stops_and_lists_its_messages(make_sites, tmp_path, first):
    sites = make_sites()
    (east,), (west,) = sites.members.values()
    send(east, "both")
    sites.await_whole("east")
    sites.cut()
    send(east, "east before")
    takeovers = {"east": lambda: recover(east), "west": lambda: must(west, "site", "switch", "west", "--force")}
    takeovers.pop(first)()
    takeovers.popitem()[1]()
    send(east, "east after"), send(west, "west 1", "west 2", "west 3")
    loser, winner = sorted([east, west], key=generation)
    sites.mend()
    await_fenced(loser)
    loser.launch()
    await_fenced(loser)
    (row,) = lost_at(loser, winner, "--export", str(tmp_path / "lost"))["items"]
    must(winner, "queue", "import", "q", row["file"])
    assert sorted(drain(winner)) == ["both", "east after", "east before", "west 1", "west 2", "west 3"]


def test_a_forced_site_stops_the_one_that_had_removed_it(make_sites):
    sites = make_sites()
    (east,), (west,) = sites.members.values()
    sites.cut()
    must(east, "member", "remove", "2")
    send(east, "only east")
    must(west, "site", "switch", "west", "--force")
    sites.mend()
    await_fenced(east)
    assert [row["messages"] for row in lost_at(east, west)["items"]] == [1]


def test_an_isolated_broker_stops_nobody(make_sites):
    sites = make_sites()
    (east,), (west,) = sites.members.values()
    recover(west, "--isolated")
    eventually(lambda: "is not a member of a cluster" in east.tail())
    send(east, "still serving")


def test_a_peer_that_tells_one_member_of_its_successor_stops_the_whole_site(make_sites, make_broker):
    sites, peer = make_sites(each=(3, 1)), make_broker(QUEUE, name="B")
    east, (west,) = sites.members.values()
    east[0].link(peer)
    sites.await_whole("east")
    sites.lines[west].down()
    recover(west)
    for member in east:
        await_fenced(member)
    send(west, "from the successor", address="q@B")
    eventually(lambda: peer.depth("q", "queues"), 1)


def test_a_recovered_broker_stops_when_a_peer_shows_its_successor(make_sites, make_broker):
    sites, peer = make_sites(), make_broker(QUEUE, name="B")
    (east,), (west,) = sites.members.values()
    east.link(peer)
    sites.await_whole("east")
    sites.cut()
    peer.kill()
    loser, winner = sorted([recover(east), recover(west)], key=generation)
    send(loser, "left behind")
    peer.start()
    await_fenced(loser)
    assert [row["messages"] for row in lost_at(loser, winner)["items"]] == [1]


def test_a_bridge_follows_planned_and_forced_switches(make_sites, make_broker):
    sites = make_sites(cluster=SYNC, config=QUEUE + '[[queue]]\nname = "in"\npublisher_dedupe = "message-id"\n')
    far = make_broker(name="far")
    (east,), (west,) = sites.members.values()
    far.queues("there", "back")
    bridges.define(east, far.url, send=[{"from": "q", "to": "there"}], fetch=[{"from": "back", "to": "in"}])

    def cross(active, count):
        send(active, str(count)), send(far, str(count), address="back")
        eventually(lambda: [far.depth(it, "queues") for it in ("there", "back")] + [active.depth("q", "queues")], [count, 0, 0])

    cross(east, 1)
    must(east, "site", "switch", "west")
    cross(west, 2)
    west.kill()
    must(east, "site", "switch", "east", "--force")
    cross(east, 3)
    assert drain(far, "there") == drain(east, "in") == ["1", "2", "3"]


def test_a_caller_that_claims_a_later_generation_stops_nobody(make_sites):
    (east,), _ = make_sites().members.values()
    broker = east.api.must("GET", "forks")["broker"]
    info = {"address": "http://127.0.0.1:1", "version": "9", "formats": [2, 4], "secure": False, "broker": broker, "generation": 2**40}
    headers = {"postroad-member": "2", "postroad-info": json.dumps(info), "postroad-cluster": "wrong", "content-type": "application/json"}
    steps = [("POST", "/cluster/takeover", step) for step in ('[1, "Freeze"]', '[1, {"Stop": 0}]')]
    for method, path, body in [("GET", "/cluster/packets", None), *steps]:
        connection = http.client.HTTPConnection("127.0.0.1", east.http_port, timeout=30)
        connection.request(method, path, body, headers)
        assert connection.getresponse().status == 403
        connection.close()
    forged = json.dumps({"number": 2**50, "proof": "YQ== YQ=="})
    connection.request("POST", f"/cluster/generation/{uuid.UUID(bytes=bytes(broker))}", forged, headers)
    assert connection.getresponse().status == 404
    connection.close()
    send(east, "still serving")


def test_a_peer_follows_a_forced_switch_and_fences_a_site_that_cannot_reach_its_successor(make_sites, make_broker):
    sites, peer = make_sites(), make_broker(QUEUE, name="B")
    (east,), (west,) = sites.members.values()
    peer.link(east, address=[east.url, west.url])
    send(peer, "before", address="q@A")
    eventually(lambda: peer.api.must("GET", "links", "A")["forwarded_total"], 1)
    sites.await_whole("east")
    sites.cut()
    east.kill()
    must(west, "site", "switch", "west", "--force")
    send(peer, "after", address="q@A")
    eventually(lambda: west.depth("q", "queues"), 2)
    peer.kill()
    east.start()
    # The link's first address is the replaced site, which has only the peer to tell it.
    peer.start()
    await_fenced(east)
    send(peer, "later", address="q@A")
    eventually(lambda: west.depth("q", "queues"), 3)
    assert drain(west) == ["before", "after", "later"]
    proves("DR-3")


def test_a_replaced_site_that_calls_a_peer_is_fenced(make_sites, make_broker):
    sites, peer = make_sites(), make_broker(QUEUE, name="B")
    (east,), (west,) = sites.members.values()
    east.link(peer)
    sites.await_whole("east")
    sites.cut()
    must(west, "site", "switch", "west", "--force")
    await_fenced(east)
    send(west, "from the successor", address="q@B")
    eventually(lambda: peer.depth("q", "queues"), 1)


def test_a_standby_catches_up_from_disk_and_a_switch_to_it_waits_for_that(make_sites):
    sites = make_sites()
    (east,), (west,) = sites.members.values()
    assert "no cluster member belongs to a site with this" in east.cli("site", "switch", "north").stderr
    west.kill()
    bodies = [f"{number:<100000}" for number in range(60)]
    send(east, *bodies)
    assert "do not respond" in east.cli("site", "switch", "west").stderr
    eventually(lambda: east.metrics()['postroad_site_lag_seconds{site="west"}'] >= 1)
    # A restart leaves only the latest entries in memory.
    east.restart()
    assert {name: site["role"] for name, site in sites_at(east).items()} == {"east": "active", "west": "standby"}
    west.start()
    sites.await_whole("east")
    assert "catching up from disk" in east.tail(500) and "fetches a snapshot" not in west.tail(500)
    assert must(west, "site", "switch", "west") == "site west is active\n"
    for member in (east, west):
        member.kill()
    assert drain(west.start()) == bodies
    proves("DR-6", "DR-7")


def test_only_an_administrator_forces_a_switch(make_sites, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", "the password")
    users = '[[user]]\nname = "admin"\npassword = "the password"\n[[user]]\nname = "app"\npassword = "the password"\ngroups = []\n'
    (east,), (west,) = make_sites(config=QUEUE + users, login=("admin", "the password")).members.values()
    east.kill()
    eventually(west.ready, False)
    for login in (None, ("app", "the password")):
        west.api.login = login
        assert west.api.call("POST", "sites", "west", "switch", query="?force=true").status == 401
    must(west, "site", "switch", "west", "--force")
    assert west.api.call("GET", "forks").status == 403
    record = json.loads((west.data / "audit.jsonl").read_text())
    assert (record["user"], record["resource"]) == ("admin", "sites/west")


def test_three_plus_three_switch_back_and_forth(make_sites):
    sites = make_sites(each=3, cluster=SYNC)
    east, west = sites.members.values()
    must(east[0], "site", "switch", "west")
    sites.await_whole("west")
    east[0].kill()
    west[0].connect().sender("q").send("confirmed", durable=True)
    for member in west:
        member.kill()
    assert "may be the only one" in east[1].cli("site", "switch", "east", "--force").stderr
    east[0].launch()
    eventually(lambda: sites_at(east[0])["east"]["reached"], 3)
    assert "NO_QUORUM" in east[0].cli("site", "switch", "east").stderr
    assert "s behind" in must(east[0], "site", "switch", "east", "--force")
    for member in west:
        member.launch()
    for member in west:
        await_fenced(member)
        assert lost_at(member, east[0])["items"] == []
        sites.rejoin(member, east[0])
    sites.await_whole("east")
    assert west[0].connect().receiver("q").accept(1) == ["confirmed"]
    proves("DR-5", "DR-8")


def test_a_synchronous_standby_blocks_producers_or_raises_an_alarm(make_sites):
    sites = make_sites(cluster=SYNC)
    (east,), (west,) = sites.members.values()
    send(east, "first")
    assert sites_at(east)["west"]["replication"] == "sync"
    client = east.connect()
    sender = client.sender("q")
    west.kill()
    delivery = sender.start("second", durable=True)
    client.pump()
    eventually(lambda: sites_at(east)["west"]["replication"], "blocked")
    eventually(lambda: ("STANDBY_NOT_SYNCHRONOUS", "west") in alarms(east))
    client.pump(0.05)
    assert not delivery.updated
    sites.configure(SYNC + 'on_standby_loss = "alarm"')
    must(east, "config", "reload")
    client.wait(lambda: delivery.updated, "the confirmation")
    send(east, "third")
    assert sites_at(east)["west"]["replication"] == "degraded"
    west.start()
    eventually(lambda: sites_at(east)["west"]["replication"], "sync")
    send(east, "fourth")
    east.kill()
    must(west, "site", "switch", "west", "--force")
    assert drain(west) == ["first", "second", "third", "fourth"]
    proves("DR-9")


def test_site_lost_separates_the_messages_that_a_peers_join_sends_again(make_broker, tmp_path):
    old, peer = make_broker(QUEUE), make_broker(name="peer")
    copy = make_broker(QUEUE, ["--join", old.api.root])
    peer.link(old, address=[old.url, copy.url])
    peer.channels("events")
    peer.join("events", f"q@{old.name}")
    send(peer, "both", address="events")
    eventually(lambda: old.depth("q", "queues"), 1)
    eventually(lambda: [it["behind"] for it in old.api.must("GET", "members")["items"]], [0, 0])
    copy.kill()
    send(peer, "joined", address="events")
    send(peer, "addressed", address=f"q@{old.name}")
    eventually(lambda: old.depth("q", "queues"), 3)
    eventually(lambda: peer.depth(old.name, "queues"), 0)
    old.kill()
    must(copy, "recover", "--data-dir", str(copy.data))
    copy.arguments = []
    copy.start()
    rows = lost_at(old, copy, "--export", str(tmp_path / "lost"))["items"]
    assert [(row["resent"], row["messages"]) for row in rows] == [(False, 1), (True, 1)]
    eventually(lambda: copy.depth("q", "queues"), 2)
    for file in (tmp_path / "lost").glob("*.jsonl"):
        must(copy, "queue", "import", "q", str(file))
    assert drain(copy) == ["both", "joined", "addressed"]


def test_each_row_of_site_lost_names_the_command_that_imports_it(make_broker, tmp_path):
    old, relay, far = make_broker(QUEUE), make_broker(QUEUE, name="relay"), make_broker(name="far")
    copy = make_broker(QUEUE, ["--join", old.api.root])
    relay.link(old, address=[old.url, copy.url])
    far.link(relay)
    far.queues("mail")
    far.channels("events")
    eventually(lambda: far.name in old.cli("net", "topology").stdout)
    eventually(lambda: old.name in far.cli("net", "topology").stdout.split())
    far.join("events", f"q@{old.name}")
    old.connect("app").receiver("news", capability="topic", name="audit", durable=True).detach()
    eventually(lambda: [it["behind"] for it in old.api.must("GET", "members")["items"]], [0, 0])
    copy.kill()
    send(far, "relayed", address="events")
    eventually(lambda: old.depth("q", "queues"), 1)
    relay.stop()
    send(old, "addressed", address="mail@far")
    publisher = old.connect().sender("news", capability="topic")
    publisher.send("plain", durable=True)
    publisher.send("retained", durable=True, properties={"retain_publication": "true"})
    old.kill()
    must(copy, "recover", "--data-dir", str(copy.data))
    copy.arguments = []
    copy.start()
    relay.start()
    rows = lost_at(old, copy, "--export", str(tmp_path / "lost"))["items"]
    assert sorted((row["import"][2], row["messages"], row["resent"]) for row in rows) == [
        ("mail@far", 1, False),
        # The source of a join behind a relay does not notice the switch.
        (f"q@{old.name}", 1, False),
        ("topic://news", 2, False),
    ]
    for row in rows:
        must(copy, *row["import"], row["file"])
    assert far.connect().receiver("mail").accept(1) == ["addressed"]
    assert copy.connect("app").receiver("news", capability="topic", name="audit", durable=True).accept(2) == ["plain", "retained"]
    assert copy.connect().receiver("news", capability="topic").accept(1) == ["retained"]
    assert drain(copy) == ["relayed"]
