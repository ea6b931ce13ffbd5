"""Two secured clusters are the hubs of two leaves. JMS and MQTT durable subscribers get each publisher's publications in order,
while leaders and a leaf are killed, lines fail and routes change (HI-8)."""

import collections
import contextlib
import itertools
import pathlib
import random
import subprocess
import threading
from collections.abc import Callable, Iterator
from typing import NamedTuple

import pytest

from harness import Broker, await_idle, eventually, proves
from harness.applications import java_command
from harness.client import Client, Refused
from harness.line import Line
from harness.mqtt import Device
from harness.tls_cluster import start_tls_cluster
from harness.users import PASSWORD, user
from test_generated_maintenance import LOGIN, await_leader

USERS = f'{user("admin")}{user("site")}link = true\nbrokers = ["G", "H", "X", "Y"]\n'
TOPICS = ["prices/gold", "prices/oil", "stock/gold"]
# The filters overlap in the first topic, and each has one topic alone.
MQTT_FILTERS = ["prices/#", "+/gold"]
# From the broker that connects.
LINKS = ["HG", "XG", "XH", "YG", "YH"]
PUBLISHERS = "GHX"
# Publications of one publisher during a fault.
STEP = 60
PATIENCE_S = 120

# The members of a hub, or a leaf alone.
type Site = list[Broker]


class Publication(NamedTuple):
    publisher: str
    number: int

    @property
    def topic(self) -> str:
        return TOPICS[self.number % len(TOPICS)]

    @classmethod
    def parse(cls, body: str) -> Publication:
        return cls(body[0], int(body[1:]))


class Ledger:
    """The confirmed publications, and what each subscriber has received."""

    def __init__(self) -> None:
        self.confirmed: list[Publication] = []
        self.got: dict[str, list[Publication]] = collections.defaultdict(list)

    def await_publications(self, publishers: str = PUBLISHERS) -> None:
        start = len(self.confirmed)

        def behind() -> list[str]:
            counts = collections.Counter(it.publisher for it in self.confirmed[start:])
            return [name for name in publishers if counts[name] < STEP]

        eventually(behind, [], PATIENCE_S)

    def lost(self, subscriber: str) -> list[Publication]:
        owed = {it for it in self.confirmed if subscriber.startswith("mqtt") or it.topic.startswith("prices/")}
        return sorted(owed - set(self.got[subscriber]))

    def late(self, subscriber: str) -> list[Publication]:
        """The confirmed publications that first arrived after a newer one of their publisher, in the same subscription."""
        confirmed, late = set(self.confirmed), []
        newest: dict[tuple[str, str], int] = {}
        for it in dict.fromkeys(self.got[subscriber]):
            for part in {"prices", "gold"} & set(it.topic.split("/")) if it in confirmed else ():
                if it.number < newest.get((it.publisher, part), 0):
                    late.append(it)
                else:
                    newest[it.publisher, part] = it.number
        return late

    def duplicates(self, subscriber: str) -> list[Publication]:
        return [it for it, count in collections.Counter(self.got[subscriber]).items() if count > 1]


def publish(name: str, site: Site, ledger: Ledger, is_over: threading.Event) -> None:
    """Sends each number once, and takes the next member when its connection fails."""
    numbers = itertools.count()
    for member in itertools.cycle(site):
        with contextlib.suppress(OSError, Refused), Client(member.amqp_port, user=LOGIN[0], password=LOGIN[1]) as client:
            senders = {topic: client.sender(f"topic://{topic}") for topic in TOPICS}
            while not is_over.wait(0.03):
                publication = Publication(name, next(numbers))
                senders[publication.topic].send(f"{name}{publication.number}", durable=True)
                ledger.confirmed.append(publication)
        if is_over.wait(0.1):
            return


