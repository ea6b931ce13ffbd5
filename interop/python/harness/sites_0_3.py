"""Two further sites, with the kinds of data that release 0.3 added. `keep_release.py` keeps their data directories."""

import pathlib
import re
import subprocess

from harness import bridges, sites
from harness.broker import ROOT
from harness.mqtt import Device
from harness.ports import free_ports
from harness.waiting import eventually

SHARED_TOPIC = '[[topic]]\nname = "news"\nsubscriptions = "network"\n'
VIRTUAL_QUEUE = "Consumer.audit.VirtualTopic.orders"
CENTURY_MS = 100 * 365 * 24 * 3_600_000


def make_sites(make_broker):
    """C and D, not started. D calls C, and is also the server of C's bridge."""
    c = make_broker(name="C", start=False)
    link = f'[[link]]\nname = "C"\nto = "C"\naddress = ["{c.url}"]\nbackoff = {{ first = "50ms", max = "500ms" }}\n'
    d = make_broker(name="D", config=SHARED_TOPIC + link, start=False)
    (c.openwire_port,) = free_ports(1)
    c.configure(f'{SHARED_TOPIC}[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{c.openwire_port}"\n', auto_create=True)
    text = re.sub(r'(protocol = "amqp"\n)', r'\1dialect = "activemq"\n', c.config.read_text())
    c.config.write_text(text.replace("enabled = true\n", 'enabled = true\ndelete_after = "0s"\n'))
    return sites.small(c), sites.small(d)


def subscriber(broker):
    """The consumer of the network subscription."""
    return broker.connect("reader").receiver("news", capability="topic", name="s", durable=True)


def worker(broker):
    """A member of an MQTT shared subscription, with a persistent session."""
    return Device(broker.mqtt_port, "worker", clean=False, expiry=0xFFFF_FFFF)


def define(c, d):
    """The definitions, and the subscribers, which then disconnect."""
    c.queues("debits", "credits", "ticks", "ballast", type="persistent")
    c.queues("once", publisher_dedupe_window="36500d")
    c.queues("held", paused=True, advertise=True)
    d.queues("bridged")
    eventually(lambda: d.link_state("C"), "running")
    bridges.define(c, d.url, send=[{"from": "topic://readings", "to": "bridged"}])
    # The port of D differs in each run, so the bridge must not call the stored address.
    c.api.must("POST", "bridges", "far", "stop")
    c.connect().receiver(VIRTUAL_QUEUE, capability="queue")
    subscriber(d).detach()
    eventually(lambda: any(item["name"].startswith("$subscription/") for item in c.api.must("GET", "queues")["items"]))
    device = worker(c)
    device.connect()
    device.subscribe("$share/workers/tasks")
    device.leave()
    for broker in (c, d):
        broker.drop_clients()


def prepare_xa(c, number):
    """Prepare an XA branch that moves one message from `debits` to `credits`."""
    jars = c.folder / "class-path"
    maven = ["mvn", "--batch-mode", "--quiet", "dependency:build-classpath", f"-Dmdep.outputFile={jars}"]
    subprocess.run(maven, cwd=ROOT / "interop/java/jakarta", check=True)
    source = pathlib.Path(__file__).with_name("PrepareXa.java")
    subprocess.run(["java", "-cp", jars.read_text(), source, f"tcp://127.0.0.1:{c.openwire_port}", str(number)], check=True, timeout=120)


def fill(c):
    """The messages: part 1 is in a checkpoint, and part 2 behind it."""
    for part in [1, 2]:
        client = c.connect()
        for topic in ["readings", "VirtualTopic.orders", "news", "tasks"]:
            client.sender(topic, capability="topic").send(f"{topic} {part}", durable=True)
        client.sender(f"news/{part}", capability="topic").send(f"state {part}", durable=True, properties={"ActiveMQ.Retain": True})
        client.sender("held").send(f"held {part}", durable=True)
        client.sender("once").send(f"once {part}", durable=True, properties={"_AMQ_DUPL_ID": str(part)})
        client.sender("ticks").send(f"tick {part}", properties={"AMQ_SCHEDULED_PERIOD": CENTURY_MS, "AMQ_SCHEDULED_REPEAT": 3})
        client.sender("debits").send(f"transfer {part}")
        prepare_xa(c, part)
        if part == 1:
            c.connect().sender("ballast").send_all(["x" * 100_000] * 12)
            eventually(lambda: "checkpoint complete" in c.tail())
