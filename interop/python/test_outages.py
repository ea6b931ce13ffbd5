"""A lost broker does not stop the healthy ones: two hubs and three leaves, and a cluster with a silent member."""

import json
import shutil

import pytest

from harness import Cluster, await_idle, eventually, freeze, proves
from harness.line import Line
from harness.mqtt import Device

CONFIG = '''
[[topic]]
name = "roaming"
subscriptions = "network"

[[queue]]
name = "jobs"

[[queue]]
name = "grouped"

[[queue]]
name = "ledger"
exclusive = true
'''
# Longer than the 5 seconds for which an unreachable broker is awaited, with the rounds that follow.
FAILOVER_S = 40


def start(make_broker, name, is_leaf=False):
    return make_broker(CONFIG, name=name, broker="leaf = true" if is_leaf else "")


def subscribe(broker, topic):
    return broker.connect(f"{topic}-reader").receiver(topic, capability="topic", name="audit", durable=True)


def backlog(broker):
    """The depth of each queue that has messages, including the dead-letter queue."""
    return {it["name"]: it["depth"] for it in broker.api.must("GET", "queues")["items"] if it["depth"]}


def assert_all_consumed(*brokers):
    await_idle(*brokers)
    assert [backlog(it) for it in brokers] == [{}] * len(brokers)


def blocked(broker):
    """The number of queues with the alarm QUEUE_BLOCKED."""
    return [alarm["code"] for alarm in broker.api.must("GET", "overview")["alarms"]].count("QUEUE_BLOCKED")


class Flows:
    """One flow of every kind from a leaf, whose consumers are at two other leaves."""

    def __init__(self, shop, depot, office):
        depot.queues("mail", "copies", "Consumer.depot.VirtualTopic.prices")
        shop.channels("events")
        shop.join("events", "copies@depot")
        client, reader = shop.connect(), depot.connect()
        self.flows = [
            (client.sender("jobs"), reader.receiver("jobs"), {}),
            (client.sender("grouped"), reader.receiver("grouped"), {"group_id": "g"}),
            (client.sender("ledger"), reader.receiver("ledger"), {}),
            (client.sender("mail@depot"), reader.receiver("mail"), {}),
            (client.sender("events"), reader.receiver("copies"), {}),
            (client.sender("VirtualTopic.prices", capability="topic"), reader.receiver("Consumer.depot.VirtualTopic.prices"), {}),
            (client.sender("news", capability="topic"), subscribe(office, "news"), {}),
            (client.sender("roaming", capability="topic"), subscribe(office, "roaming"), {}),
        ]

    def send(self, bodies):
        for sender, _, fields in self.flows:
            sender.send_all(bodies, durable=True, **fields)

    def expect(self, bodies):
        for sender, receiver, _ in self.flows:
            address, got = sender.link.target.address, receiver.accept(len(bodies), FAILOVER_S)
            # Messages without a key are spread over both hubs.
            assert (sorted(got) if address in ("jobs", "mail@depot", "VirtualTopic.prices") else got) == bodies, address
            receiver.client.round_trip()


@pytest.mark.parametrize("lost", [0, pytest.param(1, marks=pytest.mark.long)])
def test_every_flow_outlives_either_hub_and_its_retirement(make_broker, lost):
    hubs = [start(make_broker, name) for name in ("one", "two")]
    hubs[1].link(hubs[0], operators="manage")
    shop, depot, office = leaves = [start(make_broker, name, True) for name in ("shop", "depot", "office")]
    for leaf in leaves:
        for hub in hubs:
            leaf.link(hub, operators="manage")
    gone, left = hubs[lost], hubs[1 - lost]
    # The hub that is lost becomes the subscription's home.
    subscribe(gone, "roaming").detach()
    gone.drop_clients()
    flows = Flows(shop, depot, office)
    await_idle(*hubs, *leaves)
    flows.send(["1", "2"])
    flows.expect(["1", "2"])
    assert_all_consumed(*hubs, *leaves)

    gone.kill()
    await_idle(left, *leaves)
    flows.send(["3", "4"])
    roaming = flows.flows.pop()
    flows.expect(["3", "4"])
    # The lost home may have filled the subscription with these publications, so it waits.
    eventually(lambda: [blocked(it) for it in (left, office, shop, depot)], [1, 1, 0, 0], FAILOVER_S)

    done = left.cli("broker", "retire", gone.name)
    assert done.returncode == 0, done.stderr
    assert f"reassigned network subscriptions at {left.name}: 1" in done.stderr
    assert f"unblocked queues at {left.name}: 1" in done.stderr
    assert roaming[1].accept(2, FAILOVER_S) == ["3", "4"]
    flows.flows.append(roaming)
    flows.send(["5"])
    flows.expect(["5"])
    assert_all_consumed(left, *leaves)
    assert [receiver.drain() for _, receiver, _ in flows.flows] == [[]] * len(flows.flows)
    proves("NET-1507")


