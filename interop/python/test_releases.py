"""The program goes on with a data folder of version 0.1.0."""

import pathlib
import tarfile

import pytest

from harness.mqtt import Device

RELEASES = pathlib.Path(__file__).parent / "releases"
FILE = {"config": '[[user]]\nname = "admin"\npassword = "secret"\n[security]\nmode = "open"\n', "broker": 'keep_deleted = "36500d"'}


@pytest.mark.parametrize("kept", sorted(RELEASES.glob("*.tar.gz")), ids=lambda kept: kept.name)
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
