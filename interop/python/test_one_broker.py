"""For clients, the linked brokers A - B - C behave like one broker."""

import pytest

from harness import eventually, proves


@pytest.fixture(scope="module")
def shared(make_network):
    return make_network(("AB", "BC"))


@pytest.fixture
def line(shared):
    yield shared
    shared.drop_clients()


def test_a_delivery_count_crosses_links(line):
    line.queue("counted", "AC")
    client = line["A"].connect()
    client.sender("counted").send("x", durable=True)
    client.receiver("counted").receive()
    client.drop()
    assert line["C"].connect().receiver("counted").receive().wire.delivery_count == 1


def test_the_standby_of_an_exclusive_queue_takes_over_in_order(line):
    for name in "AC":
        line[name].queues("solo", exclusive=True)
    active = line["C"].connect().receiver("solo")
    line.await_routes("A", "solo", B=-6)
    standby, sender = line["A"].connect().receiver("solo"), line["A"].connect().sender("solo")
    sender.send_all(range(10), durable=True)
    eventually(lambda: line["C"].depth("solo", "queues"), 10)
    assert active.accept(3) == [0, 1, 2]
    active.close()
    sender.send_all(range(10, 15), durable=True)
    assert standby.accept(12) == list(range(3, 15))
    proves("NET-1301", "NET-1303")


def test_a_topic_object_of_the_root_is_created_again(line):
    name = "SYSTEM.BROKER.DEFAULT.STREAM"
    assert line["A"].cli("topic", "delete", name).returncode == 0
    assert line["A"].cli("topic", "create", name, "--topic-string", "ds").returncode == 0
    assert line["A"].show("topics", name)["topic_string"] == "ds"
    assert "TOPIC_EXISTS" in line["A"].cli("topic", "create", name, "--topic-string", "other").stderr
