"""Fixtures: brokers of its own for each test, or for all tests of a file."""

import contextlib
import os
import warnings

import pytest

from harness import Broker, Cluster
from harness.machines import Machines
from harness.mqtt import Patient
from harness.network import Network
from harness.standby import TwoSites


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.when == "call" and report.failed:
        shared = getattr(item.getparent(pytest.Module), "brokers", [])
        for broker in [*getattr(item, "brokers", []), *shared]:
            report.sections.append((f"log of broker {broker.name}", broker.tail()))


@pytest.fixture(autouse=True)
def devices_end():
    """No client of Paho outlives its test."""
    yield
    Patient.end_all()


@contextlib.contextmanager
def brokers_in(folder, node):
    """Make and start brokers with chosen configurations; all are ended afterwards."""
    node.brokers = brokers = []

    def make(config="", arguments=(), start=True, **options):
        own = folder / f"broker-{len(brokers)}"
        own.mkdir()
        broker = Broker(own, config, **options)
        broker.arguments += arguments
        brokers.append(broker)
        return broker.start() if start else broker

    yield make
    for broker in reversed(brokers):
        broker.end()
    for broker in brokers:
        assert "panicked at" not in broker.tail(10_000), f"the broker panicked:\n{broker.tail()}"


@pytest.fixture(scope="module")
def make_network(request, tmp_path_factory):
    """Make and start linked brokers for all tests of a file."""
    networks = []
    request.node.brokers = brokers = []

    def make(links, **options):
        network = Network(tmp_path_factory.mktemp("network"), links, **options)
        networks.append(network)
        brokers.extend(network.brokers.values())
        return network.start()

    yield make
    for network in networks:
        network.end()
    for broker in brokers:
        assert "panicked at" not in broker.tail(10_000), f"the broker panicked:\n{broker.tail()}"


@pytest.fixture
def make_broker(request, tmp_path):
    """Brokers for one test."""
    with brokers_in(tmp_path, request.node) as make:
        yield make


@pytest.fixture(scope="module")
def make_shared_broker(request, tmp_path_factory):
    """Brokers for all tests of a file. Each test uses names of its own there."""
    with brokers_in(tmp_path_factory.mktemp("shared"), request.node) as make:
        yield make


@pytest.fixture
def broker(make_broker):
    """A broker that makes nothing by itself."""
    return make_broker()


@pytest.fixture(params=[False, True], ids=["open", "logins"])
def logins(request):
    """Runs a test of an import without and with authentication."""
    return request.param


@pytest.fixture
def open_broker(make_broker):
    """A broker that makes queues and channels when they are first used."""
    return make_broker(auto_create=True)


@pytest.fixture
def machines(monkeypatch):
    """Network namespaces, where this computer allows them."""
    # No proxy leads there.
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    made = Machines()
    if made.missing:
        warnings.warn(f"all members run on 127.0.0.1: {made.missing}")
    yield made
    made.end()


@pytest.fixture
def make_cluster(machines, make_broker):
    """Make clusters of three members, each on a machine of its own."""
    def make(name="A", members=None, **options):
        return Cluster(lambda words: make_broker(name=name, arguments=words, machine=machines.add(), **options), members)

    return make


@pytest.fixture
def make_sites(make_broker):
    """Make clusters with an active site and a standby site."""
    with contextlib.ExitStack() as stack:
        yield lambda **options: stack.enter_context(contextlib.closing(TwoSites(make_broker, **options)))
