"""Linked brokers that all tests of a file share. Each test uses queues and channels of its own."""

import contextlib
import signal

from harness.broker import Broker
from harness.line import Line
from harness.waiting import await_idle, eventually, freeze

# Brokers that a test has stopped for a moment must not count as dead.
PATIENT = {"dead": '"60s"', "backoff": '{ first = "50ms", max = "200ms" }'}


class Network:
    """`links` are pairs of one-letter names such as "AB": B calls A, and each of them names the link after the other. Those in
    `lines` can be silenced and cut."""

    def __init__(self, folder, links, broker="", config="", lines=(), **settings):
        self.links = links
        self.settings = {name: _toml(value) for name, value in settings.items()}
        names = sorted(set("".join(links)))
        self.brokers = {}
        for name in names:
            (folder / name).mkdir()
            self.brokers[name] = Broker(folder / name, name=name)
        self.lines = {link: Line(self[link[0]].amqp_port) for link in lines}
        for name, each in self.brokers.items():
            each.configure(f"{self._links_of(name)}\n{config}", broker=broker)

    def __getitem__(self, name):
        return self.brokers[name]

    def _links_of(self, name):
        """The links of a broker in its configuration file."""
        tables = []
        for first, second in self.links:
            if name not in (first, second):
                continue
            other = second if name == first else first
            line = self.lines.get(first + second)
            address = f"amqp://127.0.0.1:{line.port}" if line else self[first].url
            calls = f'address = "{address}"' if name == second else 'initiate = "never"'
            settings = {**PATIENT, **self.settings}
            lines = "".join(f"{key} = {value}\n" for key, value in settings.items())
            tables.append(f'[[link]]\nname = "{other}"\nto = "{other}"\n{calls}\n{lines}')
        return "\n".join(tables)

    def start(self):
        """Start all brokers, and wait until the network is idle."""
        for each in self.brokers.values():
            each.launch()
        for each in self.brokers.values():
            each.await_ready()
        self.await_idle()
        return self

    def await_idle(self):
        """Wait until the whole network is idle."""
        await_idle(*self.brokers.values())

    def end(self):
        """End all brokers."""
        for line in self.lines.values():
            line.close()
        for each in self.brokers.values():
            each.end()

    def drop_clients(self):
        """Cut every client's connection."""
        for each in self.brokers.values():
            each.drop_clients()

    def queue(self, name, at, **settings):
        """Define a queue at some brokers."""
        for broker in at:
            self[broker].queues(name, **settings)
        return name

    def routes(self, broker, queue, passed=""):
        """The open and full routes of a queue: the priority of each by link, the best one first."""
        items = self[broker].api.must("GET", "network", "routes", queue, query=f"?passed={passed}")["items"]
        return {route["link"]: route["priority"] for route in items if route["state"] != "closed"}

    def closed(self, broker, queue, link, passed=""):
        """Why a link carries nothing of a queue; None if it does."""
        items = self[broker].api.must("GET", "network", "routes", queue, query=f"?passed={passed}")["items"]
        return next(route["reason"] for route in items if route["link"] == link) or None

    def await_routes(self, broker, queue, **priorities):
        """Wait until a queue has exactly these routes."""
        eventually(lambda: self.routes(broker, queue), priorities)

    def stuck(self, broker):
        """Messages that can't reach their consumers: how many and why, by queue."""
        items = self[broker].api.must("GET", "network", "resting")["items"]
        return {item["queue"]: (item["messages"], item["reason"]) for item in items}

    def window(self, broker, queue, link):
        """How many messages of a queue a link takes now."""
        items = self[broker].api.must("GET", "network", "routes", queue)["items"]
        return next(route["window"] for route in items if route["link"] == link)

    def held(self, broker, queue):
        """The messages that a broker has in a queue."""
        answer = self[broker].api.call("GET", "queues", queue, "browse", query="?max=10000")
        if answer.status == 404:
            return []
        return [int(event["body"]) for event in answer.body["items"]]

    def show_link(self, link):
        """A link such as "BE" as B sees it."""
        return self[link[0]].api.must("GET", "links", link[1])

    def crossed(self, *links):
        """How many messages crossed each link so far, once the network is idle."""
        self.await_idle()
        return [self.show_link(link)["forwarded_total"] for link in links]

    @contextlib.contextmanager
    def altered(self, *links, **settings):
        """Give the sending ends of some links other settings for a moment."""
        before = {}
        for first, second in links:
            shown = self[first].api.must("GET", "links", second)
            before[first, second] = {name: shown[name] for name in settings}
            self[first].api.must("PATCH", "links", second, body=settings)
        self.await_idle()
        try:
            yield
        finally:
            for (first, second), old in before.items():
                self[first].api.must("PATCH", "links", second, body=old)
            self.await_idle()

    @contextlib.contextmanager
    def stopped(self, *links):
        """Stop some links for a moment, as operators do."""
        self.await_idle()
        for first, second in links:
            self[first].api.must("POST", "links", second, "stop")
        try:
            yield
        finally:
            for first, second in links:
                self[first].api.must("POST", "links", second, "start")
            self.await_idle()

    @contextlib.contextmanager
    def asleep(self, *names):
        """Let some brokers do nothing for a moment: their neighbours take messages, and can't pass them on."""
        self.await_idle()
        for name in names:
            freeze(self[name].process)
        try:
            yield
        finally:
            for name in names:
                self[name].process.send_signal(signal.SIGCONT)


def _toml(value):
    """A value as it is written in a configuration file."""
    if isinstance(value, bool):
        return str(value).lower()
    return str(value) if isinstance(value, (int, float)) else f'"{value}"'


def await_route(broker, queue):
    """Wait until a queue has exactly one route, which is open."""
    eventually(lambda: [route["state"] for route in broker.api.must("GET", "network", "routes", queue)["items"]], ["open"])
