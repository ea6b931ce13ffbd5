"""A secured broker and its peer with the kinds of data that release 0.6 added. `keep_release.py` keeps them."""

from collections.abc import Callable

from harness import sites
from harness.broker import Broker
from harness.sites_0_5 import PASSWORD, connect, subscriber
from harness.waiting import eventually

BALANCE = {"bind": "message", "pools": ["eu"], "prefer_local": False, "priority": 3}
DEFINITIONS = {
    # The delay must outlast the kept files.
    ("queues", "jobs"): {"rebalance_groups": True, "redelivery_delay": "36500d", "advertise": True, "balance": BALANCE},
    ("aliases", "JOBS"): {"target": "jobs", "advertise": True, "balance": BALANCE},
    ("remotes", "PAY"): {"queue": "pooled", "broker": "I", "advertise": True, "balance": BALANCE},
    ("policies", "news"): {"topic": "news/#", "capacity": 3, "max_bytes": "1MiB", "offline_timeout": "36500d"},
    ("authorities", "log"): {"who": "user:clerk", "topic": "LOG!", "allow": ["send"]},
}
BROKER = 'use_advertised = true\nretain_topics = ["rates"]\nretain_count = 3'
FILE = f"""
[[channel]]
name = "orders"
retention = "interest"
[[queue]]
name = "billing"
capacity = 1
[[queue]]
name = "pager"
capacity = 1
[[queue]]
name = "DLQ"
capacity = 1
[[authority]]
who = "anyone"
allow = ["receive"]
[[user]]
name = "peer"
groups = ["admin"]
password = "{PASSWORD}"
link = true
brokers = ["I"]
"""
REMOVED = """
[[join]]
name = "removed"
source = "orders"
destination = "billing"
[[subscription]]
name = "removed"
topic = "alerts/#"
to = "pager"
"""


def make_sites(make_broker: Callable[..., Broker]) -> tuple[Broker, Broker]:
    """H and its peer I, not started. I's file has the link, so that its address follows H's port."""
    site = make_broker(name="H", start=False)
    site.api.login = ("admin", PASSWORD)
    password = site.folder / "peer-password"
    password.write_text(PASSWORD)
    link = f'[[link]]\nname = "H"\nto = "H"\naddress = ["{site.url}"]\nauth = {{ user = "peer", password_file = "{password}" }}\n'
    return configure(site), sites.small(make_broker(link, name="I", start=False))


def configure(site: Broker, *users: str, definitions: str = "") -> Broker:
    """Write H's file with these additional users and definitions."""
    entries = [f'[[user]]\nname = "{name}"\npassword = "{PASSWORD}"\ngroups = ["{name}"]\n' for name in ["admin", *users]]
    site.configure(FILE + definitions + "".join(entries), broker=BROKER)
    return sites.small(site)


def fill(site: Broker, peer: Broker) -> None:
    """Start both, store all data, and stop the peer. The clerk, a join and a subscription leave the file with a backlog."""
    configure(site, "clerk", definitions=REMOVED).start().queues("ballast", type="persistent")
    for (collection, name), body in DEFINITIONS.items():
        site.api.must("PUT", collection, name, body=body)
    peer.start().queues("pooled", advertise=True, balance=BALANCE)
    eventually(lambda: len(site.api.must("GET", "explain", query="?address=pooled").get("candidates", [])), 1)
    assert peer.stop() == 0
    subscriber(site, "clerk").detach()
    # A subscription into a full queue has a backlog only while the dead-letter queue is full, too.
    connect(site, "admin").sender("DLQ").send("full", durable=True)
    for address in ["orders", "topic://alerts/disk"]:
        connect(site, "admin").sender(address).send_all(["kept 1", "kept 2", "kept 3"], durable=True)
    # Until the password hashes are stored, recognising the clerk needs this key, which backups omit (USR-6).
    eventually(lambda: (site.data / "users.key").exists(), False, 120)
    configure(site).restart("stop")

    # Part 1 is in a checkpoint, and part 2 behind it.
    admin = connect(site, "admin")
    for part in [1, 2]:
        admin.sender("jobs").send(f"jobs {part}a", durable=True)
        consumer = admin.receiver("jobs")
        consumer.receive().modify(failed=True)
        consumer.close()
        for topic in ["rates", "news/pay"]:
            admin.sender(f"topic://{topic}").send_all([f"{topic} {part}a", f"{topic} {part}b"], durable=True)
        if part == 1:
            await_checkpoint(site)
    admin.sender("jobs").send("ready", durable=True)


def await_checkpoint(site: Broker) -> None:
    checkpoints = site.tail(10_000).count("checkpoint complete")
    connect(site, "admin").sender("ballast").send_all(["x" * 100_000] * 12)
    eventually(lambda: site.tail(10_000).count("checkpoint complete") > checkpoints)
