"""A secured broker with the kinds of data that release 0.5 added. `keep_release.py` keeps it."""

import struct

from harness import sites
from harness.sites_0_3 import SHARED_TOPIC
from harness.waiting import eventually

PASSWORD = "kept-password"
MQI = {"default_priority": 7, "default_persistent": True}
DEFINITIONS = {
    ("aliases", "JOBS"): {"target": "jobs", "mqi": MQI},
    ("remotes", "PAY"): {"queue": "PAY", "broker": "H", "mqi": MQI},
    ("topics", "SPORT"): {"topic_string": "sport", "mqi": MQI},
    ("queues", "jobs"): {"order_timeout": "5m", "mqi": MQI},
}


def make_site(make_broker):
    """G, not started."""
    site = make_broker(name="G", start=False)
    site.api.login = ("admin", PASSWORD)
    return with_users(site, "clerk", "auditor")


def with_users(site, *names, password=PASSWORD):
    users = "".join(f'[[user]]\nname = "{name}"\npassword = "{password}"\ngroups = ["{name}"]\n' for name in ["admin", *names])
    site.configure(f'{SHARED_TOPIC}[[authority]]\nwho = "anyone"\nallow = ["receive"]\n{users}')
    return sites.small(site)


def connect(site, user):
    return site.connect(user, user=user, password=PASSWORD)


def subscriber(site, user):
    return connect(site, user).receiver("news/+", capability="topic", name="mail", durable=True)


def fill(site):
    """Start it, and store all data. The clerk is deleted and created again with another password, which takes its subscription away."""
    site.start().queues("matches", "replies", "ballast", type="persistent")
    for (collection, name), body in DEFINITIONS.items():
        site.api.must("PUT", collection, name, body=body)
    for user in ["clerk", "auditor"]:
        subscriber(site, user).detach()
    admin = connect(site, "admin")
    admin.sender("news/pay", capability="topic").send("payslip", durable=True)
    # This wildcard needs record level 4.
    text = b'MQPSCommand RegSub MQPSTopic "match*" MQPSQName matches'
    command = b"RFH " + struct.pack(">4i8si", 1, 32 + len(text), 273, 1208, b" " * 8, 0) + text
    admin.sender("SYSTEM.BROKER.CONTROL.QUEUE").send(command, reply_to="replies", durable=True)
    assert b"MQPSCompCode 0" in bytes(admin.receiver("replies").accept(1)[0])
    with_users(site, "clerk", "auditor", password="other").restart("stop")
    with_users(site, "auditor").restart("stop")
    with_users(site, "clerk", "auditor").restart("stop")
    checkpoints = site.tail(10_000).count("checkpoint complete")
    connect(site, "admin").sender("ballast").send_all(["x" * 100_000] * 12)
    eventually(lambda: site.tail(10_000).count("checkpoint complete") > checkpoints)
