"""Topics below `net` have `subscriptions = "network"` at the linked brokers A - B - C."""

import re

import pytest

from harness import await_idle, eventually, proves
from harness.mqtt import Device
from harness.stomp import Program
from harness.waiting import PATIENCE_S

NETWORK_TOPIC = '[[topic]]\nname = "net"\nsubscriptions = "network"\n'


@pytest.fixture(scope="module")
def shared(make_network):
    return make_network(("AB", "BC"), config=NETWORK_TOPIC)


@pytest.fixture
def line(shared):
    yield shared
    shared.drop_clients()


def await_subscriptions(line, topic, count=1):
    """Wait until all brokers have so many subscriptions with this filter."""
    def counts():
        lists = [line[name].api.must("GET", "queues")["items"] for name in "ABC"]
        return [sum(item["name"].startswith("$subscription/") and item["name"].endswith(f"/{topic}") for item in items) for items in lists]

    eventually(counts, [count] * 3)


def publish(broker, topic, *bodies):
    broker.connect().sender(topic, capability="topic").send_all(bodies, durable=True)


def device(broker, client_id, present, clean=False):
    made = Device(broker.mqtt_port, client_id, clean=clean, expiry=600)
    assert made.connect() == present
    return made


def test_a_durable_subscriber_moves_between_brokers_and_protocols(line):
    def subscriber(name):
        return line[name].connect("office").receiver("net/moves", capability="topic", name="audit", durable=True)

    subscriber("A").detach()
    await_subscriptions(line, "net/moves")
    publish(line["A"], "net/moves", "away")
    at_c = subscriber("C")
    publish(line["A"], "net/moves", "at C")
    assert at_c.accept(2) == ["away", "at C"]
    at_c.detach()
    publish(line["A"], "net/moves", "at B")
    program = Program(line["B"], **{"client-id": "office"})
    program.subscribe("/topic/net/moves", **{"durable-subscription-name": "audit"})
    assert program.take(1) == ["at B"]
    program.do("UNSUBSCRIBE", id="/topic/net/moves")
    publish(line["A"], "net/moves", "back")
    assert subscriber("A").accept(1) == ["back"]
    proves("NS-1")


def test_an_operator_deletes_a_subscription_at_any_broker(line):
    line["A"].connect("gone").receiver("net/gone/#", capability="topic", name="s", durable=True).detach()
    await_subscriptions(line, "net/gone/#")
    publish(line["C"], "net/gone/x", "dropped")
    deleted = line["C"].cli("named-object", "delete", "net/gone/#", "s", "--owner", "client:gone", "--force", "--discard")
    assert deleted.returncode == 0, deleted.stderr
    await_subscriptions(line, "net/gone/#", 0)


def test_a_shared_subscription_has_one_copy_for_its_members_at_all_brokers(line):
    def member(name):
        return line[name].connect().receiver("net/tasks", capability=["shared", "global", "topic"], name="team|global", durable=True)

    at_a, at_c = member("A"), member("C")
    await_subscriptions(line, "net/tasks")
    at_a.credit(10)
    at_a.client.round_trip()
    publish(line["A"], "net/tasks", 1, 2)
    assert at_a.accept(2) == [1, 2]
    at_a.detach()
    publish(line["A"], "net/tasks", "marker")
    assert at_c.accept(1) == ["marker"]
    proves("NS-2")


def test_a_group_of_devices_has_one_copy_and_lasts_with_their_sessions(line):
    first, second = device(line["A"], "first", False), device(line["C"], "second", False)
    for each in (first, second):
        assert each.subscribe("$share/g/net/group", qos=1) == [1]
        each.leave()
    await_subscriptions(line, "net/group")
    publish(line["B"], "net/group", "1", "2")
    assert second.connect()
    assert sorted(second.take(2)) == ["1", "2"]
    publish(line["B"], "net/group", "marker")
    assert second.take(1) == ["marker"]
    second.leave()


def test_the_filter_of_a_session_follows_its_device(line):
    at_a = device(line["A"], "truck", False)
    assert at_a.subscribe("net/truck/#", qos=2) == [1]
    at_a.leave()
    await_subscriptions(line, "net/truck/#")
    publish(line["A"], "net/truck/route", "1", "2")
    at_c = device(line["C"], "truck", True)
    for payload in (b"1", b"2"):
        got = at_c.receive()
        assert (got.topic, got.payload, got.qos) == ("net/truck/route", payload, 1)
    at_c.unsubscribe("net/truck/#")
    await_subscriptions(line, "net/truck/#", 0)
    at_c.leave()
    again = device(line["A"], "truck", False)
    again.subscribe("net/truck/#", qos=1)
    again.leave()
    await_subscriptions(line, "net/truck/#")
    device(line["B"], "truck", False, clean=True).leave()
    await_subscriptions(line, "net/truck/#", 0)
    proves("NS-10")