def test_a_rebuilt_hub_keeps_a_leafs_backlog_for_a_leaf_that_returns_later(make_broker):
    hub = start(make_broker, "hub")
    shop, depot = leaves = [start(make_broker, name, True) for name in ("shop", "depot")]
    for leaf in leaves:
        leaf.link(hub)
    depot.queues("mail")
    subscribe(depot, "news").detach()
    await_idle(hub, *leaves)
    hub.kill()
    shutil.rmtree(hub.data)
    depot.stop()
    shop.connect().sender("news", capability="topic").send_all(["1", "2"], durable=True)
    shop.connect().sender("mail@depot").send("3", durable=True)
    hub.start()
    eventually(lambda: sum(backlog(hub).values()), 3)
    depot.start()
    assert subscribe(depot, "news").accept(2) == ["1", "2"]
    assert depot.connect().receiver("mail").accept(1) == ["3"]
    newcomer = subscribe(shop, "news")
    await_idle(hub, *leaves)
    depot.connect().sender("news", capability="topic").send("4", durable=True)
    assert newcomer.accept(1) == ["4"]
    assert hub.cli("broker", "retire", "hub").returncode == 0
    eventually(lambda: backlog(hub), {})
    assert newcomer.drain() == []
    proves("NET-1508")


def test_a_retirement_shows_its_plan_and_redirects_at_brokers_that_learn_of_it_later(make_broker):
    hub, old, new = [start(make_broker, name) for name in ("hub", "old", "new")]
    shop = start(make_broker, "shop")
    for broker in (old, new, shop):
        broker.queues("mail")
        broker.link(hub, operators="manage")
    shop.link(old)
    await_idle(hub, old, new, shop)
    old.kill()
    await_idle(hub, new, shop)
    hub.connect().sender("mail@old").send("1", durable=True)
    shop.connect().sender("mail@old").send("2", durable=True)
    eventually(lambda: sum(sum(backlog(it).values()) for it in (hub, shop)), 2)
    waiting = {it.name: backlog(it) for it in (hub, shop)}

    plan = json.loads(shop.cli("broker", "retire", "old", "--to", "new", "--dry-run", "--json").stdout)["items"]
    assert [(it["broker"], it["messages"], it["retired"]) for it in plan][0] == ("shop", 1, False)
    assert {it.name: backlog(it) for it in (hub, shop)} == waiting

    shop.stop()
    done = hub.cli("broker", "retire", "old", "--to", "new")
    assert done.returncode == 0, done.stderr
    receiver = new.connect().receiver("mail")
    assert receiver.accept(1) == ["1"]
    shop.start()
    assert receiver.accept(1, FAILOVER_S) == ["2"]
    shop.connect().sender("mail@old").send("3", durable=True)
    assert receiver.accept(1) == ["3"]
    receiver.client.round_trip()
    assert_all_consumed(hub, new, shop)


def test_the_consumer_at_a_silent_follower_is_replaced(make_broker):
    cluster = Cluster(lambda arguments: make_broker(CONFIG, arguments))
    leader, follower = cluster.leader(), cluster.followers()[0]
    follower.connect().receiver("ledger", credit=10)
    standby = leader.connect().receiver("ledger", credit=10)
    freeze(follower.process)
    try:
        leader.connect().sender("ledger").send("1", durable=True)
        assert standby.accept(1, 20) == ["1"]
    finally:
        follower.kill()
    proves("MEM-17")


