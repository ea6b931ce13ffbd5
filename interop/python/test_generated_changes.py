"""No change of configuration discards messages unasked.

Each round fills every kind of definition that can hold messages, edits the definitions by one route, and restores them. Every
confirmed message then arrives once and in order, or was discarded on request and counted in advance.
"""

import json
import random
import subprocess

import pytest

from harness import Cluster, eventually, proves
from harness.cluster import FAILOVER_S
from harness.launcher import BINARY
from harness.mqtt import Device
from harness.users import PASSWORD, user

FILE_ROUTES = ["reload", "reload discard", "sync", "sync discard", "restart"]
COMMAND_ROUTES = ["rest", "command", "mqsc"]
BASE = user("admin") + '[[authority]]\nwho = "group:apps"\nallow = ["receive"]\n'
SELECTORS = {"widen": "n >= 0", "narrow": "n > 100"}
BACKOFF = {"first": "50ms", "max": "200ms"}


def toml(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {toml(it)}" for key, it in value.items()) + "}"
    return "[" + ", ".join(map(toml, value)) + "]" if isinstance(value, list) else json.dumps(value)


def table(noun, name, **settings):
    return f"[[{noun}]]\n" + "".join(f"{key} = {toml(value)}\n" for key, value in {"name": name, **settings}.items())


class Holder:
    """One definition with a backlog. All of its names contain `id`."""

    edits = ("remove", "rename", "widen", "narrow")
    mqsc = None

    def __init__(self, site, number, edit):
        self.site, self.id, self.edit = site, f"h{number:03}", edit
        self.sent = [f"{self.id}-{n}" for n in range(site.random.randint(3, 9))]
        self.discarded = 0
        self.path = [f"{self.noun}s", self.id]
        self.words = [self.id]

    def surroundings(self):
        return ""

    def definition(self, name, edit):
        return table(self.noun, name, **self.settings(edit))

    def text(self, edit=None):
        name = f"{self.id}-new" if edit == "rename" else self.id
        return self.surroundings() + ("" if edit == "remove" else self.definition(name, edit))

    def fill(self):
        self.site.client.sender(self.address.format(self.id)).send_all(self.sent, durable=True, properties={"n": 1})

    def release(self):
        """Lets the backlog flow."""

    def receiver(self):
        return self.site.client.receiver(f"queue://{self.id}")

    def receive(self, count):
        receiver = self.receiver()
        bodies = receiver.accept(count) + [message.body for message in receiver.drain()]
        receiver.close()
        return bodies


class Queue(Holder):
    noun, address, mqsc = "queue", "queue://{}", "DELETE QLOCAL('{}')"

    def settings(self, edit):
        return {"honour_capacity": False, "capacity": {"widen": 99, "narrow": 1}.get(edit, 20)}


class Channel(Queue):
    noun, address, mqsc = "channel", "channel://{}", None

    def receiver(self):
        self.site.broker.object(self.id, "reader", start_event_id=0)
        return self.site.client.receiver(f"{self.id}::reader")


class NamedObject(Holder):
    noun, address = "named-object", "channel://{}-in"

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.path = ["channels", f"{self.id}-in", "named-objects", self.id]
        self.words = [f"{self.id}-in", self.id]

    def surroundings(self):
        return table("channel", f"{self.id}-in", retention="interest")

    def settings(self, edit):
        return {"selector": SELECTORS.get(edit, "n > 0")}

    def definition(self, name, edit):
        return table("channel.named_object", name, **self.settings(edit))

    def receiver(self):
        return self.site.client.receiver(f"{self.id}-in::{self.id}")


class Join(Holder):
    """Its destination is full."""

    noun, address = "join", "channel://{}-in"

    def surroundings(self):
        return table("channel", f"{self.id}-in", retention="interest") + table("queue", self.id, capacity=1)

    def settings(self, edit):
        return {"source": f"{self.id}-in", "destination": self.id, "filter": SELECTORS.get(edit, "n > 0")}

    def receive(self, count):
        receiver = self.receiver()
        bodies = [receiver.accept(1)[0] for _ in range(count)] + [message.body for message in receiver.drain()]
        receiver.close()
        return bodies


