"""`queue export` and `queue import` are inverses, and dead letters are grouped by their causes."""

import json
import random
import subprocess
import sys
import time
import uuid

import proton
import pytest

from harness import eventually, symbol
from harness.broker import BINARY

PROPERTIES_SECTION = b"\x00\x53\x73"


def must(broker, *words):
    done = broker.cli(*map(str, words))
    assert done.returncode == 0, done.stderr
    return done.stdout


def load(broker, queue, data, *words):
    file = broker.folder / "import.jsonl"
    file.write_bytes(data if isinstance(data, bytes) else data.encode())
    return broker.cli("queue", "import", queue, str(file), *words)


def any_text(chance, sizes=(0, 1, 20)):
    return "".join(chance.choices('ab "\\\n\r\t{}[],ä€😀\x7f\x85\u2028\ufeff', k=chance.choice(sizes)))


def any_scalar(chance):
    return chance.choice(
        [
            any_text(chance),
            chance.random(),
            proton.float32(0.5),
            proton.short(-3),
            proton.ulong(2**64 - 1),
            2**53 + 1,
            True,
            None,
            uuid.UUID(int=chance.getrandbits(128)),
            chance.randbytes(5),
            proton.timestamp(7),
        ]
    )


def any_message(chance, number):
    bodies = [
        any_text(chance, (0, 9, 70_000)),
        any_text(chance).encode(),
        chance.randbytes(chance.choice([0, 9, 70_001])),
        any_scalar(chance),
        [any_scalar(chance), {any_text(chance): any_scalar(chance)}],
    ]
    properties = {f"p{any_text(chance)}": any_scalar(chance) for _ in range(chance.randrange(3))}
    properties |= chance.choice([{}, {"_AMQ_DUPL_ID": str(number)}, {"AMQ_SCHEDULED_DELAY": 1}])
    return {
        "body": chance.choice(bodies),
        "inferred": chance.random() < 0.5,
        "id": chance.choice([number, f"m{number}", uuid.UUID(int=number)]),
        "properties": properties,
        "priority": chance.randrange(10),
        "durable": True,
        "subject": any_text(chance),
        "annotations": {symbol("x-opt-own"): any_text(chance)},
    }


def contents(broker, queue):
    """The messages as a consumer sees them, without their origins: an imported message is a new event."""
    with broker.connect() as client:
        messages = client.receiver(queue, browse=True).drain()
        return [
            (
                it.raw[it.raw.index(PROPERTIES_SECTION) :],
                it.wire.priority,
                it.wire.durable,
                {key: value for key, value in it.annotations.items() if "-origin-" not in key},
            )
            for it in messages
        ]


@pytest.mark.parametrize("seed, encoding", [(0, "utf-8"), (1, "utf-16"), (2, "utf-16"), (3, "utf-8-sig")])
def test_any_queue_is_the_same_after_export_purge_and_import(make_broker, seed, encoding):
    broker = make_broker(
        '[[queue]]\nname = "jobs"\npublisher_dedupe = "message-id"\n[[subscription]]\nname = "s"\ntopic = "dev/#"\nto = "jobs"\n'
    )
    chance, client = random.Random(seed), broker.connect()
    senders = [client.sender(address) for address in ("jobs", "topic://dev/1", "topic://dev/2/ä")]
    for number in range(60):
        chance.choice(senders).send(**any_message(chance, number))
    eventually(lambda: broker.depth("jobs", "queues"), 60)
    for message in client.receiver("jobs").take(20):
        message.reject(description=any_text(chance))
    eventually(lambda: broker.depth("jobs", "queues"), 40)
    client.close()
    for queue, count in [("jobs", 40), ("DLQ", 20)]:
        before, export = contents(broker, queue), must(broker, "queue", "export", queue)
        must(broker, "queue", "purge", queue, "--all")
        lines = [json.loads(line) for line in export.split("\n")[:-1]]
        # Other tools escape, indent and reorder.
        text = [export, json.dumps(lines, indent=1), "\r\n".join(json.dumps(dict(reversed(it.items()))) for it in lines), export][seed]
        done = load(broker, queue, text.encode(encoding), "--json")
        assert (done.stderr, json.loads(done.stdout or "0")) == ("", {"imported": count})
        broker.restart()
        assert must(broker, "queue", "export", queue) == export
        assert contents(broker, queue) == before
    must(broker, "dlq", "retry", "--all")
    assert broker.depths("queue:jobs", "queue:DLQ") == [60, 0]


def test_duplicates_are_named_and_not_counted(broker):
    broker.queues("jobs", publisher_dedupe="message-id")
    done = load(broker, "jobs", '{"message_id": 1}\n{"message_id": "1"}\n')
    assert "1 message imported, 1 skipped" in done.stdout and "line 2 was skipped: duplicate" in done.stderr
    assert "0 messages imported, 1 skipped" in load(broker, "jobs", must(broker, "queue", "export", "jobs")).stdout


