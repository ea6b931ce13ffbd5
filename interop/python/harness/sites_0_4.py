"""A hub with a leaf, and a cluster with a standby site: the kinds of data that release 0.4 added. `keep_release.py` keeps them."""

from harness import sites
from harness.sites_0_3 import SHARED_TOPIC, subscriber
from harness.standby import sites_at
from harness.waiting import eventually

VIRTUAL_TOPIC = '[[virtual_topic]]\ntopic = "Events.>"\nprefix = "Team.*."\n'
VIRTUAL_QUEUE = "Team.audit.Events.orders"
POLICY = {"queue": "work.>", "ttl": "36500d", "max_delivery_attempts": 4}
TRIGGER = {"initiation_queue": "starts", "process": "BILL"}


def make_sites(make_broker):
    """The hub E and its leaf F, not started."""
    hub = make_broker(SHARED_TOPIC + VIRTUAL_TOPIC + "[defaults.queue]\ncapacity = 900\n", name="E", start=False)
    link = f'[[link]]\nname = "E"\nto = "E"\naddress = ["{hub.url}"]\nbackoff = {{ first = "50ms", max = "500ms" }}\n'
    leaf = make_broker(SHARED_TOPIC + link, name="F", broker="leaf = true", start=False)
    return sites.small(hub), sites.small(leaf)


def define(hub, leaf):
    """The definitions, a subscriber that disconnects, and a message of a group that stays at the leaf."""
    hub.api.must("PUT", "policies", "work", body=POLICY)
    hub.queues("work.inherits", "groups", "starts", "ballast", VIRTUAL_QUEUE, type="persistent")
    hub.queues("work.own", max_delivery_attempts=2)
    hub.queues("billing", trigger=TRIGGER)
    leaf.queues("groups", "inbox", type="persistent")
    eventually(lambda: leaf.link_state("E"), "running")
    subscriber(leaf).detach()
    eventually(lambda: any(item["name"].startswith("$subscription/") for item in hub.api.must("GET", "queues")["items"]))
    consumer = leaf.connect().receiver("groups")
    hub.connect().sender("groups").send("group 0", durable=True, group_id="g")
    assert consumer.receive().body == "group 0"
    # The consumer must outlast the link, or the message returns to the hub.
    hub.api.must("POST", "links", "F", "stop")
    eventually(lambda: leaf.link_state("E") != "running")
    for broker in (hub, leaf):
        broker.drop_clients()


def fill(hub):
    """The messages: part 1 is in a checkpoint, and part 2 behind it."""
    client = hub.connect()
    for part in [1, 2]:
        for topic in ["news", "Events.orders"]:
            client.sender(topic, capability="topic").send(f"{topic} {part}", durable=True)
        for queue in ["work.inherits", "inbox@F"]:
            client.sender(queue).send(f"{queue} {part}", durable=True)
        client.sender("groups").send(f"group {part}", durable=True, group_id="g")
        if part == 1:
            client.sender("ballast").send_all(["x" * 100_000] * 12)
            eventually(lambda: "checkpoint complete" in hub.tail())


def make_standby(make_broker):
    """One member at each of the sites east and west, not started."""
    members = sites.make_members(make_broker)[:2]
    for member, site in zip(members, ["east", "west"], strict=True):
        member.configure(f'[[queue]]\nname = "jobs"\n[cluster]\nsite = "{site}"\nreplication = "sync"\n')
    return [sites.small(member) for member in members]


def await_roles(member, **roles):
    """Wait until the sites have these roles, and reach each other."""
    eventually(lambda: {name: site["role"] for name, site in sites_at(member).items() if site["reached"]}, roles, 60)