class RemoteJoin(Join):
    """Its link is stopped."""

    def settings(self, edit):
        return {**super().settings(edit), "destination": f"{self.id}-out@far"}

    def release(self):
        self.site.far.queues(f"{self.id}-out")

    def receiver(self):
        return self.site.far_client.receiver(f"{self.id}-out")


class Link(RemoteJoin):
    noun, address, edits = "link", "{}-out@far", ("remove",)

    def settings(self, edit):
        return {"to": "far", "address": [self.site.far.url], "enabled": False, "backoff": BACKOFF}

    def release(self):
        super().release()
        self.site.broker.api.must("POST", *self.path, "start")


class TopicBridge(RemoteJoin):
    noun, address = "bridge", "topic://{}/eu/1"

    def rule(self, edit):
        return {"from": f"topic://{self.id}/" + {"widen": "#", "narrow": "eu/2/#"}.get(edit, "eu/#")}

    def settings(self, edit):
        send = [{**self.rule(edit), "to": f"{self.id}-out"}]
        return {"address": [self.site.far.url], "enabled": False, "backoff": BACKOFF, "send": send}

    def release(self):
        super().release()
        self.site.broker.api.must("POST", *self.path, "start")


class ChannelBridge(TopicBridge):
    address = "channel://{}-in"

    def rule(self, edit):
        return {"from": f"{self.id}-in", "selector": SELECTORS.get(edit, "n > 0")}


class Subscription(Holder):
    noun, address, mqsc = "subscription", "topic://{}/eu/1", "DELETE SUB('{}')"

    def surroundings(self):
        return table("queue", self.id)

    def settings(self, edit):
        return {"topic": f"{self.id}/" + {"widen": "#", "narrow": "eu/2"}.get(edit, "eu/#"), "to": self.id}


class Subscriber(Holder):
    noun, address, edits = "user", "topic://{}/eu", ("remove", "rename")

    def definition(self, name, edit):
        return user(name, "apps")

    def fill(self):
        receiver = self.receiver()
        receiver.detach()
        receiver.client.close()
        super().fill()

    def receiver(self):
        client = self.site.broker.connect(self.id, user=self.id, password=PASSWORD)
        return client.receiver(f"{self.id}/#", capability="topic", name="s", durable=True)


class Session(Subscriber):
    def device(self):
        device = Device(self.site.broker.mqtt_port, self.id, clean=False, expiry=3600, user=self.id, password=PASSWORD)
        device.connect()
        return device

    def fill(self):
        device = self.device()
        device.subscribe(f"{self.id}/#")
        device.leave()
        Holder.fill(self)

    def receive(self, count):
        device = self.device()
        bodies = device.take(count)
        device.leave()
        return bodies


# The link comes last, because it releases the joins' backlogs too.
KINDS = [Queue, Channel, NamedObject, Join, RemoteJoin, TopicBridge, ChannelBridge, Subscription, Subscriber, Session, Link]


def summary(outcome):
    parts = {
        part: sorted((it["noun"], it["name"]) for it in outcome[part]) for part in ("created", "changed", "deleted", "kept", "refused")
    }
    return {
        **parts,
        "discards": sorted(
            (it["name"], it["messages"])
            for it in outcome.get("discards", [])
            if not it["needs_confirmation"] or (it["kind"], it["name"]) not in parts["refused"]
        ),
    }