def test_a_retained_message_and_its_removal_reach_all_brokers(line):
    def retained(name):
        reader = Device(line[name].mqtt_port)
        reader.connect()
        reader.subscribe("net/state", "marker", qos=1)
        reader.publish("marker", name, qos=1)
        got = reader.receive()
        reader.leave()
        return [] if got.topic == "marker" else [(got.payload, got.retain)]

    for name, state in (("A", "open"), ("C", "shut"), ("B", "")):
        writer = Device(line[name].mqtt_port)
        writer.connect()
        writer.publish("net/state", state, qos=1, retain=True)
        writer.leave()
        for other in "ABC":
            eventually(lambda other=other: retained(other), [(state.encode(), True)] if state else [])
    proves("NS-9")


@pytest.mark.parametrize(("qos", "expiry"), [(0, 0), (1, 0), (1, 600)])
def test_the_members_of_a_group_at_two_sites_share_its_publications(line, qos, expiry):
    topic = f"net/share/{qos}-{expiry}"
    members = [Device(line[name].mqtt_port, f"{topic}/{name}", expiry=expiry) for name in "AC"]
    for member in members:
        member.connect()
        member.messages = members[0].messages
        assert member.subscribe(f"$share/g/{topic}/#", qos=qos) == [qos]
    await_subscriptions(line, f"{topic}/#")
    for name in "ABC":
        bodies = [f"{name}{number}" for number in range(10)]
        publish(line[name], f"{topic}/x", *bodies)
        assert sorted(members[0].take(10)) == bodies
    assert members[0].is_quiet()


def test_a_connection_at_another_broker_takes_over_with_the_backlog(make_network):
    line = make_network(("AB", "BC"), config=NETWORK_TOPIC)
    will = {"topic": "net/van/state", "payload": "lost", "qos": 1, "retain": True}
    watcher, old = Device(line["A"].mqtt_port), Device(line["A"].mqtt_port, "van", clean=False, expiry=600, will=will)
    old.paho._reconnect_on_failure = False
    for each, topic in ((watcher, "net/van/state"), (old, "net/van/orders")):
        each.connect()
        each.subscribe(topic, qos=1)
    await_subscriptions(line, "net/van/orders")
    new = device(line["C"], "van", True)
    old.ended.get(timeout=PATIENCE_S)
    # The retained will of the old connection is not published.
    watcher.subscribe("net/van/state", qos=1)
    watcher.publish("net/van/state", "nothing is retained", qos=1)
    assert watcher.take(1) == ["nothing is retained"]
    publish(line["A"], "net/van/orders", "for the new one")
    assert new.take(1) == ["for the new one"]
    proves("NS-11")


def test_a_clean_start_ends_the_session_at_another_broker(line):
    def sessions():
        return [item for item in line["A"].api.must("GET", "subscriptions")["items"] if "bus" in str(item["owner"])]

    old = device(line["A"], "bus", False)
    old.subscribe("net/bus", "local/bus", qos=1)
    old.leave()
    await_subscriptions(line, "net/bus")
    assert sessions()
    new = Device(line["C"].mqtt_port, "bus")
    new.connect()
    new.leave()
    eventually(sessions, [])


def test_the_log_names_durable_subscriptions_from_before_the_setting(make_broker):
    broker = make_broker()
    broker.connect("app").receiver("news/#", capability="topic", name="audit", durable=True).detach()
    assert device(broker, "sensor", False).subscribe("news/x", qos=1) == [1]
    broker.api.must("PUT", "topics", "news", body={"subscriptions": "network"})
    eventually(lambda: bool(re.search("created before subscriptions.*count=2 first=audit", broker.tail())))


def test_a_broker_without_logins_ends_no_local_filter_at_one_with_logins(make_broker):
    topic = '[[topic]]\nname = "net"\nsubscriptions = "network"\n'
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
    users += '[[user]]\nname = "site"\ngroups = ["admin"]\npassword = "s"\nlink = true\nbrokers = ["A"]\n'
    lax, strict = make_broker(topic, name="A"), make_broker(topic + users, name="B")
    strict.api.login = ("root", "r")
    (lax.folder / "password").write_text("s")
    lax.link(strict, auth={"user": "site", "password_file": str(lax.folder / "password")})

    def knows(broker, name):
        return any(item["name"].endswith(name) for item in broker.api.must("GET", "queues")["items"])

    owner = Device(strict.mqtt_port, "van", clean=False, expiry=600, user="root", password="r")
    owner.connect()
    owner.subscribe("net/van", "local/van", qos=1)
    owner.leave()
    office = Device(strict.mqtt_port, "office", user="root", password="r")
    office.connect()
    office.publish("local/van", "kept", qos=1)
    eventually(lambda: knows(lax, "/net/van"))
    stranger = Device(lax.mqtt_port, "van", expiry=600, user="root", password="wrong")
    stranger.connect()
    # This news follows the stranger's claim.
    stranger.subscribe("net/later", qos=1)
    eventually(lambda: knows(strict, "/net/later"))
    back = Device(strict.mqtt_port, "van", clean=False, expiry=600, user="root", password="r")
    back.connect()
    assert back.take(1) == ["kept"]


