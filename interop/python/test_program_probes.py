"""The probes of STOMP and AMQP against Postroad. `interop/neighbours` runs them against ActiveMQ and Artemis."""

import re

import pytest

from harness.broker import ROOT
from harness.headers import in_dialect
from program_probes import PROBES, run


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    return in_dialect(make_shared_broker, auto_create=True)


@pytest.mark.parametrize("name", PROBES)
def test_a_probe(shared, make_broker, name):
    # The manual describes NACK outside ActiveMQ's dialect as the difference from ActiveMQ.
    broker = make_broker(auto_create=True) if name == "stomp_nack" else shared
    assert run(name, broker, broker.amqp_port) == PROBES[name]["postroad"]


def test_each_difference_has_its_reason():
    section = (ROOT / "docs/conformance.md").read_text().split("\n## The probes of STOMP and AMQP\n")[1].split("\n## ")[0]
    rows = re.findall(r"^\| (.+?) \| (`.+?) \|", section, re.MULTILINE)
    written = {(make.lower(), name) for makes, names in rows for make in makes.split(", ") for name in re.findall(r"\w+", names)}
    assert written == {(make, name) for name, probe in PROBES.items() for make in ("activemq", "artemis") if make in probe}
