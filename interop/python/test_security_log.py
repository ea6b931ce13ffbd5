"""The security log, and the chain of all audit records."""

import collections
import contextlib
import json
import pathlib
import subprocess
import threading

import pytest

from harness import Broker, Cluster, Refused, eventually, proves
from harness.broker import BINARY
from harness.disks import small_disk
from harness.mqtt import Device
from harness.rest import Rest
from harness.stomp import Program

CONFIG = """
[[user]]
name = "root"
groups = ["admin"]
password = "r00t"
[[user]]
name = "jo"
password = "s3cr3t"
groups = []
[[queue]]
name = "q"
[[queue]]
name = "AUDIT"
[log]
audit = "AUDIT"
"""
JO = {"user": "jo", "password": "s3cr3t"}


@pytest.fixture
def make_site(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "r00t")

    def make(arguments=(), **options):
        broker = make_broker(CONFIG, arguments, **options)
        broker.api.login = ("root", "r00t")
        return broker

    return make


def records(directory, name="audit-security.jsonl"):
    path = directory / name
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def recorded(broker, kind, *members):
    return {tuple(it[member] for member in members) for it in records(broker.data) if it["kind"] == kind}


def verify(*arguments):
    done = subprocess.run([BINARY, "audit", "verify", "--json", *arguments], capture_output=True, text=True, timeout=60, check=False)
    report = json.loads(done.stdout)
    assert done.returncode == bool(report["findings"]), done.stderr
    return report


def faults(*arguments):
    return [it["fault"] for it in verify(*arguments)["findings"]]


def as_user(broker, user, password):
    api = Rest(broker.http_port)
    api.login = (user, password)
    return api


def test_logins_and_refusals_of_each_protocol_are_recorded_apart_from_changes(make_site):
    site = make_site(broker="activemq_tools = true")
    with pytest.raises(Refused, match="NOT_AUTHORIZED"):
        site.connect(**JO).sender("q")
    Program(site, **JO).refusal("SEND", destination="/queue/q")
    device = Device(site.mqtt_port, **JO)
    device.connect()
    assert device.subscribe("news") == [0x87]
    device.publish("orders", "x", qos=1)
    assert [as_user(site, *JO.values()).call("DELETE", "queues", "q").status for _ in range(3)] == [403] * 3
    bean = "org.apache.activemq:type=Broker,brokerName=A"
    as_user(site, *JO.values()).raw("POST", "/api/jolokia", {"type": "exec", "mbean": bean, "operation": "addQueue", "arguments": ["new"]})
    assert site.api.call("POST", "session", body=JO).status == 200
    assert as_user(site, "nobody", "guess").call("GET", "queues").status == 401
    for login in ({"user": "jo", "password": "guess"}, {}):
        stranger = Device(site.mqtt_port, **login)
        stranger.paho._reconnect_on_failure = False
        assert stranger.try_connect()[1].is_failure
    site.api.must("PUT", "authorities", "grant", body={"who": "user:jo", "allow": ["view"]})

    eventually(lambda: recorded(site, "login_refused", "user", "protocol"), {("nobody", "http"), ("jo", "mqtt"), ("", "mqtt")})
    logins = collections.Counter(it["protocol"] for it in records(site.data) if (it["kind"], it["user"]) == ("login", "jo"))
    assert logins == {"amqp": 1, "stomp": 1, "mqtt": 1, "http": 2}
    assert recorded(site, "denied", "user", "protocol", "resource") == {
        ("jo", "amqp", "destination 'q'"), ("jo", "stomp", "queue 'q'"), ("jo", "mqtt", "topic 'news'"), ("jo", "mqtt", "topic 'orders'"),
        ("jo", "http", "DELETE /api/v1/queues/q"), ("jo", "http", "queue 'new'"),
    }
    assert not any(secret in json.dumps(records(site.data)) for secret in ("s3cr3t", "guess", "r00t"))
    changes = records(site.data, "audit.jsonl")
    assert [(it["resource"], it["number"]) for it in changes] == [("authorities/grant", 1)]
    assert [json.loads(it["body"]) for it in site.api.must("GET", "queues", "AUDIT", "browse")["items"]] == changes
    assert faults(site.data) == []
    proves("AU-31")