@pytest.mark.parametrize("clean", [False, True])
def test_another_user_takes_nothing_over_with_a_client_id_at_another_broker(make_broker, clean):
    config = '[[topic]]\nname = "net"\nsubscriptions = "network"\n[[authority]]\nwho = "anyone"\nallow = ["send", "receive"]\n'
    config += '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\nlink = true\nbrokers = ["A"]\n'
    config += "".join(f'[[user]]\nname = "{user}"\npassword = "p"\ngroups = []\n' for user in ("owner", "other"))
    home, away = (make_broker(config, name=name) for name in "AB")
    home.api.login = away.api.login = ("root", "p")
    (home.folder / "password").write_text("p")
    home.link(away, auth={"user": "root", "password_file": str(home.folder / "password")})
    owner = Device(home.mqtt_port, "van", clean=False, expiry=600, user="owner", password="p")
    owner.connect()
    owner.subscribe("net/van", qos=1)
    await_idle(home, away)
    other = Device(away.mqtt_port, "van", clean=clean, expiry=600, user="other", password="p")
    assert not other.connect()
    assert other.subscribe("net/van", "net/own", qos=1) == [0x87, 1]
    other.unsubscribe("net/van")
    await_idle(home, away)
    for topic in ("net/van", "net/own"):
        other.publish(topic, topic, qos=1)
    assert (owner.take(1), other.take(1), owner.ended.empty()) == (["net/van"], ["net/own"], True)


def test_a_session_is_not_present_at_a_broker_that_lacks_one_of_its_filters(line):
    at_a = device(line["A"], "crane", False)
    at_a.subscribe("net/crane/commands", qos=0)
    at_a.subscribe("net/crane/config", qos=1)
    at_a.leave()
    await_subscriptions(line, "net/crane/config")
    publish(line["A"], "net/crane/config", "kept")
    at_c = device(line["C"], "crane", False)
    assert at_c.take(1) == ["kept"]
    at_c.subscribe("net/crane/commands", qos=0)
    at_c.leave()
    device(line["C"], "crane", True).leave()


@pytest.mark.parametrize("payload", ["offline", ""])
def test_a_will_behind_a_broken_link_does_not_replace_the_state_of_a_later_connection(make_broker, payload):
    def retained(broker, topic):
        reader = Device(broker.mqtt_port)
        reader.connect()
        reader.subscribe(topic, "marker", qos=1)
        reader.publish("marker", "end", qos=1)
        got = reader.receive()
        reader.leave()
        return got.payload.decode() if got.topic == topic else ""

    def online(broker):
        made = Device(broker.mqtt_port, "pump", will={"topic": "net/pump", "payload": payload, "qos": 1, "retain": True})
        made.connect()
        made.publish("net/pump", f"online at {broker.name}", qos=1, retain=True)
        return made

    a, b = (make_broker('[[topic]]\nname = "net"\nsubscriptions = "network"\n', name=name) for name in "AB")
    old = online(b)
    new = online(a)
    old.drop()
    eventually(lambda: retained(b, "net/pump"), payload)
    a.link(b)
    eventually(lambda: retained(b, "net/pump"), "online at A")
    assert retained(a, "net/pump") == "online at A"
    new.drop()
    for broker in (a, b):
        eventually(lambda broker=broker: retained(broker, "net/pump"), payload)


@pytest.mark.long
def test_a_publication_crosses_with_the_marks_of_thousands_of_subscriptions(make_network):
    subscription = '[[subscription]]\nname = "s{0}"\ntopic = "net/wide"\nto = "wide"\nselector = "n = {0}"\n'
    config = '[[topic]]\nname = "net"\nsubscriptions = "network"\n[[queue]]\nname = "wide"\n'
    pair = make_network(("AB",), config=config + "".join(subscription.format(n) for n in range(4_200)))
    watcher = pair["B"].connect().receiver("net/wide", capability="topic")
    eventually(lambda: any(flow["queue"].endswith("/$topics") for flow in pair["A"].api.must("GET", "links", "B")["flows"]), within=60)
    pair["A"].connect().sender("net/wide", capability="topic").send("once", durable=True, properties={"n": 7})
    assert watcher.accept(1) == ["once"]
    assert [pair[name].depth("wide", "queues") for name in "AB"] == [1, 0]
