"""Channels between brokers that all tests share: events cross only where somebody listens (joins-and-interest 6.5).

L is linked with P, Q, R and S. Each test has a channel of its own.
"""

import re

import pytest

from harness import await_idle, eventually, proves

NAMES = "PQRS"


@pytest.fixture(scope="module")
def shared(make_network):
    """A broker with four neighbours."""
    return make_network(["L" + name for name in NAMES], config='[interest]\nlinger = "300ms"\n')


@pytest.fixture
def star(shared):
    """The brokers without clients of earlier tests."""
    yield shared
    shared.drop_clients()


@pytest.fixture
def channel(request):
    """A name that no other test has."""
    return re.sub(r"\W+", "-", request.node.name).strip("-")


def states(network, channel, at="L"):
    """What a broker says of its neighbours and a channel."""
    neighbours = network[at].api.must("GET", "channels", channel, "interest")["neighbours"]
    return {neighbour["broker"]: neighbour["state"] for neighbour in neighbours}


def publish(network, channel, bodies, at="L"):
    """Publish persistent events."""
    network[at].connect().sender(channel, capability="topic").send_all(map(str, bodies), durable=True)


def listen(broker, channel, how):
    """Give a channel a subscriber of some kind."""
    if how == "client":
        broker.connect().receiver(channel, capability="topic")
    elif how == "durable, away":
        broker.connect("desk").receiver(channel, name="desk", capability="topic", durable=True).detach()
        broker.drop_clients()
    elif how == "a join":
        broker.queues(f"{channel}.copies")
        broker.join(channel, f"{channel}.copies")


CASES = {
    "I1": ({"can_receive": True}, "client", {"can_send": True}, True),
    "I2": (None, None, {"can_send": True}, False),
    "I3": ({}, "client", {"can_send": True}, False),
    "I4": ({"can_receive": True}, None, {"can_send": True}, False),
    "I5": ({"can_receive": True}, "client", {}, False),
    "I6": ("queue", None, {"can_send": True}, False),
    "I7": ({"can_receive": True}, "durable, away", {"can_send": True}, True),
    "I8": ({"can_receive": True}, "a join", {"can_send": True}, True),
}


@pytest.mark.parametrize("row", CASES)
def test_an_event_crosses_if_every_condition_holds(star, channel, row):
    there, subscriber, here, crosses = CASES[row]
    if there == "queue":
        star["R"].queues(channel)
    elif there is not None:
        star["R"].channels(channel, **there)
    listen(star["R"], channel, subscriber)
    star["L"].channels(channel, **here)
    if crosses:
        eventually(lambda: states(star, channel), {"R": "forwarding"})
    else:
        # What R says of its channels comes in order: it has said this before.
        star["R"].channels(f"{channel}-said", can_receive=True)
        eventually(lambda: star["L"].api.call("GET", "interest").body["items"][-1] is not None)
        star["L"].channels(f"{channel}-said", can_send=True)
        eventually(lambda: states(star, f"{channel}-said"), {"R": "off"})
    publish(star, channel, [1])
    star.await_idle()
    if there == "queue":
        assert star["R"].depth(channel, "queues") == 0
    elif there is not None:
        eventually(lambda: star["R"].depth(channel), int(crosses))
    proves(f"joins:{row}", "INT-3")


def test_an_event_that_came_for_subscribers_goes_no_further(star, channel):
    for name in "PLR":
        star[name].channels(channel, can_send=True, can_receive=True)
    listen(star["L"], channel, "client")
    listen(star["R"], channel, "client")
    eventually(lambda: (states(star, channel, "P").get("L"), states(star, channel).get("R")), ("forwarding", "forwarding"))
    publish(star, channel, ["by interest"], at="P")
    eventually(lambda: star["L"].depth(channel), 1)
    star.await_idle()
    assert star["R"].depth(channel) == 0
    proves("joins:I9")
    # By a join it would go on.
    star["Q"].channels(f"{channel}-from")
    star["Q"].join(f"{channel}-from", f"{channel}@L")
    publish(star, f"{channel}-from", ["by a join"], at="Q")
    eventually(lambda: (star["L"].depth(channel), star["R"].depth(channel)), (2, 1))
    proves("joins:I10")


def test_a_browser_is_no_subscriber(star, channel):
    star["L"].channels(channel, can_send=True)
    star["R"].channels(channel, can_receive=True)
    star["R"].connect().receiver(channel, browse=True)
    eventually(lambda: states(star, channel), {"R": "off"})
    publish(star, channel, [1])
    star.await_idle()
    assert star["R"].depth(channel) == 0
    proves("joins:I11")


