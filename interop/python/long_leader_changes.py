"""Changes of leader that take too long for each run of CI: XA under Narayana, the manual's URLs, links, and repeated failures."""

import subprocess
import time

import pytest

from harness import Cluster, eventually, proves
from harness.applications import QUEUES, Applications, java_command
from harness.openwire import listener
from harness.ports import free_ports
from test_generated_maintenance import LOGIN, await_leader, start_members


@pytest.mark.parametrize(
    ("work", "outcome", "depths"),
    [("sends", "committed", [1, 1]), ("receives", "rolled back", [1, 0]), ("listens", "rolled back", [1, 0])],
)
def test_a_branch_is_resent_to_the_next_leader(make_broker, tmp_path, work, outcome, depths):
    ports = free_ports(3)
    configs = map(listener, ports)
    cluster = Cluster(lambda arguments: make_broker(next(configs), arguments))
    leader, (successor, _) = cluster.leader(), cluster.followers()
    leader.queues("in", "out", "idle")
    leader.connect().sender("in").send("pay", durable=True)
    command = [*java_command("ResentXa.java", tmp_path), f"failover:(tcp://127.0.0.1:{ports[2]})", work]
    with subprocess.Popen(command, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:
        try:
            assert "ended\n" in iter(java.stdout.readline, "")
            cluster.hand_over(successor)
            assert java.communicate("\n", timeout=60)[0].splitlines()[-1] == outcome
        finally:
            java.kill()
    assert [successor.depth(queue, "queues") for queue in ("in", "out")] == depths
    proves("OW-15")


def test_the_urls_of_the_manual_survive_crashes_of_the_leader(make_broker, tmp_path):
    """A crash may repeat a message outside XA, lose a reply, and leave the outcome of a local commit unknown."""
    flows = ["openwire", "xa", "xa-forwarded"]
    members, openwire_ports = start_members(make_broker)
    members[0].queues(*QUEUES, "held")
    with Applications(members, LOGIN, seed=6) as applications:
        applications.start(openwire_ports, tmp_path)
        ledger = applications.ledger
        for _ in range(4):
            ledger.await_progress(flows)
            await_leader(members).restart("kill")
        ledger.await_progress(flows)
        applications.stop_producers()
        eventually(lambda: [flow for flow in ledger.lost() if flow in flows], [], 90)
        assert not {"xa", "xa-forwarded"} & {*ledger.duplicates()}
    proves("OW-15")


def test_a_peer_gets_each_carried_event_once(make_broker):
    cluster, far = Cluster(lambda arguments: make_broker(arguments=arguments)), make_broker(name="far")
    leader, (successor, _) = cluster.leader(), cluster.followers()
    for broker in (leader, far):
        broker.channels("events")
    leader.link(far)
    leader.join("events", "events@far")
    sender = leader.connect().sender("events")
    sender.send_all(range(100), durable=False)
    eventually(lambda: far.depth("events"), 100)
    leader.api.must("POST", "links", "far", "stop")
    sender.send_all(range(100, 4_000), durable=False)
    cluster.hand_over(successor)
    successor.api.must("POST", "links", "far", "start")
    successor.connect().sender("events").send(4_000, durable=True)
    eventually(lambda: far.depth("events"), 4_001)
    assert [message.body for message in far.contents("events")] == list(range(4_001))
    assert far.show("channels", "events")["deduplicated_total"] == 0
    proves("MEM-24")


def test_a_member_that_keeps_failing_waits_longer_for_its_turn(make_broker):
    def seconds_until_it_leads_again():
        cluster.kill_leader()
        began = time.monotonic()
        preferred.start()
        eventually(lambda: cluster.leader() is preferred, True, 60)
        cluster.await_whole()
        return time.monotonic() - began

    preferred = make_broker("[cluster]\npriority = 9")
    cluster = Cluster(lambda arguments: make_broker(arguments=arguments), [preferred])
    waits = [seconds_until_it_leads_again() for _ in range(3)]
    assert waits[0] < 15 <= waits[1] < 30 <= waits[2], waits
    proves("MEM-2")
