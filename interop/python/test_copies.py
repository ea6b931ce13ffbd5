"""A queue copies its messages with `copy_to`."""

import re
import time

import pytest

from harness import Coordinator, Refused, await_idle, eventually, proves
from harness.imports import connect, import_into
from harness.rest import Rest
from harness.users import PASSWORD, user


def bodies(broker, address, **options):
    return [message.body for message in broker.connect(**options).receiver(address, browse=True).drain()]


def depths(broker, *queues):
    return [broker.depth(queue, "queues") for queue in queues]


def audited(broker, **settings):
    """The queue q must copy to audit, which has these settings."""
    broker.queues("audit", **settings)
    broker.queues("q", copy_to="audit", copy_required=True)
    return broker


def test_a_copy_has_the_message_without_its_expiry_and_reports_and_outlasts_a_crash(broker):
    audited(broker).queues("reports")
    fields = {"id": "m1", "priority": 7, "reply_to": "reports", "properties": {"postroad_report": "coa, cod"}}
    broker.connect().sender("q").send("x", durable=True, ttl=3600, expiry_time=time.time() + 3600, **fields)
    broker.restart()
    client = broker.connect()
    copy = client.receiver("audit", credit=1).receive()
    assert (copy.body, copy.wire.id, copy.wire.priority, copy.wire.ttl, copy.wire.expiry_time) == ("x", "m1", 7, 0, 0)
    copy.accept()
    assert client.receiver("q", credit=1).receive().wire.ttl > 0
    await_idle(broker)
    assert depths(broker, "reports") == [1]
    proves("QU-24")


def test_a_full_or_missing_destination_refuses_only_a_required_copy(broker):
    audited(broker, capacity=1).queues("lenient", copy_to="audit")
    client = broker.connect()
    sender = client.sender("q")
    sender.send(0)
    with pytest.raises(Refused, match="QUEUE_FULL"):
        sender.send(1)
    client.sender("lenient").send(2)
    assert depths(broker, "q", "lenient", "audit") == [1, 1, 1]
    broker.api.must("DELETE", "queues", "audit", query="?discard=true")
    with pytest.raises(Refused, match="QUEUE_NOT_FOUND"):
        sender.send(3)
    client.sender("lenient").send(4)
    assert [broker.show("queues", name)["copies_dropped_total"] for name in ("q", "lenient")] == [0, 2]
    proves("QU-24")


def test_a_refused_or_duplicate_message_has_no_copy(broker):
    audited(broker, capacity=2).api.must("PATCH", "queues", "q", body={"capacity": 1, "publisher_dedupe": "message-id"})
    sender = broker.connect().sender("q")
    sender.send(0, id="a")
    with pytest.raises(Refused, match="QUEUE_FULL"):
        sender.send(1, id="b")
    broker.connect().sender("audit").send("fills it")
    sender.send(0, id="a")
    assert bodies(broker, "audit") == [0, "fills it"]


def test_a_destination_that_evicts_keeps_the_newest_copies(broker):
    audited(broker, capacity=2, honour_capacity=False).connect().sender("q").send_all(range(5))
    eventually(lambda: bodies(broker, "audit"), [3, 4])


def test_a_transaction_reserves_room_and_copies_at_its_commit(broker):
    client = audited(broker, capacity=2).connect()
    coordinator, sender = Coordinator(client), client.sender("q")
    undone = coordinator.begin()
    undone.send(sender, "a", "b", durable=True)
    with pytest.raises(Refused, match="QUEUE_FULL"):
        client.sender("audit").send("no room")
    undone.roll_back()
    done = coordinator.begin()
    done.send(sender, "c", "d", durable=True, expiry_time=time.time() + 3600)
    assert depths(broker, "q", "audit") == [0, 0]
    done.commit()
    broker.restart()
    assert bodies(broker, "q") == ["c", "d"]
    assert [(it.body, it.wire.expiry_time) for it in broker.connect().receiver("audit").drain()] == [("c", 0), ("d", 0)]
    proves("QU-24")


@pytest.mark.parametrize("required", [False, True])
def test_a_commit_fails_without_the_destination_of_a_required_copy(broker, required):
    audited(broker).api.must("PATCH", "queues", "q", body={"copy_required": required})
    client = broker.connect()
    transaction = Coordinator(client).begin()
    transaction.send(client.sender("q"), "x")
    broker.api.must("DELETE", "queues", "audit", query="?discard=true&force=true")
    if required:
        with pytest.raises(Refused, match="TXN_ROLLED_BACK"):
            transaction.commit()
    else:
        transaction.commit()
    assert depths(broker, "q") == [0 if required else 1]


