"""What clients of MQTT hand over is kept, and what they are sent does not make them disconnect."""

import pytest

from harness import eventually
from harness.mqtt import Device


def device(broker, client_id="press", **options):
    made = Device(broker.mqtt_port, client_id, **options)
    made.connect()
    return made


def retained(broker, topic):
    reader = device(broker, "looks")
    reader.subscribe(topic)
    return reader.take(1)[0]


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_retained_message_of_qos_0_outlives_a_restart(broker, how):
    writer = device(broker)
    writer.publish("state", "old", 1, retain=True)
    writer.publish("state", "new", 0, retain=True)
    writer.publish("other", "on disk behind it", 1, retain=True)
    writer.leave()
    broker.restart(how)
    assert retained(broker, "state") == "new"


@pytest.mark.parametrize("how", [None, "kill"])
def test_a_group_keeps_its_backlog_while_a_session_lasts(broker, how):
    options = {"clean": False, "expiry": 600}
    worker = device(broker, "worker", **options)
    worker.subscribe("$share/g/jobs/#", qos=1)
    worker.leave()
    writer = device(broker)
    for job in "123":
        writer.publish("jobs/a", job, 1)
    writer.leave()
    if how:
        broker.restart(how)
    worker = device(broker, "worker", **options)
    assert worker.take(3) == ["1", "2", "3"]
    assert "$share/g/jobs/#" in broker.cli("named-object", "list").stdout
    worker.unsubscribe("$share/g/jobs/#")
    eventually(lambda: "$share" in broker.cli("named-object", "list").stdout, False)


@pytest.mark.parametrize("topic", ["$SYS/broker/connection/edge/state", "$aws/things/t", "fe80::1/state", "queue://a"])
def test_every_topic_is_delivered(broker, topic):
    reader = device(broker, "hall")
    reader.subscribe(topic)
    device(broker, version=4).publish(topic, "1", 1)
    message = reader.receive()
    assert (message.topic, message.payload) == (topic, b"1")


def test_a_will_from_before_a_crash_leaves_a_newer_state(broker):
    old = device(broker, "random-1", keep_alive=2, will={"topic": "state", "payload": "offline", "qos": 1, "retain": True})
    old.paho.loop_stop()
    broker.restart("kill")
    new = device(broker, "random-2")
    new.subscribe("state")
    new.publish("state", "online", 1, retain=True)
    assert new.take(2) == ["online", "offline"]
    assert retained(broker, "state") == "online"


def test_control_characters_are_not_sent(broker):
    reader = device(broker, "hall")
    reader.subscribe("t/#")
    device(broker).publish("t/x\n", "odd", 1, UserProperty=[("trace", "one\ntwo"), ("plain", "one two")])
    message = reader.receive()
    assert (message.topic, message.properties.UserProperty) == ("t/x?", [("plain", "one two")])


@pytest.mark.parametrize("qos", [1, 2])
def test_what_version_3_can_not_refuse_is_a_dead_letter(broker, qos):
    writer = device(broker, version=4)
    for topic in ("$queue/PAY@nowhere", "$queue/missing"):
        writer.publish(topic, "x", qos)
    assert broker.depth("DLQ", "queues") == 2


def test_a_refused_attach_makes_no_channel(open_broker):
    with pytest.raises(Exception, match="named object"):
        open_broker.connect().receiver("jobs::jobs")
    assert open_broker.api.raw("GET", "/api/v1/channels/jobs").status == 404
    open_broker.connect().sender("jobs").send("1", durable=True)
    assert open_broker.depth("jobs", "queues") == 1