class Site:
    """A broker or a cluster. Requests go through a follower."""

    def __init__(self, make_broker, is_cluster, seed):
        def member(words):
            broker = make_broker(BASE, words)
            broker.api.login = ("admin", PASSWORD)
            return broker

        self.random = random.Random(seed)
        self.far = make_broker(name="far")
        self.cluster = Cluster(member) if is_cluster else None
        self.members = self.cluster.members if is_cluster else [member([])]
        self.numbers = iter(range(1000))

    def connect(self):
        self.broker = self.cluster.followers()[0] if self.cluster else self.members[0]
        self.client = self.broker.connect(user="admin", password=PASSWORD)
        self.far_client = self.far.connect()

    def write(self, texts):
        text = BASE + "".join(texts)
        for member in self.members:
            member.configure(text)

    def reload(self, route):
        """Reloads the file, and returns the result, which its dry run has announced."""
        api = self.broker.api
        query = "?" + "&".join(f"{flag}={str(flag in route).lower()}" for flag in ("sync", "discard"))
        before = api.must("GET", "config", "export")
        plan = summary(api.must("POST", "config", "reload", query=f"{query}&dry_run=true"))
        assert summary(api.must("POST", "config", "reload", query=query)) == plan
        assert "discard" in route or plan["discards"] == []
        if "sync" in route and plan["refused"]:
            assert api.must("GET", "config", "export") == before
        return plan

    def restart(self):
        for member in self.members:
            member.restart("stop" if self.cluster else self.random.choice(["stop", "kill"]))
            if self.cluster:
                self.cluster.await_whole()

    def alarms(self):
        overview = self.members[0].api.call("GET", "overview")
        return {it["code"] for it in overview.body["alarms"]} if overview.status == 200 else set()

    def command(self, route, holder):
        """Removes or alters one definition, without a flag that confirms a loss."""
        api = self.broker.api
        if holder.noun == "user" or holder.edit == "rename" or (route == "mqsc" and not holder.mqsc):
            return
        if holder.edit != "remove":
            assert api.call("PATCH", *holder.path, body=holder.settings(holder.edit)).code in (None, "WOULD_DISCARD")
            return
        if route == "rest":
            api.call("DELETE", *holder.path)
        elif route == "command":
            self.broker.cli(holder.noun, "delete", *holder.words)
        else:
            subprocess.run(
                [BINARY, "mqsc", "--url", self.broker.url], input=holder.mqsc.format(holder.id), text=True, timeout=60, check=False
            )
        assert api.call("GET", *holder.path).status == (404 if holder.noun in ("subscription", "link") else 200)

    def play(self, route):
        edits = [
            (kind, edit)
            for kind in KINDS
            for edit in kind.edits
            if not self.cluster or edit == "remove" or kind is Queue or self.random.random() < 0.3
        ]
        holders = [kind(self, next(self.numbers), edit) for kind, edit in edits]
        self.connect()
        self.write(it.text() for it in holders)
        assert self.reload("sync discard")["refused"] == []
        for holder in self.random.sample(holders, len(holders)):
            holder.fill()
        self.broker.settled()

        if route in COMMAND_ROUTES:
            for holder in holders:
                self.command(route, holder)
        else:
            self.write(it.text(it.edit) for it in holders)
        if route == "restart":
            self.restart()
            eventually(lambda: {"BACKLOG_KEPT", "DEFINITION_REFUSED"} - self.alarms(), set(), FAILOVER_S)
        elif route in FILE_ROUTES:
            for name, count in self.reload(route)["discards"]:
                next(it for it in holders if it.id in name).discarded += count
            if not self.cluster and "sync" not in route:
                self.restart()

        self.connect()
        self.write(it.text() for it in holders)
        assert self.reload("sync" if route in COMMAND_ROUTES else "reload")["refused"] == []
        for holder in holders:
            holder.release()
        for holder in holders:
            count = len(holder.sent) - holder.discarded
            print(route, type(holder).__name__, holder.edit, holder.id, count)
            assert holder.receive(count) in (holder.sent[:count], holder.sent[holder.discarded :])
        eventually(lambda: {"BACKLOG_KEPT", "DEFINITION_REFUSED"} & self.alarms(), set())


@pytest.fixture(autouse=True)
def administrator(monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", PASSWORD)


@pytest.mark.parametrize("route", FILE_ROUTES + COMMAND_ROUTES)
def test_a_broker_keeps_or_counts_every_message(make_broker, route):
    Site(make_broker, False, route).play(route)
    proves("CFG-12", "CFG-13", "USR-6")


@pytest.mark.long
def test_a_cluster_keeps_or_counts_every_message(make_broker):
    site = Site(make_broker, True, 0)
    for route in ("restart", "sync discard"):
        site.play(route)
