"""A line of three brokers is upgraded one by one while clients send and receive. `ci --long` runs this with release 0.7 in
`POSTROAD_BEFORE`.

Producers send each number once, and note whether it was confirmed. Consumers come back when their broker is there again. Nothing that was
confirmed may be missing, and a number may come twice only with a delivery count or after its consumer has lost its connection."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import eventually
from harness.broker import BEFORE, BINARY
from harness.client import Client, Refused

BATCH = 20
# Messages that each stream carries between two steps, and that its producer may be ahead.
STEP, AHEAD = 200, 1000
LOST = (OSError, Refused)


class Stream:
    """One producer at one end of the line, and one consumer at the other."""

    def __init__(self, here, there, address, source, fields=(), **options):
        self.here, self.there, self.address, self.source, self.fields, self.options = here, there, address, source, dict(fields), options
        self.confirmed, self.got, self.doubled, self.in_doubt = set(), set(), [], set()
        self.enough, self.over = threading.Event(), threading.Event()

    def subscribe(self, client):
        return client.receiver(self.source, **self.options)

    def produce(self):
        number = 0
        while not self.enough.wait(0.05):
            try:
                with Client(self.here.amqp_port) as client:
                    sender = client.sender(self.address, capability=self.options.get("capability"))
                    while not self.enough.wait(0.01):
                        if len(self.confirmed) < len(self.got) + AHEAD:
                            batch, number = range(number, number + BATCH), number + BATCH
                            sender.send_all(batch, durable=True, **self.fields)
                            self.confirmed.update(batch)
            except LOST:
                continue

    def consume(self):
        while not self.over.wait(0.05):
            unconfirmed = set()
            try:
                with Client(self.there.amqp_port, f"reader of {self.source}") as client:
                    receiver = self.subscribe(client)
                    while not self.over.wait(0.01):
                        for message in receiver.drain(100):
                            self.note(message)
                            unconfirmed.add(message.body)
                            message.accept()
                        client.round_trip()
            except LOST:
                self.in_doubt |= unconfirmed

    def note(self, message):
        if message.body in self.got and not (message.body in self.in_doubt and message.wire.delivery_count):
            self.doubled.append(message.body)
        self.got.add(message.body)


def streams_between(here, there):
    name = there.name
    here.channels("events", type="persistent")
    here.queues(f"work-{name}", f"grouped-{name}")
    there.queues("addressed", "joined", f"work-{name}", f"grouped-{name}")
    news = Stream(here, there, f"news/{name}", f"news/{name}", capability="topic", name="news", durable=True)
    news.subscribe(there.connect(f"reader of news/{name}")).detach()
    there.drop_clients()
    eventually(lambda: any(entry["name"] == f"news/{name}" for entry in here.api.must("GET", "network", "demand")["items"]))
    here.join("events", f"joined@{name}")
    return [
        news,
        Stream(here, there, f"addressed@{name}", "addressed"),
        Stream(here, there, "events", "joined"),
        Stream(here, there, f"work-{name}", f"work-{name}"),
        Stream(here, there, f"grouped-{name}", f"grouped-{name}", {"group_id": "g"}),
    ]


def await_progress(streams):
    goals = [len(stream.got) + STEP for stream in streams]
    eventually(lambda: [stream.address for stream, goal in zip(streams, goals, strict=True) if len(stream.got) < goal], [], within=120)


def missing(streams):
    return {stream.address: sorted(numbers)[:5] for stream in streams if (numbers := stream.confirmed - stream.got)}


@pytest.mark.parametrize("order", ["ABC", "BCA"])
def test_a_line_of_brokers_is_upgraded_under_load_and_loses_nothing(order, make_broker):
    brokers = {name: make_broker(name=name, start=False) for name in "ABC"}
    for broker in brokers.values():
        broker.program = BEFORE
        broker.start()
    a, b, c = brokers.values()
    for here, there in [(a, c), (c, a)]:
        patterns = [("queue", "work-{}"), ("queue", "grouped-{}"), ("topic", "news/{}")]
        here.link(b, include=[{"kind": kind, "match": match.format(end.name)} for kind, match in patterns for end in (here, there)])
    streams = streams_between(a, c) + streams_between(c, a)
    with ThreadPoolExecutor(2 * len(streams)) as pool:
        producers = [pool.submit(stream.produce) for stream in streams]
        consumers = [pool.submit(stream.consume) for stream in streams]
        try:
            await_progress(streams)
            for upgraded in map(brokers.get, order):
                assert upgraded.stop() == 0
                upgraded.program = BINARY
                upgraded.start()
                await_progress(streams)
            for stream in streams:
                stream.enough.set()
            for producer in producers:
                producer.result()
            eventually(lambda: missing(streams), {}, within=120)
        finally:
            for stream in streams:
                stream.enough.set()
                stream.over.set()
        for consumer in consumers:
            consumer.result()
    assert {stream.address: stream.doubled for stream in streams if stream.doubled} == {}
    assert [broker.depth("DLQ", "queues") for broker in brokers.values()] == [0, 0, 0]


def test_a_subscription_of_the_network_gets_the_publications_of_an_old_neighbour(make_broker):
    old = make_broker(name="OLD", start=False)
    old.program = BEFORE
    old.start()
    a, b = (make_broker(name=name, config='[[topic]]\nname = "news"\nsubscriptions = "network"\n') for name in "AB")
    for here, there in ((a, old), (b, old), (a, b)):
        here.link(there)

    def subscriber(broker):
        return broker.connect("reader").receiver("news", capability="topic", name="s", durable=True)

    subscriber(a).detach()
    eventually(lambda: any(entry["name"] == "news" for entry in old.api.must("GET", "network", "demand")["items"]))
    eventually(lambda: any(item["name"].startswith("$subscription/") for item in b.api.must("GET", "queues")["items"]))
    moved = subscriber(b)
    for bodies in (range(3), ["marker"]):
        for broker in (old, a, b):
            broker.connect().sender("news", capability="topic").send_all([f"{broker.name} {body}" for body in bodies], durable=True)
        assert sorted(moved.accept(3 * len(bodies))) == [f"{name} {body}" for name in ("A", "B", "OLD") for body in bodies]
