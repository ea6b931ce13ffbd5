"""Writes the data directories of `test_migration.py`: `POSTROAD_BIN=RELEASE_0_7 python keep_migrations.py`.

Each function runs 0.7 at a `compatibility` below a change of behaviour, and leaves a backlog that this change affects. The broker A
ends in a crash, and B with an orderly stop. An archive that exists is not written again.
"""

import pathlib
import tempfile
import types

from conftest import brokers_in
from harness import await_idle, eventually, kept, sites
from harness.stomp import Program

SCENARIOS = {}
SELECTOR = "JMSXDeliveryCount IS NULL"
VIRTUAL_QUEUE = "Consumer.audit.VirtualTopic.orders"


def scenario(change, compatibility):
    """Without a value, the file has no key, which means 0.3."""
    def register(function):
        SCENARIOS[change] = (function, f'compatibility = "{compatibility}"' if compatibility else "")
        return function

    return register


def three(name):
    return [f"{name} {number}" for number in (1, 2, 3)]


def publish(broker, *topics):
    client = broker.connect()
    for topic in topics:
        client.sender(topic, capability="topic").send_all(three(topic), durable=True)


def subscriber(broker, topic, name=None, **options):
    """The durable subscriber of a topic. By default, its subscription has the name of the topic."""
    return broker.connect("reader").receiver(topic, capability="topic", name=name or topic, durable=True, **options)


def link(name, peer, more=""):
    backoff = 'backoff = { first = "50ms", max = "500ms" }'
    return f'[[link]]\nname = "{name}"\nto = "{peer.name}"\naddress = ["{peer.url}"]\n{backoff}\n{more}\n'


def append(broker, text):
    broker.config.write_text(broker.config.read_text() + text)


def in_dialect(broker):
    for protocol in ("amqp", "stomp"):
        broker.config.write_text(broker.config.read_text().replace(f'"{protocol}"\n', f'"{protocol}"\ndialect = "activemq"\n'))
    return broker


def subscribe(broker, *topics, **options):
    for topic in topics:
        subscriber(broker, topic, **options).detach()
        broker.drop_clients()


def stop_peer(a, b):
    await_idle(a, b)
    assert b.stop() == 0
    await_idle(a)


@scenario("unseen-identifiers", "0.4")
def unseen_identifiers(make):
    a = make("A", '[[channel]]\nname = "orders"\n').start()
    subscribe(a, "orders", "news", "rates/#", selector=SELECTOR)
    subscribe(a, "plain")
    publish(a, "orders", "news", "rates/eu", "plain")


def stomp_subscriber(broker):
    program = Program(broker, **{"client-id": "desk"})
    program.subscribe("/topic/news?x=1", **{"activemq.subscriptionName": "news"})
    return program


@scenario("literal-names", "0.4")
def literal_names(make):
    a = in_dialect(make("A", '[[channel]]\nname = "prices"\n[[channel.named_object]]\nname = "desk"\n', auto_create=True)).start()
    program = stomp_subscriber(a)
    program.do("DISCONNECT")
    for body in three("news"):
        Program(a).send("/topic/news?x=1", body, persistent="true")
    a.connect().sender("prices").send_all(three("prices"), durable=True)


@scenario("pattern-spellings", "0.4")
def pattern_spellings(make):
    b = make("B").start()
    a = make("A", link("B", b, 'exclude = [{ kind = "topic", match = "hr.#" }]')).start()
    subscribe(b, "hr.pay", "open")
    stop_peer(a, b)
    publish(a, "hr.pay", "open")


@scenario("stored-pattern", "0.4")
def stored_pattern(make):
    a = make("A").start()
    a.api.must("PUT", "links", "B", body={"to": "B", "initiate": "never", "exclude": [{"kind": "topic", "match": "hr.#"}]})
    b = make("B", link("A", a)).start()
    subscribe(b, "hr.pay")
    eventually(lambda: b.link_state("A"), "running")
    stop_peer(a, b)
    publish(a, "hr.pay")


@scenario("peer-include", "0.4")
def peer_include(make):
    a, b = make("A"), make("B")
    append(a, link("to-b", b, 'enabled = false\ninclude = [{ kind = "topic", match = "open" }]'))
    append(b, link("to-a", a))
    a.start()
    subscribe(b.start(), "hr.pay", "open")
    eventually(lambda: b.link_state("to-a"), "running")
    stop_peer(a, b)
    publish(a, "hr.pay", "open")


