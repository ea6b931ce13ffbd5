"""The probes of MQTT against Mosquitto and ActiveMQ. `interop/python/test_mqtt_programs.py` holds Postroad to the same values."""

import mqtt_probes
import pytest
from harness import eventually
from harness.bridges import Mosquitto, listens
from harness.ports import free_ports
from mqtt_probes import OF_DIALECT, OF_VERSION_3, PROBES
from sites import START_PATIENCE_S, ActiveMq, Jvm

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def mosquitto(tmp_path_factory):
    made = Mosquitto(tmp_path_factory.mktemp("mosquitto"), "allow_anonymous true\nsys_interval 1").start()
    yield made
    made.kill()


@pytest.fixture(scope="module")
def activemq(tmp_path_factory):
    broker = ActiveMq("A")
    (broker.mqtt_port,) = free_ports(1)
    broker.transports = f'<transportConnector uri="mqtt://127.0.0.1:{broker.mqtt_port}?transport.publishDollarTopics=true"/>'
    jvm = Jvm(tmp_path_factory.mktemp("activemq"), broker).start()
    try:
        jvm.await_ready()
        eventually(lambda: listens(broker.mqtt_port), within=START_PATIENCE_S)
        yield broker
    finally:
        jvm.kill()


def expected(row, make):
    return PROBES[row].get(make, PROBES[row]["postroad"])


@pytest.mark.parametrize("row", [row for row in PROBES if row not in OF_DIALECT])
def test_mosquitto(mosquitto, row):
    assert mqtt_probes.run(row, mosquitto.port) == expected(row, "mosquitto")


@pytest.mark.parametrize("row", OF_VERSION_3 + OF_DIALECT)
def test_activemq(activemq, at, row):
    assert mqtt_probes.run(row, activemq.mqtt_port, lambda: at(activemq), version=4) == expected(row, "activemq")