def test_delay_and_expiry_do_not_act_again(broker):
    broker.queues("late", "again"), broker.queues("jobs", expiry_queue="late")
    broker.connect().sender("jobs").send("x", expiry_time=time.time() - 1)
    eventually(lambda: broker.depth("late", "queues"), 1)
    line = {**json.loads(must(broker, "queue", "export", "late")), "properties": {"AMQ_SCHEDULED_DELAY": 3_600_000}}
    for queue in ("again", "jobs"):
        assert "expiry time" in load(broker, queue, json.dumps(line)).stderr
        assert broker.connect().receiver(queue).accept(1) == ["x"]


def test_an_imported_dead_letter_goes_back_to_its_subscription(broker):
    broker.channels("news"), broker.queues("DLQ")
    receiver = broker.connect("reader").receiver("news", name="all", durable=True, capability="topic")
    broker.connect().sender("news").send("x", durable=True)
    receiver.receive().reject()
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    export = must(broker, "queue", "export", "DLQ")
    must(broker, "queue", "purge", "DLQ", "--all"), load(broker, "DLQ", export), must(broker, "dlq", "retry", "--all")
    assert receiver.accept(1) == ["x"]


@pytest.mark.parametrize(
    "allow, at_jobs, is_kept", [(["send"], "send", False), (["send", "manage"], "view", False), (["send", "manage"], "send", True)]
)
def test_a_dead_letter_header_needs_permissions(make_broker, allow, at_jobs, is_kept):
    broker = make_broker(
        '[[user]]\nname = "ops"\ngroups = ["admin"]\npassword = "word"\n[[user]]\nname = "app"\npassword = "word"\ngroups = ["apps"]\n'
        + "".join(
            f'[[queue]]\nname = "{name}"\n[[authority]]\nwho = "user:app"\nqueue = "{name}"\nallow = {json.dumps(rights)}\n'
            for name, rights in [("kept", allow), ("jobs", [at_jobs])]
        )
    )
    ops = ["--user", "ops", "--password", "word"]
    must(broker, "send", "jobs", "x", *ops), must(broker, "receive", "jobs", "--count", 1, "--ack", "reject", *ops)
    done = load(broker, "kept", must(broker, "queue", "export", "DLQ", *ops), "--user", "app", "--password", "word")
    assert "1 message imported" in done.stdout and ("without their topics" in done.stderr) != is_kept
    assert ("REJECTED" in must(broker, "queue", "export", "kept", *ops)) == is_kept


@pytest.mark.parametrize("kind", ["queue", "channel"])
def test_the_export_of_an_unknown_name_creates_nothing(make_broker, kind):
    broker = make_broker(auto_create=True)
    assert broker.cli(kind, "export", "ordres", str(broker.folder / "out")).returncode != 0
    assert broker.cli(kind, "show", "ordres").returncode != 0 and not list(broker.folder.glob("out*"))


def test_typed_json_and_a_line_of_0_3(broker):
    broker.queues("jobs")
    old = '{"amqp":"AFNwwAIBQQBTd6EDb2xk","body":"old","delivery_count":0,"durable":true,"priority":4}'
    assert (
        load(
            broker, "jobs", '{"body": {"z": 1.10, "a": "}"},\n "priority": "4", "durable": "true"},\n\n{"body": 7, "subject": null}\n' + old
        ).stderr
        == ""
    )
    assert broker.connect().receiver("jobs").accept(3) == ['{"z": 1.10, "a": "}"}', "7", "old"]
    for bad, member in [
        ('{"priority": "high"}', "priority"),
        ('{"bdy": 1}', "bdy"),
        ('{"body": "x', "body"),
        ('{"amqp": "?"}', "amqp"),
        ('{"body": "x" "subject": "y"}', "body"),
        ('{"properties": {"a": []}}', "a"),
        ('{"ttl_ms": -1}', "ttl_ms"),
    ]:
        said = load(broker, "jobs", '{"body": "x"}\r\n\r\n' + bad).stderr
        assert "line 3" in said and f"'{member}'" in said and "Imported: 1 message" in said


@pytest.mark.parametrize("shape", ["binary", "map", "list"])
def test_memory_is_at_most_three_times_the_largest_message(broker, shape):
    def peak(*words):
        script = "import resource as r, subprocess as s, sys; s.check_call(sys.argv[1:]); print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss)"
        command = [sys.executable, "-c", script, BINARY, "queue", *words, "--url", broker.api.root]
        return int(subprocess.check_output(command, timeout=300).split()[-1]) << 10

    size, file = 16 << 20, broker.folder / "large.jsonl"
    broker.queues("from", "to")
    idle = peak("export", "from", broker.folder / "empty.jsonl")
    bodies = {"binary": b"\xff" * size, "map": {"blob": b"\xff" * size}, "list": [b"\xff" * 1_024] * (size >> 10)}
    broker.connect().sender("from").send(bodies[shape], durable=True)
    used = [peak("export", "from", file) - idle, peak("import", "to", file) - idle]
    assert max(used) <= 3 * size and broker.depth("to", "queues") == 1


