"""The test kit's wait for an idle network. What follows a wait is asserted at once, without polling."""

import contextlib

import pytest

from harness import Line, await_idle


def demand(broker):
    return {it["name"] for it in broker.api.must("GET", "network", "demand")["items"]}


@pytest.fixture
def chain(make_broker):
    """A - B - C, and the slow connection between B and C."""
    a, b, c = brokers = [make_broker('[[queue]]\nname = "jobs"', name=name) for name in "ABC"]
    with contextlib.closing(Line(c.amqp_port, delay_s=0.1)) as line:
        a.link(b, prefetch=5)
        b.link(c, address=[line.url], dead="60s", prefetch=5)
        await_idle(*brokers)
        yield a, b, c, line


def test_demand_and_its_withdrawal_have_reached_every_broker(chain):
    a, b, c, _ = chain
    receiver = c.connect().receiver("jobs")
    await_idle(a, b, c)
    assert demand(a) == {"jobs"}
    assert [it["state"] for it in b.api.must("GET", "network", "routes", "jobs")["items"] if it["link"] == "C"] == ["open"]
    receiver.close()
    await_idle(a, b, c)
    assert demand(a) == set()


def test_messages_have_moved_as_far_as_credit_allows(chain):
    a, b, c, _ = chain
    receiver = c.connect().receiver("jobs")
    a.connect().sender("jobs").send_all(range(20), durable=True)
    await_idle(a, b, c)
    assert [it.depth("jobs", "queues") for it in (a, b, c)] == [10, 5, 5]
    receiver.accept(5)
    receiver.client.round_trip()
    await_idle(a, b, c)
    assert [it.depth("jobs", "queues") for it in (a, b, c)] == [5, 5, 5]


def test_publications_are_no_longer_kept_for_a_distant_subscriber(chain):
    a, b, c, _ = chain
    c.connect("app").receiver("news", capability="topic", name="audit", durable=True)
    await_idle(a, b, c)
    a.connect().sender("news", capability="topic").send("one", durable=True)
    await_idle(a, b, c)
    assert [it["depth"] for it in a.api.must("GET", "queues")["items"] if it["name"].startswith("$kept/")] == [0]


def test_a_lost_broker_is_noticed_and_gets_its_backlog_when_it_returns(chain):
    a, b, c, _ = chain
    c.kill()
    await_idle(a, b)
    assert [it["name"] for it in a.api.must("GET", "network", "topology")["brokers"] if it["via"]] == ["B"]
    a.connect().sender("jobs@C").send_all(range(20), durable=True)
    await_idle(a, b)
    # After a restart, the backlog has to be read from disk.
    await_idle(a, b.restart(), c.start())
    assert c.depth("jobs", "queues") == 20


def test_a_failure_names_the_broker_and_the_link(chain):
    a, b, c, line = chain
    sender = b.connect().sender("jobs@C")
    sender.send("confirmed")
    await_idle(a, b, c)
    with pytest.raises(AssertionError, match="B: link 'C' is connected to a broker that is not listed"):
        await_idle(a, b, within=0)
    line.hold("back")
    sender.send("unconfirmed")
    assert c.connect().receiver("jobs").accept(2) == ["confirmed", "unconfirmed"]
    with pytest.raises(AssertionError, match="B: link 'C' has 1 unconfirmed"):
        await_idle(a, b, c, within=0)
    c.kill()
    with pytest.raises(AssertionError, match=f":{c.http_port} does not report"):
        await_idle(a, b, c, within=0)


def test_a_broker_with_users_needs_credentials(make_broker):
    broker = make_broker('[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p@ss"')
    with pytest.raises(AssertionError, match="status 401"):
        await_idle(broker, within=0)
    broker.api.login = ("root", "p@ss")
    await_idle(broker)
