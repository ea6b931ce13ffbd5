"""Publications between linked brokers (topics-and-streams, tables A and G)."""


from harness import await_idle, eventually, proves
from test_topics import CONTROL, DEFAULT, command, parsed


def linked(make_broker, *names):
    """Brokers in a row, each linked with the next."""
    brokers = [make_broker(name=name) for name in names]
    for one, next in zip(brokers, brokers[1:]):
        one.link(next)
    return brokers


def wanted(broker, topic, by):
    """Whether a broker knows that another one has subscribers of a topic."""
    entries = broker.api.must("GET", "network", "demand")["items"]
    return any(entry["name"] == topic and entry["broker"] == by for entry in entries)


def known(broker, topic, by):
    eventually(lambda: wanted(broker, topic, by), True)


def test_linked_brokers_exchange_publications_without_set_up(make_broker):
    a, b = linked(make_broker, "A", "B")
    subscribers = []
    for broker in (a, b):
        broker.queues("R")
        client = broker.connect()
        client.sender(CONTROL).send(command("RegSub", Topic="Soccer/Results", QName="R"))
        subscribers.append((client.receiver("Soccer/Results", credit=10, capability="topic"),
                            client.receiver("R", credit=10)))
    known(a, "Soccer/Results", "B")
    known(b, "Soccer/Results", "A")
    for broker, result in ((a, b"1"), (b, b"2")):
        broker.connect().sender(DEFAULT).send(command("Publish", result, Topic="Soccer/Results"))
        for direct, queued in subscribers:
            assert bytes(direct.receive().body) == result
            assert parsed(queued.receive()) == ("Soccer/Results", result)
            direct.nothing(0.1)
            queued.nothing(0.1)
    proves("topics:A15", "HI-1")


def test_a_stream_has_another_topic_string_at_each_broker(make_broker):
    a, b, c = linked(make_broker, "A", "B", "C")
    a.api.must("PUT", "streams", "Sport", body={"topic_string": "xyz"})
    b.api.must("PUT", "streams", "Sport", body={"topic_string": "games/sport"})
    b.queues("R")
    there = b.connect()
    there.sender("queue:///Sport").send(command("RegSub", Topic="Soccer/Results", QName="R"))
    queued = there.receiver("R", credit=10)
    # C has no stream Sport: there its name is its topic string.
    without = c.connect().receiver("Sport/#", credit=10, capability="topic")
    here = a.connect()
    direct = here.receiver("topic-object://Sport/#", credit=10)
    known(a, "$stream/Sport/Soccer/Results", "B")
    known(a, "Sport/#", "C")
    known(b, "Sport/#", "C")
    known(b, "$stream/Sport/#", "A")
    here.sender("topic-object://Sport/Soccer/Results").send("1")
    assert direct.receive().annotations["x-opt-postroad-topic"] == "xyz/Soccer/Results"
    assert parsed(queued.receive()) == ("Soccer/Results", b"1")
    assert without.receive().annotations["x-opt-postroad-topic"] == "Sport/Soccer/Results"
    there.sender("queue:///Sport").send(command("Publish", b"2", Topic="Soccer/Results"))
    got = direct.receive()
    assert (bytes(got.body), got.annotations["x-opt-postroad-topic"]) == (b"2", "xyz/Soccer/Results")
    assert [stream["name"] for stream in c.api.must("GET", "streams")["items"]] == [DEFAULT]
    assert bytes(without.receive().body) == b"2" and parsed(queued.receive())[1] == b"2"
    for receiver in (direct, queued, without):
        receiver.nothing(0.1)
    proves("topics:A5", "topics:A6", "topics:A7", "topics:A8", "topics:A16", "STR-10", "HI-7", "HI-12")


def test_one_copy_goes_the_shortest_way_and_scope_keeps_publications_at_home(make_broker):
    b, a, c = linked(make_broker, "B", "A", "C")
    receiver = c.connect().receiver("news/#", credit=10, capability="topic")
    known(b, "news/#", "C")
    sender = b.connect().sender("news/eu", capability="topic")
    sender.send(1)
    assert receiver.receive().body == 1
    b.link(c)
    sender.send(2)
    assert receiver.receive().body == 2
    receiver.nothing()
    b.api.must("PUT", "topics", "News", body={"topic_string": "news", "scope": "broker"})
    sender.send(3)
    receiver.nothing()
    b.api.must("DELETE", "topics", "News")
    c.api.must("PUT", "topics", "News", body={"topic_string": "news", "scope": "broker"})
    fresh = c.connect().receiver("news/+", credit=10, capability="topic")
    assert not wanted(b, "news/+", "C")
    fresh.close()
    proves("topics:G1", "topics:G2", "topics:G3", "HI-6", "HI-8")


def test_a_durable_subscriber_gets_each_publication_once_though_a_broker_on_the_way_restarts(make_broker):
    b, a, c = linked(make_broker, "B", "A", "C")
    receiver = c.connect("durable").receiver("t/#", credit=20_000, capability="topic", durable=True)
    await_idle(a, b, c)
    sender = b.connect().sender("t/x", capability="topic")
    sender.send_all(range(4_000), durable=True)
    a.kill()
    sender.send_all(range(4_000, 7_000), durable=True)
    a.start()
    sender.send_all(range(7_000, 10_000), durable=True)
    for first in range(0, 10_000, 2_000):
        assert receiver.accept(2_000, timeout=60) == list(range(first, first + 2_000))
    receiver.nothing()
    proves("topics:G6", "HI-9")