def test_the_filter_of_a_cause_selects_only_its_dead_letters(broker):
    broker.queues("jobs", "DLQ")
    errors = ["it's 100% bad", *["database is down"] * 3, "it's 100% bad"]
    sender = broker.connect().sender("jobs")
    sender.send_all(errors[:-1])
    receiver = broker.connect().receiver("jobs")
    for message in receiver.take(4):
        message.reject(description=message.body)
    sender.send(errors[-1], priority=9), receiver.receive().reject(description=errors[-1])
    eventually(lambda: broker.depth("DLQ", "queues"), 5)
    common, rare = broker.api.must("GET", "dead-letters")["items"]
    assert (common["letters"], rare["letters"], rare["from"], rare["to"]) == (3, 2, 1, 5) and errors[0] in rare["text"]
    must(broker, "queue", "purge", "DLQ", "--filter", rare["filter"])
    assert [message.body for message in broker.connect().receiver("DLQ").drain()] == errors[1:4]


def test_a_structured_body_survives_a_program_that_writes_numbers_as_doubles(broker):
    broker.queues("from", "to")
    body = {"price": 10.0, "id": 2**53 + 1, "parts": [1.0, "a"]}
    broker.connect().sender("from").send(body, durable=True)
    line = json.loads(must(broker, "queue", "export", "from"))
    assert load(broker, "to", json.dumps({**line, "body": {**line["body"], "price": 11}})).returncode == 1
    assert load(broker, "to", json.dumps({**line, "body": {"parts": [1, "a"], "price": 10, "id": 2**53}})).returncode == 0
    assert broker.connect().receiver("to").accept(1) == [body]


def test_rejections_without_a_reason_are_one_cause(broker):
    broker.queues("jobs")
    broker.connect().sender("jobs").send_all(["a", "b", "c"])
    for _ in range(2):
        must(broker, "receive", "jobs", "--count", "1", "--ack", "reject")
    broker.connect().receiver("jobs").receive().reject(description="named")
    eventually(lambda: [cause["letters"] for cause in broker.api.must("GET", "dead-letters")["items"]], [2, 1])
    must(broker, "queue", "purge", "DLQ", "--filter", broker.api.must("GET", "dead-letters")["items"][0]["filter"])
    assert [message.body for message in broker.connect().receiver("DLQ").drain()] == ["c"]


def test_an_import_keeps_its_connection_while_its_input_pauses(make_broker):
    broker = make_broker('[limits]\nidle_timeout = "2s"\n')
    broker.queues("jobs")
    with subprocess.Popen([BINARY, "queue", "import", "jobs", "-", "--url", broker.api.root], stdin=subprocess.PIPE, text=True) as importer:
        print('{"body": "first"}', file=importer.stdin, flush=True)
        receiver = broker.connect().receiver("jobs", credit=2)
        assert receiver.accept(1) == ["first"]
        for _ in range(10):
            receiver.nothing(within=0.5)
        importer.communicate('{"body": "second"}\n', timeout=60)
    assert importer.returncode == 0 and receiver.accept(1) == ["second"]


@pytest.mark.parametrize("command_line", ["queue export jobs", "browse jobs --json", "receive jobs --count 8 --json"])
def test_a_command_keeps_its_connection_while_its_output_pauses(make_broker, command_line):
    words = command_line.split()
    broker = make_broker('[limits]\nidle_timeout = "2s"\n')
    broker.queues("jobs", "quiet")
    broker.connect().sender("jobs").send_all(["x" * 100_000] * 8)
    with subprocess.Popen([BINARY, *words, "--url", broker.api.root], stdout=subprocess.PIPE, text=True) as command:
        first = command.stdout.readline()
        receiver = broker.connect().receiver("quiet")
        for _ in range(10):
            receiver.nothing(within=0.5)
        lines = [first, *command.stdout]
    assert command.returncode == 0 and len(lines) == 8
    assert broker.depth("jobs", "queues") == (0 if words[0] == "receive" else 8)


def test_an_export_reads_a_bounded_amount_ahead_of_its_output(broker):
    size, count = 1 << 20, 200
    broker.queues("jobs", "quiet")
    must(broker, "send", "jobs", "--size", size, "--count", count)
    with subprocess.Popen([BINARY, "queue", "export", "jobs", "--url", broker.api.root], stdout=subprocess.PIPE) as export:
        export.stdout.readline()
        broker.connect().receiver("quiet").nothing(within=5)
        with open(f"/proc/{export.pid}/status") as status:
            peak = next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM"))
        # More than was read ahead, so transfers have resumed.
        is_whole = [export.stdout.readline().endswith(b"}\n") for _ in range(50)]
        export.kill()
    assert all(is_whole) and peak < size * count * 3 // 4
