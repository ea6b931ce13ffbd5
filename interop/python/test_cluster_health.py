"""A cluster with one unhealthy member: its disk is slow, hangs, fails or is too small, or it has been away."""

import json
import signal

import pytest

from harness import Cluster, Refused, eventually, freeze, proves
from harness.disks import HANGS_MS, set_fault, small_disk, with_faulty_disk
from harness.line import Line


def alarms(broker):
    series = broker.metrics().items()
    return {name.split('"')[1] for name, count in series if name.startswith("postroad_alarms{") and count}


def fill(broker, queue, megabytes):
    sent = broker.cli("send", queue, "--count", str(10 * megabytes), "--size", "100000", "--url", broker.url)
    assert sent.returncode == 0, sent.stderr


def state(cluster, member):
    return (cluster.shown(member)["health"] or {})["state"]


@pytest.fixture
def faulty(make_broker):
    cluster = Cluster(lambda words: with_faulty_disk(make_broker(arguments=words, start=False)).start())
    cluster.leader().queues("q")
    return cluster


@pytest.fixture
def with_third(make_broker):
    """A cluster with a third member that the test has prepared."""
    def form(third, config=""):
        first = make_broker(config)
        third.arguments = ["--join", first.api.root]
        return Cluster(None, [first, make_broker(config, third.arguments), third.start()])

    return form


def test_slow_disks_elect_a_leader_and_raise_an_alarm(faulty):
    leader, followers = faulty.leader(), faulty.followers()
    for member in followers:
        set_fault(member, sync_ms=1200)
    leader.kill()
    eventually(lambda: followers[0].cli("send", "q", "x").returncode, 0, 60)
    eventually(lambda: "MEMBER_SLOW" in alarms(faulty.leader()))
    for member in followers:
        set_fault(member, sync_ms=0)
    eventually(lambda: [state(faulty, member) for member in followers], ["ok", "ok"])
    proves("MEM-19")


@pytest.mark.parametrize("fault", ["sync_ms", "read_ms", "read_errors"])
def test_a_leader_whose_disk_hangs_or_fails_closes_its_clients_and_returns_later(faulty, fault):
    first, (leader, _) = faulty.leader(), faulty.followers()
    first.connect().sender("q").send("stored", durable=True)
    # A member that has followed has no message in memory.
    faulty.hand_over(leader)
    client = leader.connect()
    receiver = client.receiver("q")
    set_fault(leader, **{fault: HANGS_MS})
    receiver.credit(1)
    with pytest.raises((Refused, ConnectionError)):
        client.wait(lambda: False, "the end of the connection")
    eventually(lambda: faulty.leader() is not leader)
    assert faulty.leader().connect().receiver("q").accept(1) == ["stored"]
    assert fault == "read_errors" or not leader.ready()
    set_fault(leader, **{fault: 0})
    faulty.await_whole()
    proves("MEM-20")


def test_a_read_error_that_passes_makes_no_dead_letter(make_broker):
    broker = with_faulty_disk(make_broker(start=False)).start()
    broker.queues("q")
    broker.connect().sender("q").send("stored", durable=True)
    broker.restart()
    # The first write after a start reads the journal's last block, and a failed write stops the broker.
    broker.queues("written")
    set_fault(broker, read_errors=1)
    client = broker.connect()
    receiver = client.receiver("q", credit=1)
    client.round_trip()
    eventually(lambda: "os error 5" in broker.tail())
    set_fault(broker, read_errors=0)
    assert [message.body for message in receiver.take(1)] == ["stored"]
    assert broker.depth("DLQ", "queues") == 0


def test_a_longer_failure_timeout_outlasts_a_pause_of_the_leader(make_broker, with_third):
    cluster = with_third(make_broker(start=False), '[cluster]\nfailure_timeout = "20s"\n')
    leader, _, third = cluster.members
    leader.queues("q")
    client = leader.connect()
    client.sender("q").send("not persistent")
    freeze(leader.process)
    # The third member's connection times out after 2 s, which is later than an election with its own setting.
    before = third.tail(1000).count("a member is unreachable")
    eventually(lambda: third.tail(1000).count("a member is unreachable") > before)
    leader.process.send_signal(signal.SIGCONT)
    assert client.receiver("q").accept(1) == ["not persistent"]


def test_a_member_is_ready_and_another_can_stop_only_when_it_has_caught_up(make_broker, with_third, request):
    third = make_broker(start=False)
    line = Line(third.http_port)
    request.addfinalizer(line.close)
    third.configure(f'[cluster]\nadvertise = "127.0.0.1:{line.port}"\n')
    third.config.write_text(third.config.read_text().replace("[storage]", '[storage]\nwarn_below = "1000000GiB"'))
    cluster = with_third(third)
    leader, second, _ = cluster.members
    eventually(lambda: "DISK_LOW" in alarms(leader))
    leader.queues("q")
    third.stop()
    assert [second.cli("member", "can-stop", name).returncode for name in (second.api.root, "3", "9")] == [1, 0, 2]
    fill(leader, "q", 5)
    line.width = 50_000
    third.launch()
    eventually(lambda: (cluster.listed()[2]["health"] or {})["state"], "catching_up")
    assert not third.ready()
    assert second.cli("member", "can-stop", "2").returncode == 1
    line.width = None
    assert second.cli("member", "can-stop", "2", "--wait", "30s").returncode == 0
    assert third.ready()
    listed = json.loads(second.cli("member", "list", "--json").stdout)["items"]
    assert all(member["health"]["machine"]["disk_free_bytes"] > 0 for member in listed)
    proves("MEM-21", "MEM-22")


def test_a_member_without_space_stays_up_and_recovers_when_the_backlog_goes(make_broker, with_third):
    third = make_broker(start=False)
    with small_disk(third, 48):
        cluster = with_third(third)
        leader = cluster.leader()
        leader.queues("kept", "backlog")
        fill(leader, "kept", 12)
        fill(leader, "backlog", 50)
        eventually(lambda: "MEMBER_DISK_FULL" in alarms(cluster.leader()))
        eventually(third.ready, False)
        assert leader.cli("queue", "purge", "backlog", "--all").returncode == 0
        eventually(lambda: state(cluster, third), "ok")
        cluster.hand_over(third)
        assert len(third.connect().receiver("kept").accept(120)) == 120
    proves("MEM-18")
