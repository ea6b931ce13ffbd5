"""`explain --trace` against real delivery, in random networks: the same receivers, over the same links."""

import random
from urllib.parse import urlencode

import pytest

from harness import proves
from harness.network import Network

BROKERS = "ABCDE"
MESSAGES = 6


class Case:
    """Random destinations and receivers under names of their own, and an address to send to."""

    def __init__(self, network, clients, chance, number):
        self.network, self.clients, self.chance, self.prefix = network, clients, chance, f"c{number}"
        self.receivers, self.steps = [], []
        self.entry = chance.choice(BROKERS)
        self.kind = [self.queue, self.addressed, self.topic, self.joins][number % 4]
        self.address = self.kind()

    def some(self, least, most):
        return self.chance.sample(BROKERS, self.chance.randint(least, most))

    def consume(self, broker, place, name, address, **options):
        self.steps.append(f"{broker} consumes {address} {options}")
        receiver = self.clients[broker].receiver(address, **options)
        receiver.credit(100)
        self.receivers.append(((broker, place, name), receiver))

    def shared_queue(self, name, at):
        """A queue at some brokers, with consumers anywhere."""
        consumers, exclusive = self.some(0, 3), self.chance.random() < 0.2
        self.steps.append(f"queue {name} at {at}, exclusive: {exclusive}")
        self.network.queue(name, sorted({*at, *consumers}), exclusive=exclusive)
        for broker in consumers:
            selects = not exclusive and self.chance.random() < 0.3
            self.consume(broker, "queue", name, f"queue://{name}", selector="odd = TRUE" if selects else None)
            self.network.await_idle()

    def queue(self):
        self.shared_queue(self.prefix, self.entry)
        return self.prefix

    def addressed(self):
        broker = self.chance.choice(BROKERS)
        self.shared_queue(self.prefix, broker)
        return f"{self.prefix}@{broker}"

    def topic(self):
        topic = f"{self.prefix}/eu"
        for broker in self.some(1, 3):
            self.consume(broker, "topic", topic, f"topic://{self.prefix}/{self.chance.choice(['eu', '#', 'us'])}")
        if self.chance.random() < 0.5:
            broker, queue = self.chance.choice(BROKERS), f"{self.prefix}.copies"
            self.shared_queue(queue, broker)
            self.steps.append(f"{broker} subscribes {queue}")
            self.network[broker].api.must("PUT", "subscriptions", self.prefix, body={"topic": f"{self.prefix}/#", "to": queue})
        return f"topic://{topic}"

    def joins(self):
        """Channels with joins between them, also in circles, and to a queue that has the name of a channel."""
        channels = [(broker, f"{self.prefix}.{n}") for n, broker in enumerate([self.entry, *self.chance.choices(BROKERS, k=3)])]
        for broker, name in channels:
            self.network[broker].channels(name)
            if self.chance.random() < 0.7:
                self.consume(broker, "topic", name, f"channel://{name}")
        home, twin = channels[-1]
        self.network[home].api.must("PUT", "queues", twin, query="?force=true", body={})
        self.consume(home, "queue", twin, f"queue://{twin}")
        work, at = f"{self.prefix}.work", self.chance.choice(BROKERS)
        self.shared_queue(work, at)
        targets = [(broker, f"channel://{name}") for broker, name in channels] + [(home, f"queue://{twin}"), (at, f"queue://{work}")]
        for broker, source in channels:
            for there, target in self.chance.sample([it for it in targets if it != (broker, f"channel://{source}")], 2):
                # An address at another broker can't say that it means a channel.
                destination = target if there == broker else f"{target.removeprefix('channel://')}@{there}"
                hops = self.chance.choice([0, 1, 10])
                name = self.network[broker].join(source, destination, f"{source}-{len(self.steps)}", max_hops=hops)
                paused = self.chance.random() < 0.15
                if paused:
                    self.network[broker].api.must("POST", "joins", name, "pause")
                self.steps.append(f"{broker} joins {source} to {destination}, hops: {hops}, paused: {paused}")
        return f"channel://{channels[0][1]}"

    def explain(self):
        return self.network[self.entry].api.must("GET", "explain", query="?" + urlencode({"address": self.address, "trace": "true"}))

    def deliver(self):
        """The places whose consumers get messages, and the links that carry any."""
        links = [end for link in self.network.links for end in (link, link[::-1])]
        before = self.network.crossed(*links)
        sender = self.clients[self.entry].sender(self.address)
        for number in range(MESSAGES):
            sender.send(str(number), durable=True, properties={"odd": number % 2 == 1})
        after = None
        # A join's work may end between two looks at the links.
        while after != (after := self.network.crossed(*links)):
            for broker in BROKERS:
                self.network[broker].settled()
        reached = set()
        for place, receiver in self.receivers:
            for message in receiver.drain():
                message.accept()
                reached.add(place)
        return reached, {link for link, old, new in zip(links, before, after, strict=True) if new > old}


def random_links(chance):
    """A tree over all brokers, and up to two further links."""
    order = chance.sample(BROKERS, len(BROKERS))
    links = {"".join(sorted([broker, chance.choice(order[max(0, at - 2) : at])])) for at, broker in enumerate(order) if at}
    return sorted(links | {"".join(sorted(chance.sample(BROKERS, 2))) for _ in range(chance.randint(0, 2))})


def compare(case):
    case.network.await_idle()
    answer = case.explain()
    stations = [answer, *answer["next"]]
    ends = [end for end in answer.get("destinations", []) if end["receivers"]]
    explained = {(end["broker"], "queue" if end["place"] == "queue" else "topic", end["name"]) for end in ends}
    ways = [station.get("way", []) for station in stations]
    route = {first + second for way in ways for first, second in zip(way, way[1:], strict=False)}
    reached, carried = case.deliver()
    story = "\n".join([f"{case.address} at {case.entry}, links {case.network.links}", *case.steps, *(it["text"] for it in stations)])
    # Consumers of one queue that are equally near share its messages, and so do equal routes: each is explained, and may get none.
    assert reached <= explained, story
    for place in explained - reached:
        assert place[1] == "queue" and any(other[1:] == place[1:] for other in reached), story
    has_choice = any(sum(it["gets"] for it in station.get("receivers", [])) > 1 for station in stations if is_queue(station))
    if not has_choice:
        assert reached == explained and route <= carried, story
    # A publication or event that arrives twice is explained once.
    if case.kind in (case.queue, case.addressed):
        assert carried <= route, story


def is_queue(station):
    return station.get("result", {}).get("place") in ("queue", "created-by-use")


@pytest.mark.parametrize(("seed", "cases"), [(1, 8), *(pytest.param(seed, 16, marks=pytest.mark.long) for seed in range(2, 7))])
def test_explain_names_the_receivers_and_the_route_of_real_delivery(tmp_path, seed, cases):
    chance = random.Random(seed)
    network = Network(tmp_path, random_links(chance))
    try:
        network.start()
        for link in network.links:
            for here, there in (link, link[::-1]):
                network[here].api.must("PATCH", "links", there, body={"cost": chance.choice([1, 1, 3])})
        network.await_idle()
        clients = {broker: network[broker].connect() for broker in BROKERS}
        for number in range(cases):
            compare(Case(network, clients, chance, number))
    finally:
        network.end()
    proves("EXP-1", "EXP-3")