def test_events_wait_for_a_durable_subscription_while_the_link_is_down(star, channel):
    star["L"].channels(channel, can_send=True)
    star["R"].channels(channel, can_receive=True)
    listen(star["R"], channel, "durable, away")
    eventually(lambda: states(star, channel), {"R": "forwarding"})
    with star.stopped("LR"):
        publish(star, channel, range(10))
        assert states(star, channel) == {"R": "held"}
    eventually(lambda: star["R"].depth(channel), 10)
    assert [int(message.body) for message in star["R"].contents(channel)] == list(range(10))
    proves("joins:I12", "INT-9")


def test_only_what_is_published_while_somebody_listens_crosses(star, channel):
    star["L"].channels(channel, can_send=True)
    star["R"].channels(channel, can_receive=True)
    publish(star, channel, range(10))
    subscriber = star["R"].connect().receiver(channel, capability="topic")
    eventually(lambda: states(star, channel), {"R": "forwarding"})
    publish(star, channel, range(10, 20))
    eventually(lambda: star["R"].depth(channel), 10)
    proves("joins:I13")
    subscriber.close()
    eventually(lambda: states(star, channel), {"R": "off"})
    publish(star, channel, range(20, 30))
    star.await_idle()
    assert star["R"].depth(channel) == 10
    proves("joins:I14", "INT-7")


def test_neighbours_hear_at_once_of_a_switch(star, channel):
    star["L"].channels(channel, can_send=True)
    star["R"].channels(channel)
    for switch, expected in ((True, {"R": "off"}), (False, {}), (True, {"R": "off"})):
        star["R"].channels(channel, can_receive=switch)
        # Not only when the brokers compare what they know, every ten seconds.
        eventually(lambda: states(star, channel), expected, within=5)
    proves("joins:I15", "INT-5")


def test_one_switch_feeds_all_who_want_events(make_network, channel):
    star = make_network(["L" + name for name in NAMES])
    for name in NAMES:
        star[name].channels(channel, can_receive=name in "PQS")
        if name in "PQR":
            listen(star[name], channel, "client")
    star["L"].channels(channel)
    before = star.crossed("LR", "LS")
    star["L"].channels(channel, can_send=True)
    eventually(lambda: states(star, channel), {"P": "forwarding", "Q": "forwarding", "S": "off"})
    publish(star, channel, range(10))
    eventually(lambda: [star[name].depth(channel) for name in "PQ"], [10, 10])
    assert star.crossed("LR", "LS") == before
    star["L"].channels(channel, can_send=False)
    publish(star, channel, range(10, 20))
    assert [star[name].depth(channel) for name in NAMES] == [10, 10, 0, 0]
    assert star.crossed("LR", "LS") == before
    proves("joins:I18", "INT-1", "INT-8")


def test_a_join_and_interest_bring_each_event_once(star, channel):
    star["L"].channels(channel, can_send=True)
    star["R"].channels(channel, can_receive=True)
    listen(star["R"], channel, "client")
    star["L"].join(channel, f"{channel}@R")
    eventually(lambda: states(star, channel), {"R": "forwarding"})
    publish(star, channel, range(100))
    star["L"].settled()
    star.await_idle()
    eventually(lambda: star["L"].api.must("GET", "links", "R")["waiting"], 0)
    assert sorted(int(message.body) for message in star["R"].contents(channel)) == list(range(100))
    proves("joins:P11", "DUP-12")


def test_a_neighbour_may_get_what_was_stored_before(star, channel):
    star["L"].channels(channel, can_send=True, replay="all")
    star["R"].channels(channel, can_receive=True)
    publish(star, channel, range(10))
    subscriber = star["R"].connect().receiver(channel, capability="topic")
    eventually(lambda: star["R"].depth(channel), 10)
    subscriber.close()
    eventually(lambda: states(star, channel), {"R": "off"})
    publish(star, channel, range(10, 15))
    listen(star["R"], channel, "client")
    # What R has already is not stored again.
    eventually(lambda: star["R"].depth(channel), 15)
    star.await_idle()
    assert star["R"].depth(channel) == 15


def test_rules_switch_channels_on_by_their_names(make_broker):
    rules = "[interest]\nrules = [{ channels = \"news/#\", can_send = true, can_receive = true }]\n"
    munich, rome = make_broker(rules, name="munich"), make_broker(rules, name="rome")
    munich.link(rome)
    for broker in (munich, rome):
        broker.channels("news/eu", "other")
    for name in ("news/eu", "other"):
        rome.object(name, "desk")
    eventually(lambda: munich.api.must("GET", "channels", "news/eu", "interest")["neighbours"][0]["state"], "forwarding")
    await_idle(munich, rome)
    for name in ("other", "news/eu"):
        munich.connect().sender(name, capability="topic").send("event", durable=True)
    await_idle(munich, rome)
    # Channels without interest settings share a plain topic (INT-18).
    assert rome.depths("news/eu", "other") == [1, 1]
    # Rules change in a running broker.
    munich.configure(rules.replace("news/#", "other"))
    assert munich.cli("config", "reload").returncode == 0
    eventually(lambda: munich.api.must("GET", "channels", "news/eu", "interest")["neighbours"][0]["state"], "off")
    rome.configure(rules.replace("news/#", "#"))
    assert rome.cli("config", "reload").returncode == 0
    eventually(lambda: munich.api.must("GET", "channels", "other", "interest")["neighbours"][0]["state"], "forwarding")
    proves("INT-2")