def test_a_copy_is_not_copied_again(broker):
    broker.channels("log")
    broker.queues("a", copy_to="b")
    broker.queues("b", copy_to="a")
    broker.queues("joined", copy_to="log")
    broker.join("log", "joined")
    client = broker.connect()
    for queue in ("a", "joined"):
        client.sender(queue).send("x")
    assert broker.stored("queue:a", "queue:b", "log", "queue:joined") == [1, 1, 1, 2]
    proves("QU-24")


def test_a_retried_dead_letter_is_not_copied_again(broker):
    client = audited(broker).connect()
    client.sender("q").send("x", durable=True)
    consumer = client.receiver("q")
    consumer.credit(1)
    consumer.receive().reject()
    eventually(lambda: depths(broker, "DLQ"), [1])
    assert broker.cli("dlq", "retry", "--all").returncode == 0
    assert depths(broker, "q", "audit") == [1, 1]


def test_a_join_waits_for_the_room_of_a_required_copy(broker):
    audited(broker, capacity=1).channels("source")
    broker.join("source", "q")
    client = broker.connect()
    client.sender("source").send_all(range(3))
    auditor = client.receiver("audit")
    assert [auditor.accept(1)[0] for _ in range(3)] == [0, 1, 2]
    assert bodies(broker, "q") == [0, 1, 2]


def test_a_forwarded_message_is_copied_by_the_first_queue_that_copies(make_broker):
    plain, first, last = make_broker(name="P"), audited(make_broker(name="F")), audited(make_broker(name="L"), capacity=1)
    plain.queues("q")
    for broker in (plain, first):
        broker.link(last, exclude=[{"kind": "queue", "match": "audit"}])
    consumer = last.connect().receiver("q")
    first.connect().sender("q").send("copied at F", durable=True)
    assert consumer.accept(1) == ["copied at F"]
    assert (bodies(first, "audit"), bodies(last, "audit")) == (["copied at F"], [])
    plain.connect().sender("q").send_all(range(2), durable=True)
    consumer.credit(2)
    auditor = last.connect().receiver("audit")
    assert auditor.accept(1) + auditor.accept(1) == [0, 1]
    assert [it.body for it in consumer.take(2)] == [0, 1]
    proves("QU-24")


def test_copies_between_two_brokers_do_not_loop(make_broker):
    here, there = make_broker(name="H"), make_broker(name="T")
    here.link(there)
    here.queues("q", copy_to="q@T", copy_required=True)
    there.queues("q", copy_to="q@H")
    here.connect().sender("q").send("x", durable=True)
    await_idle(here, there)
    assert depths(here, "q") + depths(there, "q") == [1, 1]


def test_setting_a_copy_needs_permissions_and_sending_needs_none_for_it(make_broker):
    broker = make_broker(user("root") + user("team", "teams") + '[[queue]]\nname = "q"\n[[queue]]\nname = "audit"\n')
    broker.api.login = ("root", PASSWORD)
    team = Rest(broker.http_port)
    team.login = ("team", PASSWORD)

    def status_with(on_queue, on_audit):
        for queue, allow in (("q", on_queue), ("audit", on_audit)):
            broker.api.must("PUT", "authorities", queue, body={"who": "group:teams", "queue": queue, "allow": ["view", *allow]})
        return team.call("PATCH", "queues", "q", body={"copy_to": "audit", "copy_required": True}).status

    assert status_with(["manage"], ["send"]) == 403
    assert status_with(["manage", "browse"], []) == 403
    assert status_with(["manage", "browse"], ["send"]) == 200
    assert status_with(["send"], []) == 403
    broker.connect(user="team", password=PASSWORD).sender("q").send("x")
    assert depths(broker, "q", "audit") == [1, 1]
    proves("QU-24")


def test_a_cluster_copies_through_a_follower_and_a_failover(make_cluster):
    cluster = make_cluster()
    follower = audited(cluster.followers()[0])
    follower.connect().sender("q").send_all(range(3), durable=True)
    cluster.kill_leader()
    eventually(lambda: follower.api.call("GET", "queues", "q").status, 200)
    follower.connect().sender("q").send(3, durable=True)
    assert bodies(follower, "q") == bodies(follower, "audit") == [0, 1, 2, 3]