class Network(contextlib.ExitStack):
    """The sites, with a line from each link to each member of its hub."""

    def __init__(self, make_broker: Callable[..., Broker], directory: pathlib.Path, links: list[str]) -> None:
        super().__init__()
        self.ledger = Ledger()
        self.directory = directory
        (directory / "password").write_text(PASSWORD)
        self.sites: dict[str, Site] = {}
        for hub in "GH":
            config = f'{USERS}[cluster]\nfailure_timeout = "3s"\n'
            self.sites[hub] = start_tls_cluster(lambda hub=hub, config=config: make_broker(config, name=hub, start=False), LOGIN)
        for leaf in "XY":
            self.sites[leaf] = [make_broker(USERS, name=leaf, broker="leaf = true")]
            self.sites[leaf][0].api.login = LOGIN
        self.lines = {
            link: [self.enter_context(contextlib.closing(Line(it.amqp_port))) for it in self.sites[link[1]]] for link in LINKS
        }
        for link in links:
            self.define(link, cost=1)

    def leader(self, name: str) -> Broker:
        site = self.sites[name]
        return await_leader(site) if len(site) > 1 else site[0]

    def await_idle(self) -> None:
        await_idle(*map(self.leader, self.sites), within=PATIENCE_S)

    def define(self, link: str, cost: int) -> None:
        body = {
            "to": link[1],
            "address": [line.url for line in self.lines[link]],
            "auth": {"user": "site", "password_file": str(self.directory / "password")},
            "backoff": {"first": "100ms", "max": "1s"},
            "cost": cost,
        }
        self.leader(link[0]).api.must("PUT", "links", link[1], body=body)

    def subscribe_jms(self, names: str) -> None:
        command = [*java_command("DurableSubscribers.java", self.directory), "prices/#", *LOGIN]
        for name in names:
            command += [f"jms-{name}", f"failover:({','.join(it.url for it in self.sites[name])})?failover.maxReconnectDelay=500"]
        java = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.callback(java.kill)
        assert "subscribed\n" in java.stdout

        def read() -> None:
            for _, subscriber, body in (line.split() for line in java.stdout if line.startswith("got ")):
                self.ledger.got[subscriber].append(Publication.parse(body))

        threading.Thread(target=read, daemon=True).start()

    def subscribe_mqtt(self, name: str) -> None:
        device = Device(self.sites[name][0].mqtt_port, f"mqtt-{name}", version=4, clean=False, user=LOGIN[0], password=LOGIN[1])
        got = self.ledger.got[f"mqtt-{name}"]
        device.paho.on_message = lambda _client, _data, message: got.append(Publication.parse(message.payload.decode()))
        device.connect()
        assert device.subscribe(*MQTT_FILTERS, qos=1) == [1, 1]

    @contextlib.contextmanager
    def publishing(self) -> Iterator[None]:
        is_over = threading.Event()
        threads = [threading.Thread(target=publish, args=(name, self.sites[name], self.ledger, is_over)) for name in PUBLISHERS]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            is_over.set()
            for thread in threads:
                thread.join()

    def kill(self, name: str) -> None:
        victim = self.leader(name)
        victim.kill()
        self.ledger.await_publications(PUBLISHERS.replace(name, "") if len(self.sites[name]) == 1 else PUBLISHERS)
        victim.start()

    def fail(self, link: str) -> None:
        """The line loses everything for a while, and then stays down, so that later publications take another route."""
        for line in self.lines[link]:
            line.hold("there")
            line.hold("back")
        self.ledger.await_publications()
        for line in self.lines[link]:
            line.down()
        self.ledger.await_publications()
        for line in self.lines[link]:
            line.up()

    def fail_and_kill(self, link: str) -> None:
        """The hub's leader dies while publications wait for its line."""
        for line in self.lines[link]:
            line.hold("back")
        self.ledger.await_publications()
        self.kill(link[1])
        for line in self.lines[link]:
            line.cut()

    def faults(self, subscribers: list[str]) -> dict[str, object]:
        """The losses, late publications, duplicates and dead letters, once the network is idle."""
        ledger = self.ledger
        self.await_idle()
        # The result shows all faults together.
        with contextlib.suppress(AssertionError):
            eventually(lambda: any(map(ledger.lost, subscribers)), False, PATIENCE_S)
        found = {f"{kind.__name__} at {name}": kind(name) for kind in (ledger.lost, ledger.late) for name in subscribers}
        # A killed broker may redeliver what was not yet acknowledged, so only Y must have no duplicates.
        found |= {f"duplicates at {name}": ledger.duplicates(name) for name in ("jms-Y", "mqtt-Y")}
        found |= {f"dead letters at {name}": self.leader(name).depth("DLQ", "queues") for name in self.sites}
        return {kind: what for kind, what in found.items() if what}