@pytest.fixture(scope="module")
def zones(make_network):
    """Two zones of three brokers each, with a link between them."""
    members = "".join(
        f'[[zone]]\nname = "{name}"\nmembers = {list(name.upper())}\n'.replace("'", '"') for name in ("abc", "def")
    )
    return make_network(["AB", "AC", "BC", "DE", "DF", "EF", "BD"], config=members)


def test_zones_share_their_channels_and_joins_connect_them(zones):
    for name in "ABCDEF":
        zones[name].channels("rates")
    for name in "EA":
        zones[name].object("rates", "desk")
    zones["D"].join("rates", "rates@B")
    eventually(lambda: states(zones, "rates", "F"), {"D": "forwarding", "E": "forwarding"})
    eventually(lambda: states(zones, "rates", "B").get("A"), "forwarding")
    publish(zones, "rates", [1], at="F")
    eventually(lambda: [zones[name].depth("rates") for name in "ABCDEF"], [1, 1, 0, 1, 1, 1])
    for name in "EA":
        desk = zones[name].connect().receiver("rates::desk")
        assert desk.accept(1) == ["1"]
        desk.nothing()
    proves("joins:I16", "INT-14")


@pytest.mark.parametrize("route", ["command", "policy", "file"])
@pytest.mark.parametrize("switch", ["send", "receive"])
def test_an_explicit_off_stops_forwarding_until_it_is_removed(make_broker, route, switch):
    def is_forwarded():
        explained = near.api.must("GET", "interest", "explain", query="?channel=rates&to=far")
        return all(it["holds"] is not False for it in explained["conditions"])

    def run(*command):
        done = subject.cli(*command)
        assert done.returncode == 0, done.stderr
        return done.stdout

    rates = '[[channel]]\nname = "rates"\n'
    near, far = make_broker(rates, name="near"), make_broker(rates, name="far")
    subject = near if switch == "send" else far
    far.object("rates", "reader")
    near.link(far)
    eventually(is_forwarded)
    if route == "policy":
        subject.api.must("PUT", "policies", "off", body={"channel": "rates", f"can_{switch}": False})
    elif route == "file":
        subject.configure(f"{rates}can_{switch} = false\n")
        run("config", "reload")
    else:
        run("interest", "set", "rates", f"{switch}=off")
    assert f"can_{switch} = false" in run("config", "export")
    assert [it["switched_off"] for it in subject.api.must("GET", "interest")["items"]] == [[f"can_{switch}"]]
    eventually(is_forwarded, False)
    subject.restart()
    eventually(lambda: near.link_state("far"), "running")
    near.connect().sender("rates").send("off", durable=True)

    if route == "policy":
        subject.api.must("DELETE", "policies", "off")
    elif route == "file":
        subject.configure(rates)
        run("config", "reload")
    else:
        run("interest", "clear", "rates")
    eventually(is_forwarded)
    near.connect().sender("rates").send("not set", durable=True)
    assert far.connect().receiver("rates::reader").accept(1) == ["not set"]
    proves("INT-19")


def test_the_removal_of_a_retained_publication_stays_at_a_channel_that_does_not_send(make_broker):
    topic = '[[topic]]\nname = "news"\nsubscriptions = "network"\n'
    near, far = (make_broker(topic, name=name, broker='retain_topics = ["news/#"]') for name in "AB")
    near.channels("news/kept", can_send=False)
    near.link(far)
    for broker in (far, near):
        assert broker.cli("publish", "news/kept", broker.name).returncode == 0
        await_idle(near, far)
    near.api.must("DELETE", "topic-strings", "news/kept", "retained")
    await_idle(near, far)
    assert far.connect().receiver("topic://news/#").accept(1) == ["B"]
    proves("INT-19")


def test_the_explanation_names_remote_wildcard_subscribers_while_they_get_events(make_broker):
    near, far = make_broker(name="A"), make_broker(name="B")
    near.channels("t/off", can_send=False)
    near.channels("t/unset")
    near.link(far)
    receiver = far.connect().receiver("topic://t/#")
    await_idle(near, far)
    for name in ("t/off", "t/unset"):
        near.connect().sender(name).send(name)
        assert ("wildcard" in near.cli("interest", "explain", name, "--to", "B").stdout) == (name == "t/unset")
    assert receiver.accept(1) == ["t/unset"]
