"""Two sites and a cluster that hold some of everything that a broker can store. `keep_release.py` keeps their data."""

import tarfile

from harness.machines import Machine
from harness.mqtt import Device
from harness.ports import await_port
from harness.rest import Rest
from harness.waiting import eventually

YEAR_2100 = 4_102_444_800_000
# The addresses of members stand in their data. No other test uses these.
MEMBERS, MEMBER_PORT = ["127.115.0.1", "127.115.0.2", "127.115.0.3"], 11_500

DEFINITIONS = {
    ("aliases", "JOBS"): {"target": "jobs"},
    ("remotes", "PAYMENTS"): {"queue": "PAY", "broker": "B"},
    ("broker-aliases", "bank"): {"broker": "B"},
    ("templates", "answers"): {},
    ("topics", "Press"): {"topic_string": "press/news", "max_expiry": "1h"},
    ("streams", "Sport"): {"topic_string": "games/sport"},
    ("subscriptions", "results"): {"topic": "results/#", "to": "results"},
    ("authorities", "shops"): {"queue": "jobs", "who": "group:shops", "allow": ["send"]},
}


def small(broker):
    """The same broker with small files, so that its folder is small and soon has a checkpoint."""
    broker.config.write_text(broker.config.read_text().replace('"8MiB"', '"1MiB"\ncheckpoint_every = "1MiB"'))
    return broker


def make_sites(make_broker):
    """A and B, not started. B's file has the link, so that its address follows A's port."""
    users = '[[user]]\nname = "admin"\npassword = "secret"\n[security]\nmode = "open"\n'
    a = make_broker(config=users, broker='keep_deleted = "36500d"', start=False)
    link = f'[[link]]\nname = "A"\nto = "A"\naddress = ["{a.url}"]\nbackoff = {{ first = "50ms", max = "500ms" }}\n'
    return small(a), small(make_broker(config=link, name="B", start=False))


def make_members(make_broker):
    """Three members, not started."""
    await_port(MEMBER_PORT)
    members = [make_broker(machine=Machine(host), start=False) for host in MEMBERS]
    for member in members:
        member.http_port, member.api = MEMBER_PORT, Rest(MEMBER_PORT, member.machine.host)
        member.configure()
    return [small(member) for member in members]


def unpack(archive, folder):
    with tarfile.open(archive) as packed:
        packed.extractall(folder)


def device(broker):
    """A device with a lasting session."""
    return Device(broker.mqtt_port, "press", clean=False, expiry=0xFFFF_FFFF)


def news_reader(broker):
    """A durable subscriber."""
    return broker.connect("reader").receiver("news/#", credit=10, name="news", capability="topic", durable=True)


def define(a, b):
    """The definitions, and the subscribers, which then go away."""
    a.queues("jobs", "eu", "results", "mistake", "ballast", type="persistent", max_delivery_attempts=7)
    a.queues("once", publisher_dedupe="message-id", publisher_dedupe_window="36500d")
    a.channels("orders", type="persistent")
    a.channels("prices", type="persistent", publish_keys=[{"name": "ISIN"}])
    a.object("orders", "billing")
    a.object("orders", "workers", type="shared")
    a.join("orders", "eu", name="to-eu", filter="region = 'EU'")
    a.api.must("PUT", "users", "shop", body={"password": "kept", "groups": ["shops"]})
    b.queues("PAY", "copies", type="persistent")
    eventually(lambda: b.link_state("A"), "running")
    a.join("orders", "copies@B", name="to-b")
    for (collection, name), body in DEFINITIONS.items():
        a.api.must("PUT", collection, name, body=body)
    a.connect("reports").receiver("orders", name="nightly", capability="topic", durable=True)
    news_reader(b)
    eventually(lambda: "news/#" in [entry["name"] for entry in a.api.must("GET", "network", "demand")["items"]])
    press = device(a)
    press.connect()
    press.subscribe("orders-for/press")
    press.publish("state/press", "on", retain=True)
    press.leave()
    for broker in (a, b):
        broker.drop_clients()


def fill(a):
    """The messages: first those that a checkpoint holds, then those that a crash leaves behind it."""
    client = a.connect()
    client.sender("mistake").send("rescued")
    a.api.must("DELETE", "queues", "mistake", query="?discard=true")
    client.sender("jobs").send("later", annotations={"x-opt-delivery-time": YEAR_2100})
    client.sender("once").send("first", id="m-1", durable=True)
    for part in [1, 2]:
        client.sender("jobs").send_all([f"job {part}a", f"job {part}b"])
        client.sender("orders").send(f"order {part}", properties={"region": "EU"}, durable=True)
        client.sender("prices").send(f"price {part}", properties={"ISIN": "a"})
        client.sender("PAYMENTS").send(f"payment {part}", durable=True)
        for topic in ["news/today", "results/today", "orders-for/press"]:
            client.sender(topic, capability="topic").send(f"{topic} {part}", durable=True)
        if part == 1:
            client.sender("ballast").send_all(["x" * 100_000] * 12)
            eventually(lambda: "checkpoint complete" in a.tail())
    client.receiver("jobs").receive().reject()
    client.receiver("orders::billing").accept(1)
    client.round_trip()
    eventually(lambda: a.depths("queue:DLQ", "queue:eu", "queue:results"), [1, 2, 2])