@pytest.mark.parametrize("direction", ["there", "back"])
def test_messages_in_doubt_at_a_lost_hub_take_the_other_one(make_broker, direction):
    gone, left = hubs = [start(make_broker, name) for name in ("one", "two")]
    left.link(gone)
    shop, depot = [start(make_broker, name, True) for name in ("shop", "depot")]
    line = Line(gone.amqp_port)
    shop.link(gone, address=[line.url])
    shop.link(left, cost=5)
    for hub in hubs:
        depot.link(hub)
    sender, receiver = shop.connect().sender("ledger"), depot.connect().receiver("ledger", credit=10)
    sender.send("1", durable=True)
    assert receiver.accept(1) == ["1"]
    await_idle(*hubs, shop, depot)
    line.hold(direction)
    sender.send_all(["2", "3"], durable=True)
    if direction == "back":
        assert receiver.accept(2) == ["2", "3"]
    gone.kill()
    line.down()
    sender.send("4", durable=True)
    rest = ["4"] if direction == "back" else ["2", "3", "4"]
    assert receiver.accept(len(rest), FAILOVER_S) == rest
    receiver.client.round_trip()
    gone.start()
    line.up()
    eventually(lambda: [backlog(it) for it in (*hubs, shop, depot)], [{}] * 4)
    assert receiver.drain() == []
    line.close()
    proves("NET-1308")


def test_a_resolved_wait_for_a_home_stays_resolved_when_the_hub_restarts(make_broker):
    home, hub = hubs = [start(make_broker, name) for name in ("one", "two")]
    hub.link(home)
    shop = start(make_broker, "shop", True)
    for each in hubs:
        shop.link(each)
    subscribe(home, "roaming").detach()
    home.drop_clients()
    sender, receiver = shop.connect().sender("roaming", capability="topic"), subscribe(hub, "roaming")
    await_idle(*hubs, shop)
    sender.send("1", durable=True)
    assert receiver.accept(1, FAILOVER_S) == ["1"]

    def lose_home_and_wait(body):
        receiver.client.round_trip()
        assert_all_consumed(*hubs, shop)
        home.kill()
        await_idle(hub, shop)
        sender.send(body, durable=True)
        eventually(lambda: blocked(hub), 1, FAILOVER_S)

    def consume():
        return [message.accept() or message.body for message in receiver.drain()]

    lose_home_and_wait("2")
    done = hub.cli("link", "resolve", "one", "--backout")
    assert done.returncode == 0, done.stderr
    hub.restart()
    receiver = subscribe(hub, "roaming")
    # Publications wait for the home until the hub stands in again.
    eventually(lambda: sender.send("probe", durable=True) and "probe" in consume(), True, FAILOVER_S)
    assert blocked(hub) == 0

    # The decision ends with the outage.
    home.start()
    eventually(lambda: "2" in consume(), True, FAILOVER_S)
    eventually(lambda: consume() or [backlog(it) for it in (*hubs, shop)], [{}] * 3)
    lose_home_and_wait("3")
    proves("NET-1507")


def test_a_publication_that_a_relay_withholds_raises_an_alarm(make_broker):
    shop, relay, other, depot = brokers = [start(make_broker, name) for name in ("shop", "relay", "other", "depot")]
    line = Line(relay.amqp_port)
    shop.link(relay, address=[line.url])
    shop.link(other, cost=5)
    for each in (relay, other):
        each.link(depot, prefetch=1)
    first = subscribe(depot, "roaming")
    eventually(lambda: len([it for it in brokers if "audit" in it.cli("subscription", "list").stdout]), 4)
    sender = shop.connect().sender("roaming", capability="topic")
    relay.connect().sender("roaming", capability="topic").send("1", durable=True)
    eventually(lambda: [sum(backlog(it).values()) for it in brokers], [0, 0, 0, 1])
    await_idle(*brokers)
    # The entry broker never hears the relay's question about its copy.
    line.hold("back")
    sender.send("2", durable=True)
    eventually(lambda: sum(backlog(relay).values()), 1)
    shop.kill()
    line.close()
    first.detach()
    receiver = subscribe(other, "roaming")
    assert receiver.accept(1, FAILOVER_S) == ["1"]
    eventually(lambda: [blocked(it) for it in (relay, other)], [1, 1], FAILOVER_S)
    assert "the broker that first received them, 'shop', is unreachable" in relay.cli("net", "stuck").stdout
    done = relay.cli("link", "resolve", "shop", "--backout")
    assert done.returncode == 0, done.stderr
    assert receiver.accept(1, FAILOVER_S) == ["2"]
    eventually(lambda: [blocked(it) for it in (relay, other)], [0, 0])
    proves("NET-1308")


