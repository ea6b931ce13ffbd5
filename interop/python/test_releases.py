"""The program goes on with the data folder of every release.

Run as a program, this file keeps a folder of the built version in `releases`. Do that for each release, and never again afterwards.
"""

import pathlib
import tarfile
import tempfile

import pytest

from harness import Broker, eventually
from harness.mqtt import Device

RELEASES = pathlib.Path(__file__).parent / "releases"
FILE = {"config": '[[user]]\nname = "admin"\npassword = "secret"\n[security]\nmode = "open"\n', "broker": 'keep_deleted = "36500d"'}
YEAR_2100 = 4_102_444_800_000


def fill(broker):
    """Some of everything: first what a checkpoint holds, then what a crash leaves behind it."""
    broker.queues("jobs", "eu", "mistake", "ballast", type="persistent", max_delivery_attempts=7)
    broker.channels("orders", type="persistent")
    broker.object("orders", "billing")
    broker.object("orders", "workers", type="shared")
    broker.join("orders", "eu", filter="region = 'EU'")
    broker.api.must("PUT", "users", "shop", body={"password": "kept", "groups": ["shops"]})
    broker.api.must("PUT", "links", "B", body={"to": "B", "initiate": "never"})
    device = Device(broker.mqtt_port, "press")
    device.connect()
    device.publish("state/press", "on", retain=True)
    device.leave()
    client = broker.connect()
    client.sender("mistake").send("rescued")
    broker.api.must("DELETE", "queues", "mistake", query="?discard=true")
    client.sender("jobs").send("later", annotations={"x-opt-delivery-time": YEAR_2100})
    for part in [1, 2]:
        client.sender("jobs").send_all([f"job {part}a", f"job {part}b"])
        client.sender("orders").send(f"order {part}", properties={"region": "EU"})
        client.sender("PAY@B").send(f"payment {part}", durable=True)
        if part == 1:
            client.sender("ballast").send_all(["x" * 100_000] * 12)
            eventually(lambda: "checkpoint complete" in broker.tail())
    client.receiver("jobs").receive().reject()
    client.receiver("orders::billing").accept(1)
    client.round_trip()
    assert broker.stored("queue:DLQ", "queue:eu") == [1, 2]


@pytest.mark.parametrize("kept", sorted(RELEASES.iterdir()), ids=lambda kept: kept.name)
def test_the_data_of_a_release(kept, make_broker):
    broker, neighbour = make_broker(**FILE), make_broker(name="B")
    broker.end()
    with tarfile.open(kept) as archive:
        archive.extractall(broker.folder)
    checked = broker.cli("upgrade", "check", str(broker.data))
    assert checked.returncode == 0, checked.stderr
    client = broker.start().connect(user="shop", password="kept")
    assert broker.api.call("POST", "session", body={"user": "shop", "password": "other"}).status == 401
    assert broker.cli("undelete", "mistake").returncode == 0
    client.sender("orders").send("order 3", properties={"region": "EU"})
    orders = ["order 1", "order 2", "order 3"]
    expected = {
        "jobs": ["job 1b", "job 2a", "job 2b"], "DLQ": ["job 1a"], "mistake": ["rescued"],
        "eu": orders, "orders::workers": orders, "orders::billing": orders[1:],
    }
    assert {address: client.receiver(address).accept(len(bodies)) for address, bodies in expected.items()} == expected
    jobs = broker.show("queues", "jobs")
    assert (jobs["scheduled"], jobs["max_delivery_attempts"]) == (1, 7)
    device = Device(broker.mqtt_port)
    device.connect()
    device.subscribe("state/#")
    assert device.take(1) == ["on"]
    device.leave()
    neighbour.queues("PAY")
    neighbour.link(broker)
    assert neighbour.connect().receiver("PAY").accept(2) == ["payment 1", "payment 2"]


def keep(folder):
    broker = Broker(folder, **FILE)
    broker.config.write_text(broker.config.read_text().replace('"8MiB"', '"1MiB"\ncheckpoint_every = "1MiB"'))
    try:
        fill(broker.start())
        version = broker.api.must("GET", "status")["version"]
        broker.kill()
        with tarfile.open(RELEASES / f"{version}.tar.gz", "w:gz") as archive:
            archive.add(broker.data, "data")
    finally:
        broker.end()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        keep(temporary)
