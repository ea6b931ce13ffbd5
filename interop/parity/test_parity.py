"""Saved scenarios, and fixed seeds."""

import contextlib
import pathlib
from concurrent.futures import ThreadPoolExecutor

import deployment
import pytest
from driver import Driver
from features import ALL
from generator import Generator, generate
from harness.launcher import IS_CLUSTER
from judge import judge, shrink
from run import Run
from scenario import Scenario

# Few and short seeds that together use every feature.
SEEDS = [325, 344, 374, 848, 951, 1017, 1111, 1576, 1644, 1657, 1832, 2325, 2405]
SCENARIOS = {file.stem: Scenario.load(file) for file in sorted(pathlib.Path(__file__).parent.glob("scenarios/*.json"))}
SCENARIOS.update({f"seed-{seed}": generate(seed, ALL) for seed in SEEDS})
# A run mostly waits. With clusters it has up to nine brokers.
JOBS = 2 if IS_CLUSTER else 6


@pytest.fixture(scope="module")
def driver(tmp_path_factory):
    with contextlib.closing(Driver(tmp_path_factory.mktemp("parity"))) as driver:
        yield driver


def test_a_wrong_import_is_found(driver, monkeypatch):
    configure = deployment.Site.configure

    def with_priorities(site, *arguments):
        configure(site, *arguments)
        site.postroad.config.write_text(site.postroad.config.read_text().replace("max_priority = 0", "max_priority = 9"))

    monkeypatch.setattr(deployment.Site, "configure", with_priorities)
    send = {"op": "send", "name": "s", "site": 0, "to": "q", "count": 5, "priorities": True}
    verdict = judge(driver, Scenario(history=[send, {"op": "subscribe", "name": "c", "site": 0, "from": "q"}]))
    assert (verdict.kind, list(verdict.differences)) == ("different", ["c receives s"])


def test_a_failover_subscriber_of_two_topics_of_one_send_makes_no_dead_letter(driver):
    """ActiveMQ and Postroad choose different ones of the two topics, so this is no scenario for the judge."""
    history = [
        {"op": "subscribe", "name": "c", "site": 0, "from": "topic://t.*", "durable": "c", "failover": True},
        {"op": "subscribe", "name": "dead", "site": 0, "from": "ActiveMQ.DLQ"},
        {"op": "send", "name": "s", "site": 0, "to": "topic://t.a,topic://t.b", "count": 5},
    ]
    reference = Run(driver, Scenario(history=history), "activemq").play()
    for run in (reference, Run(driver, Scenario(history=history), "postroad", reference).play()):
        assert {key: len(stream) for key, stream in run.outcome.items() if "receives" in key} == {"c receives s": 5}


@pytest.fixture(scope="module")
def verdicts(driver, request):
    selected = [item.callspec.params["name"] for item in request.session.items if "verdicts" in item.fixturenames]
    with ThreadPoolExecutor(JOBS) as pool:
        yield {name: pool.submit(judge, driver, SCENARIOS[name]) for name in selected}


@pytest.mark.parametrize("name", SCENARIOS)
def test_applications_see_the_same(verdicts, name):
    verdict = verdicts[name].result()
    assert verdict.kind == "same", str(verdict)


def test_the_seeds_use_every_feature():
    used = set()
    for seed in SEEDS:
        generator = Generator(seed, ALL)
        generator.build()
        used |= generator.used
    assert used == set(ALL)


def test_shrinking_keeps_only_what_a_difference_needs():
    small = shrink(generate(1, ALL), lambda scenario: any(op.get("count", 0) >= 2 for op in scenario.history))
    assert (small.sites, small.settings, len(small.history)) == (1, [], 1)
    assert small.history[0]["count"] in (2, 3)