@scenario("inherited-off", "0.6")
def inherited_off(make):
    channels = '[[channel]]\nname = "hr"\n[[channel]]\nname = "open"\n'
    b = make("B", f"[defaults.channel]\ncan_receive = true\n{channels}").start()
    rule = '[[interest.rules]]\nchannels = "hr"\ncan_send = false\n'
    a = make("A", f"[defaults.channel]\ncan_send = true\n{rule}{channels}{link('B', b)}").start()
    subscribe(b, "hr", "open")
    for channel in ("hr", "open"):
        eventually(lambda channel=channel: a.api.must("GET", "channels", channel, "interest")["neighbours"][0]["state"], "forwarding")
    stop_peer(a, b)
    publish(a, "hr", "open")


@scenario("network-dedupe", "0.2")
def network_dedupe(make):
    queue = '[[queue]]\nname = "jobs"\npublisher_dedupe = "message-id"\npublisher_dedupe_window = "36500d"\n'
    b = make("B", queue).start()
    a = make("A", queue + link("B", b)).start()
    for broker in (a, b):
        broker.connect().sender("jobs").send(f"of {broker.name}", id="1", durable=True)
    stop_peer(a, b)


@scenario("virtual-topic-rule", None)
def virtual_topic_rule(make):
    b = in_dialect(make("B", auto_create=True)).start()
    a = in_dialect(make("A", link("B", b, 'include = [{ kind = "topic", match = "+/$dots/VirtualTopic.>" }]'), auto_create=True)).start()
    b.connect().receiver(VIRTUAL_QUEUE, capability="queue")
    b.drop_clients()
    await_idle(a, b)
    sender = a.connect().sender("VirtualTopic.orders", capability="topic")
    sender.send_all(three("stored"), durable=True)
    eventually(lambda: b.depth(VIRTUAL_QUEUE, "queues"), 3)
    stop_peer(a, b)
    sender.send_all(three("queued"), durable=True)


@scenario("leading-slash", None)
def leading_slash(make):
    a = make("A", '[[queue]]\nname = "eur/q"\n', auto_create=True).start()
    for queue in ("eur/q", "/eur/q"):
        a.connect().sender(queue, capability="queue").send_all(three(queue), durable=True)


@scenario("durable-finds-object", None)
def durable_finds_object(make):
    a = make("A", '[[channel]]\nname = "orders"\n[[channel.named_object]]\nname = "billing"\n').start()
    a.connect().sender("orders").send("before the subscriber", durable=True)
    subscribe(a, "orders", name="billing")
    publish(a, "orders")


@scenario("inbound-include", "0.2")
def inbound_include(make):
    include = 'include = [{ kind = "queue", match = "invoices" }]'
    b = make("B", f'[[queue]]\nname = "jobs"\n[[link]]\nname = "A"\nto = "A"\ninitiate = "never"\n{include}\n').start()
    a = make("A", link("B", b)).start()
    stop_peer(a, b)
    a.connect().sender("jobs@B").send_all(three("jobs"), durable=True)


@scenario("transmission-priority", None)
def transmission_priority(make):
    b = make("B", '[[queue]]\nname = "jobs"\nmax_priority = 0\n').start()
    a = make("A", link("B", b)).start()
    stop_peer(a, b)
    a.connect().sender("jobs@B").send_all(three("bulk"), durable=True, priority=1)


@scenario("channels-take-publications", "0.4")
def channels_take_publications(make):
    b = make("B", '[[channel]]\nname = "news"\n').start()
    a = make("A", link("B", b)).start()
    subscribe(b, "news")
    publish(b, "news")
    stop_peer(a, b)


@scenario("process-patterns", "0.5")
def process_patterns(make):
    a = make("A", '[auto_create]\nenabled = true\ndelete_after = "1ms"\ndelete_match = ["tmp.#"]\n').start()
    client = a.connect()
    client.sender("tmp.full").send_all(three("tmp.full"), durable=True)
    client.sender("tmp.empty")


def keep(archive, fill, key):
    node = types.SimpleNamespace()
    with tempfile.TemporaryDirectory() as folder, brokers_in(pathlib.Path(folder), node) as make_broker:
        fill(lambda name, config="", **options: sites.small(make_broker(config, name=name, broker=key, start=False, **options)))
        for broker in node.brokers:
            broker.kill()
        kept.pack(node.brokers, archive)


if __name__ == "__main__":
    kept.MIGRATIONS.mkdir(parents=True, exist_ok=True)
    for change, (fill, key) in SCENARIOS.items():
        if not (archive := kept.MIGRATIONS / f"{change}.tar.gz").exists():
            keep(archive, fill, key)
