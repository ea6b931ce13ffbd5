"""The audit log."""

import json

import pytest

from harness import Cluster, eventually, proves

CONFIG = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
CONFIG += '[[queue]]\nname = "q"\n[[queue]]\nname = "AUDIT"\n[log]\naudit = "AUDIT"\n'


@pytest.fixture
def make_site(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "r")

    def make(arguments=(), **options):
        broker = make_broker(CONFIG, arguments, **options)
        broker.api.login = ("root", "r")
        return broker

    return make


def records(broker, name):
    return [json.loads(line) for line in (broker.data / name).read_text().split("\n")[:-1]]


def test_reads_exports_and_purges_are_recorded_with_their_counts(make_site):
    site = make_site()
    for _ in range(3):
        site.api.must("POST", "messages", body={"to": "q", "body": "s3cr3t"})
    site.api.must("GET", "queues", "q", "browse", query="?max=2")
    assert site.cli("queue", "export", "q", str(site.folder / "export")).returncode == 0
    expected = [*[("send", "http", 1)] * 3, ("read", "http", 2), ("read", "amqp", None), ("read", "amqp", 3)]
    eventually(lambda: [(it["kind"], it["protocol"], it["count"]) for it in records(site, "audit-access.jsonl")], expected)
    assert "Send a message" not in json.dumps(site.api.must("GET", "activity"))
    site.api.must("POST", "queues", "q", "purge")
    site.restart()
    site.api.must("PUT", "users", "jo", body={"password": "s3cr3t"})
    changes = records(site, "audit.jsonl")
    assert [(it["user"], it["resource"], it["count"]) for it in changes] == [("root", "queue://q", 3), ("root", "users/jo", None)]
    assert changes[0]["peer"].startswith("127.0.0.1:")
    assert "s3cr3t" not in json.dumps(changes + records(site, "audit-access.jsonl"))
    proves("AU-26")


def use_a_queue_by_every_interface(site):
    site.api.must("POST", "messages", body={"to": "queue://q"})
    site.api.must("GET", "queues", "/q", "browse")
    site.connect(user="root", password="r").receiver("q", browse=True).receive()
    site.api.must("PATCH", "queues", "/q", body={"capacity": 9})
    site.api.must("POST", "dead-letters", body={"queue": "q", "action": "forward", "address": "AUDIT"})
    site.api.must("POST", "queues", "q", "purge")
    bean = "org.apache.activemq:type=Broker,brokerName=A,destinationType=Queue,destinationName=q"
    assert site.api.raw("POST", "/api/jolokia", {"type": "exec", "mbean": bean, "operation": "purge"}).body["status"] == 200
    eventually(lambda: len(records(site, "audit-access.jsonl")), 3)


def test_a_resource_has_one_spelling(make_site):
    site = make_site(broker="activemq_tools = true")
    use_a_queue_by_every_interface(site)
    assert [it["resource"] for name in ("audit.jsonl", "audit-access.jsonl") for it in records(site, name)] == ["queue://q"] * 7
    site.api.must("PUT", "links", "far", body={"initiate": "never"})
    site.api.must("POST", "links", "far", "stop")
    assert [it["resource"] for it in records(site, "audit.jsonl")[4:]] == ["links/far"] * 2


def test_the_commands_of_a_cluster_are_recorded(make_site):
    cluster = Cluster(make_site)
    leader = cluster.leader()
    leader.api.must("POST", "members", "secret")
    assert records(leader, "audit.jsonl")[-1]["resource"] == "members/secret"


def test_a_full_file_is_rotated_and_a_failed_write_is_logged(make_site):
    site = make_site()
    for number in range(6):
        (site.data / "audit.jsonl").write_text(f"{number}{' ' * (8 << 20)}\n")
        site.queues("q")
    assert [records(site, path.name) for path in sorted(site.data.glob("audit.?.jsonl"))] == [[5], [4], [3], [2]]
    (site.data / "audit-access.jsonl").mkdir()
    site.api.must("GET", "queues", "q", "browse")
    eventually(lambda: "an audit record was not stored" in site.tail())


def test_one_user_does_not_rotate_the_records_of_another_away(make_site):
    site = make_site()
    site.queues("earlier")
    flood = json.dumps({"user": "team", "action": "x" * 4000}) + "\n"
    for _ in range(7):
        with (site.data / "audit.jsonl").open("a") as file:
            file.write(flood * 2100)
        site.queues("later")
    files = sorted(site.data.glob("audit.*"))
    assert len(files) == 5 and all(path.stat().st_size < 9 << 20 for path in files)
    own = [it["resource"] for path in files for it in records(site, path.name) if it["user"] == "root"]
    assert sorted(own) == ["queue://earlier"] + ["queue://later"] * 7


def test_records_are_written_when_the_oldest_file_cannot_be_merged(make_site):
    site = make_site()
    (site.data / "audit.4.new").mkdir()
    for number in range(6):
        (site.data / "audit.jsonl").write_text(f"{number}{' ' * (8 << 20)}\n")
        site.queues("q")
    assert [it["resource"] for it in records(site, "audit.jsonl")] == ["queue://q"]
    eventually(lambda: "failed to merge the oldest audit files" in site.tail())


def test_a_record_has_a_bounded_size(make_site):
    site = make_site()
    site.api.must("DELETE", "topic-strings", "ä" * 5000, "retained")
    (record,) = records(site, "audit.jsonl")
    assert record["resource"].startswith("topic://ää") and (site.data / "audit.jsonl").stat().st_size < 2000


def test_the_audit_queue_survives_a_failover(make_site):
    cluster = Cluster(make_site)
    survivor = cluster.followers()[0]
    survivor.queues("before")
    cluster.kill_leader()
    eventually(lambda: survivor.api.call("PUT", "queues", "after").status < 300)
    resources = [json.loads(it["body"])["resource"] for it in survivor.api.must("GET", "queues", "AUDIT", "browse")["items"]]
    assert resources.index("queue://before") < resources.index("queue://after")