def test_a_streaming_queue_of_ibm_mq_copies_to_the_topic_of_an_alias(make_broker):
    broker = make_broker(start=False)
    import_into(broker, "mqsc", """
        DEFINE QLOCAL(PAY) STREAMQ(ALL) STRMQOS(MUSTDUP)
        DEFINE QALIAS(ALL) TARGTYPE(TOPIC) TARGET(PAYMENTS)
        DEFINE TOPIC(PAYMENTS) TOPICSTR('payments')
        DEFINE QLOCAL(AUDIT) STREAMQ(ALL)
        DEFINE SUB(AUDIT) TOPICOBJ(PAYMENTS) DEST(AUDIT)""")
    connect(broker.start()).sender("PAY").send("x", durable=True)
    await_idle(broker)
    assert (depths(broker, "PAY", "AUDIT"), broker.show("queues", "PAY")["copy_required"]) == ([1, 1], True)


@pytest.mark.parametrize(("target", "codes"), [("alias", []), ("q@B", []), ("missing", ["DESTINATION_NOT_FOUND"]), ("q", ["CONFLICT"])])
def test_check_finds_a_destination_that_gets_no_copies(make_broker, target, codes):
    broker = make_broker(f'[[queue]]\nname = "q"\ncopy_to = "{target}"\n[[alias]]\nname = "alias"\ntarget = "DLQ"', start=False)
    done = broker.cli("check", broker.config)
    assert re.findall(r"\[([A-Z_]+)\]: .*copy_to", done.stdout + done.stderr) == codes


def test_a_queue_that_requires_a_copy_accepts_no_copies(broker):
    audited(broker).queues("own", copy_to="q")
    broker.queues("strict", copy_to="q", copy_required=True)
    client = broker.connect()
    client.sender("own").send("x")
    with pytest.raises(Refused, match="Q_TYPE"):
        client.sender("strict").send("x")
    assert depths(broker, "own", "strict", "q", "audit") == [1, 0, 0, 0]
    proves("QU-24")


def dead_letter(broker, queue, **fields):
    """Send a message and reject it."""
    client = broker.connect()
    client.sender(queue).send("x", durable=True, **fields)
    client.receiver(queue, credit=1).receive().reject()
    await_idle(broker)


@pytest.mark.parametrize("nowhere", ["missing", "topic://unheard"])
def test_a_message_without_a_copy_is_copied_by_the_next_queue(broker, nowhere):
    audited(broker).queues("own", copy_to=nowhere)
    dead_letter(broker, "own")
    assert broker.cli("dlq", "forward", "q", "--all").returncode == 0
    assert depths(broker, "q", "audit") == [1, 1]
    proves("QU-24")


@pytest.mark.parametrize("copy_to", ["secret", "sec{name}"])
def test_a_policy_needs_the_permission_for_a_channel_that_gets_its_copies(make_broker, copy_to):
    broker = make_broker(user("root") + user("team", "teams") + '[[channel]]\nname = "secret"\n')
    broker.api.login = ("root", PASSWORD)
    team = Rest(broker.http_port)
    team.login = ("team", PASSWORD)
    rights = ["view", "manage", "browse", "send"]
    grants = {"b": {"allow": rights[:2]}, "q": {"queue": ">", "allow": rights}, "t": {"topic": "SYSTEM.BASE.TOPIC", "allow": rights}}
    for name, grant in grants.items():
        broker.api.must("PUT", "authorities", name, body={"who": "group:teams", **grant})
    policy = {"queue": "ret", "copy_to": copy_to}
    team.must("PUT", "policies", "p", body=policy)
    team.must("DELETE", "policies", "p")
    broker.api.must("PUT", "authorities", "no", body={"who": "group:teams", "topic": "secret", "deny": ["send"]})
    assert team.call("PUT", "policies", "p", body=policy).status == 403


def test_a_repaired_reply_address_causes_no_second_copy(broker):
    dead_letter(audited(broker), "q", reply_to="old")
    broker.api.must("POST", "queues", "DLQ", "messages", 1, "resend", body={"reply_to": "new"})
    assert depths(broker, "q", "audit") == [1, 1]


def copying_elsewhere(broker, copy_to="other"):
    """The queue own copies elsewhere, beside the audited queue q."""
    audited(broker).queues("other")
    broker.queues("own", copy_to=copy_to)
    return broker


def move(broker, source, target):
    return broker.api.call("POST", "queues", source, "messages", 1, "resend", body={"to": target})


@pytest.mark.parametrize("source", ["own", "DLQ"])
def test_a_message_that_another_queue_has_copied_is_copied_after_a_move(broker, source):
    copying_elsewhere(broker)
    if source == "DLQ":
        dead_letter(broker, "own")
    else:
        broker.connect().sender("own").send("x")
    assert move(broker, source, "q").status == 200
    assert depths(broker, "other", "q", "audit") == [1, 1, 1]
    proves("QU-24")