@pytest.mark.parametrize("is_leaf", [True, False])
def test_a_rebuilt_hub_serves_every_durable_subscriber_that_returns(make_broker, is_leaf):
    def reader(topic, name):
        return hub.connect(name).receiver(topic, capability="topic", name=name, durable=True)

    hub, shop = make_broker(name="hub", auto_create=True), start(make_broker, "shop", is_leaf)
    shop.link(hub)
    subscriptions = [("news/eu", "first"), ("news/eu", "second"), ("news/#", "third")]
    for it in subscriptions:
        reader(*it).detach()
    await_idle(hub, shop)
    hub.kill()
    shutil.rmtree(hub.data)
    sent = ["1", "2", "3"]
    sender = shop.connect().sender("news/eu", capability="topic")
    sender.send_all(sent, durable=True)
    hub.start()
    for it in subscriptions:
        eventually(lambda: shop.link_state("hub"), "running")
        receiver = reader(*it)
        assert receiver.accept(len(sent), FAILOVER_S) == sent
        sent.append(it[1])
        sender.send(it[1], durable=True)
        assert receiver.accept(1) == [it[1]]
        receiver.detach()
        hub.restart()
    device = Device(hub.mqtt_port, "fourth", clean=False, expiry=3600)
    device.connect()
    device.subscribe("news/+", "news/#")
    assert device.take(len(sent)) == sent and device.is_quiet()
    assert [message.body for message in reader("news/eu", "second").drain()] == ["third"]
    assert hub.cli("broker", "retire", "hub").returncode == 0
    eventually(lambda: backlog(hub), {})
    proves("NET-1508")


@pytest.mark.parametrize("drained_at", ["hub", "shop"])
def test_no_group_waits_after_a_drain_and_an_orderly_stop(make_broker, drained_at):
    hub, shop = start(make_broker, "hub"), start(make_broker, "shop", True)
    shop.link(hub)
    first = shop.connect().receiver("grouped")
    sender = hub.connect().sender("grouped")
    sender.send("1", group_id="g", durable=True)
    assert first.accept(1) == ["1"]
    first.close()
    broker, link = (hub, "shop") if drained_at == "hub" else (shop, "hub")
    assert broker.api.must("POST", "links", link, "drain")["state"] == "stopped"
    shop.stop()
    sender.send("2", group_id="g", durable=True)
    assert hub.connect().receiver("grouped").accept(1, FAILOVER_S) == ["2"]


def test_retire_reports_the_dead_letters_of_leaves_and_they_can_be_retried(make_broker):
    one, two = start(make_broker, "one"), start(make_broker, "two")
    shop, depot = leaves = [start(make_broker, name, True) for name in ("shop", "depot")]
    two.link(one)
    for leaf in leaves:
        leaf.link(one), leaf.link(two, cost=2)
    depot.queues("mail"), shop.channels("sales")
    await_idle(one, two, *leaves)
    shop.join("sales", "mail@depot")
    senders = [shop.connect().sender(address) for address in ("sales", "mail@depot")]
    receiver = depot.connect().receiver("mail")
    for sender in senders:
        sender.send("first", durable=True)
    assert receiver.accept(2) == ["first"] * 2
    await_idle(one, two, *leaves)
    freeze(one.process)
    for sender, bodies in zip(senders, ("ab", "cd"), strict=True):
        sender.send_all(bodies, durable=True)
    eventually(lambda: shop.api.must("GET", "links", "one")["given"], 4)
    one.kill()
    eventually(lambda: [it.api.call("GET", "network", "brokers", "one").status for it in (two, *leaves)], [200] * 3, FAILOVER_S)
    report = json.loads(two.cli("broker", "retire", "one", "--json").stdout)["items"]
    letters = {it["broker"]: it["dead_lettered"] for it in report}["shop"]
    eventually(lambda: backlog(shop), {"DLQ": letters}, FAILOVER_S)
    retried = shop.cli("dlq", "retry", "--all")
    assert retried.returncode == 0, retried.stdout + retried.stderr
    assert sorted(receiver.accept(4)) == list("abcd")


def test_retire_marks_the_publications_that_the_lost_home_may_have_delivered(make_broker):
    one, two, shop = start(make_broker, "one"), start(make_broker, "two"), start(make_broker, "shop", True)
    two.link(one), shop.link(one), shop.link(two)
    await_idle(one, two, shop)
    first = subscribe(one, "roaming")
    await_idle(one, two, shop)
    two.api.must("POST", "links", "one", "stop")
    shop.connect().sender("roaming", capability="topic").send("consumed", durable=True)
    assert first.accept(1) == ["consumed"]
    one.kill()
    eventually(lambda: two.cli("broker", "retire", "one").returncode, 0, FAILOVER_S)
    (again,) = subscribe(two, "roaming").take(1, FAILOVER_S)
    assert (again.body, again.delivery_count) == ("consumed", 1)