@pytest.mark.parametrize("seed", [1, 2])
def test_durable_subscribers_get_each_publishers_order_through_kills_and_route_changes(make_broker, tmp_path, seed):
    choices = random.Random(seed)
    with Network(make_broker, tmp_path, LINKS) as network:
        ledger, subscribers = network.ledger, ["jms-H", "jms-Y", "mqtt-X", "mqtt-Y"]
        network.subscribe_jms("HY")
        network.subscribe_mqtt("X")
        network.subscribe_mqtt("Y")
        network.await_idle()
        faults = [(network.kill, name) for name in "GHX"] + [(network.fail, link) for link in LINKS]
        faults += [(network.fail_and_kill, link) for link in ("YG", "YH")]
        faults += [(lambda link: network.define(link, choices.choice([2, 5])), link) for link in choices.sample(LINKS, 3)]
        choices.shuffle(faults)
        with network.publishing():
            for fault, target in faults:
                ledger.await_publications()
                fault(target)
        assert not network.faults(subscribers), f"seed {seed}, {len(ledger.confirmed)} publications"
    proves("HI-8")


def test_a_leaf_keeps_its_order_at_a_new_hub_and_with_a_join_to_another_leaf(make_broker, tmp_path):
    with Network(make_broker, tmp_path, [link for link in LINKS if link != "XH"]) as network:
        for leaf in "XY":
            network.leader(leaf).api.must("PUT", "channels", "prices/oil", body={})
        network.leader("X").api.must("POST", "joins", body={"source": "prices/oil", "destination": "prices/oil@Y"})
        network.subscribe_jms("HY")
        network.subscribe_mqtt("Y")
        network.await_idle()
        for member, line in zip(network.sites["H"], network.lines["XH"], strict=True):
            line.width = 8_000
            if member is network.leader("H"):
                line.down()
        with network.publishing():
            network.ledger.await_publications()
            for line in network.lines["XG"]:
                line.down()
            for _ in range(4):
                network.ledger.await_publications()
            network.define("XH", cost=1)
            network.ledger.await_publications()
            network.kill("X")
            network.ledger.await_publications()
            # Messages are in doubt only if the line failed while some were in flight.
            resolved = network.leader("X").api.call("POST", "links", "G", "resolve", query="?delivered=false")
            assert resolved.status < 300 or resolved.code == "NOTHING_IN_DOUBT", resolved
            network.leader("X").api.must("DELETE", "links", "G")
            network.ledger.await_publications()
        assert not network.faults(["jms-H", "jms-Y", "mqtt-Y"])
    proves("HI-8")


def test_a_leafs_backlog_reaches_a_channel_that_has_left_the_topic_mode_at_any_site(make_broker, tmp_path):
    with Network(make_broker, tmp_path, LINKS) as network:

        def connect(member: Broker) -> Client:
            return network.enter_context(Client(member.amqp_port, "app", user=LOGIN[0], password=LOGIN[1]))

        def subscribe(name: str):
            followers = [it for it in network.sites[name] if it is not network.leader(name)]
            client = connect((followers or network.sites[name])[0])
            return client, client.receiver("rates", capability="topic", name="s", durable=True)

        for name in "GHY":
            network.leader(name).api.must("PUT", "channels", "rates", body={})
            subscribe(name)[0].close()
        network.await_idle()
        lines = network.lines["XG"] + network.lines["XH"]
        for line in lines:
            line.down()
        bodies = [f"{number:200}" for number in range(300)]
        connect(network.leader("X")).sender("topic://rates").send_all(bodies, durable=True)
        for name in "GHY":
            network.leader(name).api.must("PUT", "channels", "rates", body={"can_receive": True})
        await_idle(*map(network.leader, "GHY"), within=PATIENCE_S)
        for name in "GHX":
            network.leader(name).restart()
        for line in lines:
            line.width = 8_000
            line.up()
        eventually(lambda: [network.leader(name).depth("rates") for name in "GHY"], [len(bodies)] * 3, PATIENCE_S)
        network.await_idle()
        for name in "GHY":
            assert subscribe(name)[1].accept(len(bodies)) == bodies
            assert network.leader(name).depth("DLQ", "queues") == 0
    proves("INT-18")