def test_a_dead_letter_that_is_moved_back_to_its_queue_is_not_copied_again(broker):
    dead_letter(audited(broker), "q")
    assert move(broker, "DLQ", "q").status == 200
    assert depths(broker, "q", "audit") == [1, 1]


def test_a_dead_letter_of_another_queue_is_copied_after_a_join(broker):
    broker.api.must("PUT", "policies", "p", body={"queue": "own", "dead_letter_queue": "topic://dead"})
    copying_elsewhere(broker).channels("dead")
    broker.join("dead", "q")
    dead_letter(broker, "own")
    eventually(lambda: depths(broker, "other", "q", "audit"), [1, 1, 1])
    proves("QU-24")


def test_a_queue_that_requires_a_copy_refuses_a_moved_copy(broker):
    copying_elsewhere(broker).connect().sender("own").send("x")
    assert move(broker, "other", "q").body["code"] == "Q_TYPE"
    assert depths(broker, "other", "q") == [1, 0]
    proves("QU-24")


@pytest.mark.parametrize("path", ["join", "link"])
def test_a_copy_that_reaches_a_queue_that_requires_a_copy_is_a_dead_letter(make_broker, path):
    broker = audited(make_broker(name="B"))
    source = broker if path == "join" else make_broker(name="A")
    if path == "join":
        broker.channels("log")
        broker.join("log", "q")
    else:
        source.link(broker)
    target = "log" if path == "join" else "q@B"
    source.queues("own", copy_to=target)
    client = source.connect()
    client.sender("own").send("copy", durable=True)
    client.sender(target).send("behind it", durable=True)
    eventually(lambda: bodies(broker, "q"), ["behind it"])
    assert (bodies(broker, "audit"), bodies(broker, "DLQ")) == (["behind it"], ["copy"])
    proves("QU-24")


def test_a_queue_that_is_mirrored_to_a_topic_accepts_copies(broker):
    broker.channels("mirror")
    broker.queues("q", "reader", copy_to="topic://mirror", copy_required=True)
    broker.join("mirror", "reader")
    broker.connect().sender("q").send("x")
    await_idle(broker)
    assert broker.stored("mirror", "queue:reader", "queue:DLQ") == [1, 1, 0]
    proves("QU-24")


@pytest.mark.parametrize("prefix", ["topic://", ""])
def test_a_policy_that_gives_too_long_a_name_refuses_sends(broker, prefix):
    policy = {"queue": ">", "copy_to": prefix + "VirtualTopic.Mirror.{name}", "copy_required": True}
    broker.queues("q" * 240)
    broker.api.must("PUT", "policies", "p", body=policy)
    broker.restart()
    with pytest.raises(Refused, match="requires a copy"):
        broker.connect().sender("q" * 240).send("x")
    proves("QU-24")


@pytest.mark.parametrize("required", [False, True])
def test_persistent_copies_stop_at_the_storage_limit(make_broker, required):
    broker = make_broker('[limits]\nmax_stored = "1MiB"')
    broker.queues("audit")
    broker.queues("q", type="reliable", copy_to="audit", copy_required=required)
    sender, refusals = broker.connect().sender("q"), []
    for _ in range(20):
        try:
            sender.send(bytes(200_000), durable=True)
        except Refused as refusal:
            refusals.append(str(refusal))
    assert 5 <= depths(broker, "audit")[0] <= 6
    assert bool(refusals) == required
    assert all("DISK_FULL" in it for it in refusals)
    proves("QU-24")


def test_a_commit_fails_if_a_required_copy_now_leads_nowhere(broker):
    client = audited(broker).connect()
    transaction = Coordinator(client).begin()
    transaction.send(client.sender("q"), "x")
    broker.api.must("PATCH", "queues", "q", body={"copy_to": "missing"})
    with pytest.raises(Refused, match="TXN_ROLLED_BACK"):
        transaction.commit()
    assert depths(broker, "q", "audit") == [0, 0]
    proves("QU-24")


def test_persistent_copies_leave_the_disk_reserve_to_administrators(make_broker):
    broker = make_broker(user("root") + user("team", "teams") + '[limits]\nadmin_disk = "1000000GiB"\n')
    broker.api.login = ("root", PASSWORD)
    broker.queues("audit")
    broker.queues("q", type="reliable", copy_to="audit", copy_required=True)
    broker.api.must("PUT", "authorities", "q", body={"who": "group:teams", "queue": "q", "allow": ["send"]})
    eventually(lambda: "only administrators can store messages" in broker.tail())
    sender = broker.connect(user="team", password=PASSWORD).sender("q")
    sender.send(bytes(2 << 20), durable=True)
    with pytest.raises(Refused, match="DISK_FULL"):
        sender.send("x", durable=True)
