"""Which publications of linked brokers reach a subscriber or a channel."""

from harness import eventually
from harness.links import bodies_up_to


def test_a_new_network_subscription_gets_no_publication_that_waited_at_another_broker(make_broker):
    entry, home = (make_broker(config='[[topic]]\nname = "net"\nsubscriptions = "network"\n', name=name) for name in "AB")
    entry.api.must("PUT", "links", "B", body={"address": [home.url]})

    def await_subscriptions(count):
        eventually(lambda: sum(it["name"].startswith("$subscription/") for it in entry.api.must("GET", "queues")["items"]), count)

    home.connect("first").receiver("net/x", capability="topic", name="s", durable=True)
    await_subscriptions(1)
    sender, watcher = entry.connect().sender("net/x", capability="topic"), home.connect().receiver("net/x", capability="topic")
    sender.send("first", durable=True)
    assert watcher.accept(1) == ["first"]
    entry.api.must("POST", "links", "B", "stop")
    sender.send("earlier", durable=True)
    second = home.connect("second").receiver("net/x", capability="topic", name="s", durable=True)
    entry.api.must("POST", "links", "B", "start")
    await_subscriptions(2)
    sender.send("later", durable=True)
    # The watcher's publications come on the flow that would bring the earlier one to the second subscription.
    assert watcher.accept(2) == ["earlier", "later"]
    assert (second.accept(1), second.drain()) == (["later"], [])


def test_a_defined_channel_gets_the_publications_of_a_linked_broker(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    b.channels("news")
    a.link(b)
    client = b.connect()
    client.receiver("topic://news")
    marker = client.receiver("topic://marker")
    eventually(lambda: any(entry["name"] == "marker" for entry in a.api.must("GET", "network", "demand")["items"]))
    for topic in ("news", "marker"):
        a.connect().sender(f"topic://{topic}").send(topic)
    assert marker.accept(1) == ["marker"]
    assert b.depth("news") == 1


def test_a_publication_waits_for_a_missing_one_while_its_entry_broker_is_down(make_broker):
    entry, relay, far = make_broker(name="entry"), make_broker(name="relay"), make_broker(name="far")
    entry.link(relay)
    relay.link(far)
    subscriber = far.connect("app").receiver("news/#", capability="topic", name="s", durable=True)
    eventually(lambda: any(it["name"] == "news/#" for it in entry.api.must("GET", "network", "demand")["items"]))
    relay.api.must("POST", "links", "far", "stop")
    publisher = entry.connect().sender("topic://news/x")
    publisher.send("earlier", durable=True, ttl=2)
    for waiting in (1, 0):
        eventually(lambda: relay.api.must("GET", "links", "far")["waiting"], waiting)
    publisher.send("later", durable=True)
    eventually(lambda: relay.api.must("GET", "links", "far")["waiting"], 1)
    entry.kill()
    relay.api.must("POST", "links", "far", "start")
    eventually(lambda: relay.api.must("GET", "links", "far")["waiting"] + relay.api.must("GET", "links", "far")["given"], 0)
    assert any(it["name"].startswith("$held/") for it in far.api.must("GET", "queues")["items"])
    assert subscriber.drain() == []


def test_channels_and_topics_inherit_can_send_false_from_the_defaults(make_broker):
    config = '[defaults.channel]\ncan_send = false\n[[interest.rules]]\nchannels = "news/marker"\ncan_send = true\n'
    a, b = make_broker(config=config, name="A"), make_broker(name="B")
    a.channels("news/off")
    a.link(b)
    subscriber = b.connect().receiver("news/#", capability="topic")
    eventually(lambda: any(entry["name"] == "news/#" for entry in a.api.must("GET", "network", "demand")["items"]))
    for topic in ("news/off", "news/undefined", "news/marker"):
        a.connect().sender(f"topic://{topic}").send(topic)
    assert subscriber.accept(1) == ["news/marker"]


def test_a_dead_event_follows_a_join_and_reaches_a_wildcard_subscriber_once(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.link(b)
    for broker in (a, b):
        broker.channels("dead/events")
    a.channels("front")
    a.channels("back", capacity=1, honour_capacity=False, dead_event_store="dead/events")
    a.object("back", "reader")
    a.join("front", "back")
    a.join("dead/events", "dead/events@B")
    subscriber = a.connect().receiver("dead/#", capability="topic")
    eventually(lambda: any(entry["name"] == "dead/#" for entry in b.api.must("GET", "network", "demand")["items"]))
    a.connect().sender("front").send_all(["evicted", "kept"], durable=True)
    eventually(lambda: b.depth("dead/events"), 1)
    b.connect().sender("topic://dead/marker").send("marker", durable=True)
    assert bodies_up_to(subscriber, "marker").count("evicted") == 1
