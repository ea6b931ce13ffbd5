"""The probes of STOMP and AMQP against ActiveMQ and Artemis. `interop/python/test_program_probes.py` holds Postroad to the same values."""

import os
import re
import subprocess
import types

import pytest
from harness import eventually
from harness.bridges import listens
from harness.ports import free_ports
from program_probes import PROBES, run
from sites import START_PATIENCE_S, ActiveMq, Jvm

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def activemq(tmp_path_factory):
    broker = ActiveMq("A")
    (broker.amqp_port,) = free_ports(1)
    broker.transports = f'<transportConnector uri="amqp://127.0.0.1:{broker.amqp_port}"/>'
    jvm = Jvm(tmp_path_factory.mktemp("activemq"), broker).start()
    try:
        jvm.await_ready()
        eventually(lambda: listens(broker.amqp_port), within=START_PATIENCE_S)
        yield broker
    finally:
        jvm.kill()


@pytest.fixture(scope="module")
def artemis(tmp_path_factory):
    """It has the prefixes that its manual gives for programs of ActiveMQ."""
    folder, (amqp, stomp) = tmp_path_factory.mktemp("artemis"), free_ports(2)
    create = [f"{os.environ['ARTEMIS_HOME']}/bin/artemis", "create", "--silent", "--user", "guest", "--password", "guest",
              "--allow-anonymous", "--nio", "--no-autotune", "--no-web", "--host", "127.0.0.1", "broker"]
    subprocess.run(create, cwd=folder, check=True, capture_output=True)
    acceptors = "".join(
        f'<acceptor name="{name}">tcp://127.0.0.1:{port}?protocols={name};anycastPrefix={queue};multicastPrefix={topic}</acceptor>'
        for name, port, queue, topic in (("AMQP", amqp, "queue://", "topic://"), ("STOMP", stomp, "/queue/", "/topic/"))
    )
    file = folder / "broker/etc/broker.xml"
    text, count = re.subn(r"(?s)<acceptors>.*</acceptors>", f"<acceptors>{acceptors}</acceptors>", file.read_text())
    assert count == 1
    file.write_text(re.sub(r"<max-disk-usage>\d+", "<max-disk-usage>-1", text))
    with open(folder / "log", "ab") as log:
        process = subprocess.Popen(["broker/bin/artemis", "run"], cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        eventually(lambda: listens(amqp) and listens(stomp), within=START_PATIENCE_S)
        yield types.SimpleNamespace(amqp_port=amqp, stomp_port=stomp)
    finally:
        process.kill()
        process.wait()


@pytest.mark.parametrize("name", PROBES)
@pytest.mark.parametrize("make", ["activemq", "artemis"])
def test_a_probe(request, make, name):
    broker = request.getfixturevalue(make)
    assert run(name, broker, broker.amqp_port) == PROBES[name].get(make, PROBES[name]["postroad"])
