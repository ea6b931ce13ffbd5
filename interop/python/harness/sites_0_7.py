"""Brokers with the kinds of data that release 0.7 added, and its exports. `keep_release.py` keeps them."""

from harness import sites
from harness.waiting import await_idle, eventually

DEFINITIONS = {
    ("queues", "audit"): {"max_delivery_attempts": 3},
    ("queues", "orders"): {"copy_to": "audit"},
    ("links", "far"): {"to": "far", "initiate": "never", "compression": "on", "bandwidth": "1MiB", "tls_min_version": "1.3"},
    ("authorities", "log"): {"who": "user:clerk", "topic": "LOG!", "deny": ["send"]},
    ("aliases", "ORDERS"): {"target": "orders"},
    ("policies", "news"): {"topic": "news/#", "capacity": 3},
}
# The body and the fields of each message in the queue `orders`.
MESSAGES = [
    ("text with ä and \n", {"id": "m-1", "subject": "s", "correlation_id": "c", "reply_to": "replies", "properties": {"n": 5, "eu": True}}),
    (b"\x00\xff bytes", {"id": "m-2", "group_id": "g", "content_type": "application/octet-stream"}),
    ({"map": [1, 2.5, None]}, {"id": "m-3", "properties": {"region": "EU"}}),
]


def make_site(make_broker):
    """J, not started."""
    return sites.small(make_broker(name="J", start=False))


def fill(site):
    """Start it, and store definitions that need record level 5."""
    site.start().queues("ballast")
    for (collection, name), body in DEFINITIONS.items():
        site.api.must("PUT", collection, name, body=body)
    client = site.connect()
    for number, (body, fields) in enumerate(MESSAGES):
        client.sender("orders").send(body, durable=True, **fields)
        if number == 0:
            client.sender("ballast").send_all(["x" * 100_000] * 12, durable=True)
            eventually(lambda: "checkpoint complete" in site.tail())


def subscriber(broker):
    return broker.connect("reader").receiver("news/#", capability="topic", name="s", durable=True)


def hold_publication(make_broker):
    """The brokers K, L and M in a line. M holds the publication "later" of K, which is down, because the one before it has expired at L."""
    def calling(name, peer):
        link = f'[[link]]\nname = "{peer.name}"\nto = "{peer.name}"\naddress = ["{peer.url}"]\n'
        return sites.small(make_broker(link + 'backoff = { first = "50ms", max = "500ms" }', name=name, start=False)).start()

    far = sites.small(make_broker(name="M", start=False)).start()
    relay = calling("L", far)
    entry = calling("K", relay)
    subscriber(far).detach()
    await_idle(entry, relay, far)
    relay.api.must("POST", "links", "M", "stop")
    publisher = entry.connect().sender("topic://news/x")
    publisher.send("earlier", durable=True, ttl=5)
    for waiting in (1, 0):
        eventually(lambda: relay.show("links", "M")["waiting"], waiting)
    publisher.send("later", durable=True)
    eventually(lambda: relay.show("links", "M")["waiting"], 1)
    entry.kill()
    relay.api.must("POST", "links", "M", "start")
    eventually(lambda: sum(it["depth"] for it in far.api.must("GET", "queues")["items"] if it["name"].startswith("$held/")), 1)
    return entry, relay, far