def test_an_edit_a_gap_and_a_cut_are_found_after_a_kill(make_site):
    def change(name):
        with contextlib.suppress(OSError):
            for number in range(10_000):
                as_user(site, "root", "r00t").call("PUT", "queues", f"{name}{number}")

    site = make_site()
    for name in "ab":
        before, changing = len(records(site.data, "audit.jsonl")), threading.Thread(target=change, args=[name])
        changing.start()
        eventually(lambda before=before: len(records(site.data, "audit.jsonl")) > before + 3)
        site.kill()
        changing.join()
        assert faults(site.data) == []
        site.start()
    site.queues("last")
    assert site.stop() == 0
    anchor, log = verify(site.data)["logs"][0]["anchor"], site.data / "audit.jsonl"
    lines = log.read_text().splitlines(keepends=True)
    for fault, changed in {"edit": [lines[0].replace("root", "jo"), *lines[1:]], "gap": lines[1:], "cut": lines[:-1], "": lines}.items():
        log.write_text("".join(changed))
        assert "".join(faults(site.data)) == fault
    assert f"anchor {anchor}" in site.cli("audit", "verify", str(site.data)).stdout
    for path in site.data.glob("audit*"):
        path.unlink()
    assert site.cli("audit", "verify", str(site.data)).returncode == 1
    assert faults(site.data, "--anchor", anchor) == ["missing_log"]
    proves("AU-30")


def test_a_flood_of_refusals_is_counted_and_hides_no_other_user(make_site):
    site = make_site()
    device = Device(site.mqtt_port, **JO)
    device.connect()
    for number in range(1_000):
        device.publish(f"t/{number}", "x", qos=1, wait=number == 999)
    assert as_user(site, "nobody", "guess").call("GET", "queues").status == 401
    assert site.stop() == 0
    kinds = collections.Counter(it["kind"] for it in records(site.data))
    assert kinds["denied"] <= 200 and kinds["login_refused"] == 1
    assert kinds["denied"] + sum(it["count"] for it in records(site.data) if it["kind"] == "omitted") == 1_000
    assert faults(site.data) == []


def test_the_chain_outlasts_a_full_disk(tmp_path):
    site = Broker(tmp_path, CONFIG)
    with small_disk(site, 64), contextlib.ExitStack() as stack:
        stack.callback(site.end)
        site.start()
        data = pathlib.Path(f"/proc/{site.process.pid}/root{site.data}")
        site.connect(**JO).round_trip()
        eventually(lambda: len(records(data)), 1)
        with pytest.raises(OSError, match="No space"), (data / "filler").open("wb", buffering=0) as filler:
            for _ in range(1 << 15):
                filler.write(bytes(4096))
        for _ in range(30):
            site.connect(**JO).close()
        eventually(lambda: "security records were not stored" in site.log.read_text())
        assert faults(data) == []
        (data / "filler").unlink()
        data = pathlib.Path(f"/proc/{site.machine.prefix[1].removeprefix('--target=')}/root{site.data}")
        assert site.stop() == 0
        assert sum(it["count"] or 1 for it in records(data)) == 31 and records(data)[-1]["kind"] == "omitted"
        assert faults(data) == []


def test_a_new_leader_chains_its_log_to_that_of_the_old_one(make_site, monkeypatch):
    monkeypatch.setenv("POSTROAD_LOG", "info,postroad_server::cluster::charts=debug")
    old = make_site()
    old.queues("first", "second")
    cluster = Cluster(make_site, [old])
    assert cluster.leader() is old
    eventually(lambda: all("audit anchors" in member.log.read_text() for member in cluster.followers()))
    cluster.kill_leader()
    new = cluster.leader()
    eventually(lambda: any(it["kind"] == "takeover" for it in records(new.data)))
    directories = [member.data for member in cluster.members]
    assert faults(*directories) == [] and verify(new.data)["unchecked"]
    # The old leader's own files agree with each other after this cut.
    anchor, first = verify(old.data)["logs"][0]["anchor"], (old.data / "audit.jsonl").read_text().splitlines(keepends=True)[0]
    (old.data / "audit.jsonl").write_text(first)
    heads = old.data / "audit-heads.jsonl"
    heads.write_text(heads.read_text().replace(anchor, "{chain}:{number}:{hash}".format(**json.loads(first))))
    assert faults(old.data) == [] and faults(*directories) == ["cut"]