def test_streams_that_mix_between_brokers_are_found(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.api.must("PUT", "streams", "Sport", body={"topic_string": "xyz"})
    b.api.must("PUT", "streams", "News", body={"topic_string": "xyz"})
    a.link(b)
    eventually(lambda: "streams of two brokers overlap" in a.log.read_text() + b.log.read_text(), True)
    found = a.cli("stream", "check", "--network")
    assert found.returncode == 1
    assert "'Sport' on A" in found.stdout and "'News' on B" in found.stdout and "xyz" in found.stdout
    assert "News is missing at A" in found.stdout
    b.api.must("DELETE", "streams", "News")
    assert a.cli("stream", "check", "--network").returncode == 0
    proves("topics:A19", "STR-15")


def test_each_subscriber_in_a_mesh_gets_one_copy_though_a_link_is_cut(make_network):
    mesh = make_network(("AB", "BC", "CD", "DE", "BE", "EF", "AF"), lines=("DE",))
    subscribers = [mesh[name].connect(f"s{number}").receiver("t/#", credit=1_000, capability="topic", durable=True)
                   for number, name in enumerate("EEDA")]
    for name in "ABCDEF":
        for other in set("ADE") - {name}:
            known(mesh[name], "t/#", other)
    sender = mesh["B"].connect().sender("t/x", capability="topic")
    sender.send_all(range(100), durable=True)
    for subscriber in subscribers:
        assert subscriber.accept(100) == list(range(100))
    assert mesh.crossed("BA", "BE") == [100, 100]
    assert max(mesh.crossed("BC", "CD", "ED")) <= 100
    for first in range(100, 400, 100):
        sender.send_all(range(first, first + 100), durable=True)
        mesh.lines["DE"].cut()
    for subscriber in subscribers:
        assert sorted(subscriber.accept(300, timeout=60)) == list(range(100, 400))
        subscriber.nothing(0.1)
    proves("network:5.22")


def subscriber(broker, topic="news/#", **options):
    return broker.connect("reader").receiver(topic, credit=1_000, capability="topic", name="S", **options)


def publish(broker, *bodies, topic="news/a", durable=True):
    broker.connect().sender(topic, capability="topic").send_all(bodies, durable=durable)


def test_a_publication_comes_once_by_all_ways(make_broker):
    a, b, c = linked(make_broker, "A", "B", "C")
    a.link(c)
    subscribers = [subscriber(broker, durable=True) for broker in (a, b, c)]
    for one, other in ((a, "B"), (a, "C"), (b, "C"), (c, "B")):
        known(one, "news/#", other)
    publish(a, 1, durable=False)
    publish(a, 2)
    assert [each.accept(2) for each in subscribers] == [[1, 2]] * 3
    a.api.must("POST", "links", "C", "stop")
    publish(a, 3)
    assert [each.accept(1, timeout=30) for each in subscribers] == [[3]] * 3
    a.api.must("POST", "links", "C", "start")
    eventually(lambda: a.link_state("C"), "running")
    publish(a, 4)
    for each in subscribers:
        assert each.accept(1) == [4]
        each.nothing()
    proves("HI-8")


def test_publications_wait_for_a_distant_broker_through_restarts_of_all_others(make_broker):
    a, b, c = linked(make_broker, "A", "B", "C")
    subscriber(c, durable=True).detach()
    await_idle(a, b, c)
    c.kill()
    for number, (broker, how) in enumerate([(a, "stop"), (b, "stop"), (a, "kill"), (b, "kill")]):
        broker.restart(how)
        publish(a, 2 * number)
        eventually(lambda: a.link_state("B"), "running")
        publish(a, 2 * number + 1)
    back = subscriber(c.start(), durable=True)
    assert back.accept(8, timeout=30) == list(range(8))
    # The subscription ends while A does not listen.
    a.kill()
    back.close()
    a.start()
    eventually(lambda: a.api.must("GET", "topic-strings", "news/a", "subscriptions")["items"], [], within=60)
    proves("HI-9")


def test_a_stream_passes_a_broker_that_does_not_have_it(make_broker):
    a, _, c = linked(make_broker, "A", "B", "C")
    a.api.must("PUT", "streams", "Sport", body={"topic_string": "xyz"})
    c.api.must("PUT", "streams", "Sport", body={"topic_string": "games/sport"})
    there = subscriber(c, "games/sport/#")
    known(a, "$stream/Sport/#", "C")
    publish(a, 1, topic="xyz/Soccer")
    assert there.receive().annotations["x-opt-postroad-topic"] == "games/sport/Soccer"


def test_a_wildcard_does_not_change_what_a_defined_channel_gets(make_broker):
    a, b = linked(make_broker, "A", "B")
    a.channels("o", "copy")
    b.channels("o")
    a.join("o", "o@B", filter="region = 'EU'")
    a.join("o", "copy")
    everything = subscriber(b, "#")
    known(a, "#", "B")
    for region in ("US", "EU"):
        a.connect().sender("o").send(region, properties={"region": region}, durable=True)
    got = sorted((message.annotations["x-opt-postroad-topic"], message.body) for message in everything.take(4))
    assert got == [("copy", "EU"), ("copy", "US"), ("o", "EU"), ("o", "US")]
    eventually(lambda: [message.body for message in b.contents("o")], ["EU"])
    everything.nothing()


def test_subscriptions_of_two_brokers_do_not_feed_each_other_for_ever(make_broker):
    a, b = linked(make_broker, "A", "B")
    for broker, other in ((a, "B"), (b, "A")):
        broker.api.must("PUT", "topics", "t", body={"scope": "broker"})
        broker.channels("t")
        broker.api.must("PUT", "subscriptions", "s", body={"topic": "t", "to": f"t@{other}"})
    publish(a, 1, topic="t")
    assert a.connect().receiver("DLQ").receive(30).annotations["x-opt-postroad-dl-reason"] == "ROUTE_LOOP"
