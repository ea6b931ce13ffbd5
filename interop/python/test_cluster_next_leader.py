"""The next leader is like the present one, or an alarm says so now."""

import contextlib
import http.client
import json
import pathlib
import subprocess

from harness import Cluster, eventually, proves
from harness.machines import Machine
from harness.tls_cluster import start_tls_cluster
from harness.users import PASSWORD, user


def alarms(broker):
    return {(alarm["code"], alarm["object"]) for alarm in broker.api.must("GET", "overview")["alarms"]}


def test_the_certificates_of_followers_raise_alarms(make_broker):
    leader, *_ = start_tls_cluster(lambda: make_broker(start=False))
    assert alarms(leader) == set()
    assert leader.shell("postroad certificate renew --days 5").returncode == 0
    eventually(lambda: {("MEMBER_CERTIFICATE_EXPIRES", "2"), ("MEMBER_CERTIFICATE_EXPIRES", "3")} <= alarms(leader))
    (leader.folder / "tls/broker.key").write_text("no key")
    eventually(lambda: ("MEMBER_CERTIFICATE_UNUSABLE", "2") in alarms(leader))
    assert leader.cli("member", "can-stop", "2").returncode == 1
    proves("MEM-22", "MEM-25")


def test_the_clock_of_a_follower_raises_an_alarm_until_it_is_corrected(make_broker, tmp_path):
    library, source = tmp_path / "shifted_clock.so", pathlib.Path(__file__).parent / "harness/shifted_clock.c"
    subprocess.run(["cc", "-std=c23", "-Wall", "-Werror", "-shared", "-fPIC", source, "-o", library], check=True)
    cluster = Cluster(lambda arguments: make_broker('[cluster]\nfailure_timeout = "3s"', arguments))
    leader, (follower, _) = cluster.leader(), cluster.followers()
    for shift_s, expected in [(7200, {("MEMBER_CLOCK_DIFFERS", "2")}), (0, set())]:
        follower.stop()
        follower.machine = Machine(prefix=("env", f"LD_PRELOAD={library}", f"CLOCK_SHIFT_S={shift_s}"))
        cluster.come_back(follower)
        eventually(lambda: alarms(leader), expected)
        eventually(lambda: leader.cli("member", "can-stop", "1").returncode, 1 if expected else 0)
    proves("MEM-25")


def test_two_voters_raise_an_alarm(make_broker):
    cluster = Cluster(lambda arguments: make_broker(arguments=arguments))
    leader, (removed, _) = cluster.leader(), cluster.followers()
    leader.api.must("DELETE", "members", cluster.shown(removed)["member"])
    eventually(lambda: [code for code, _ in alarms(leader)], ["TOO_FEW_VOTERS"])
    proves("MEM-25")


def test_activemq_tools_belong_to_the_cluster(make_broker):
    def name_for_tools(member):
        answer = member.api.raw("GET", "/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=shop/BrokerName")
        return answer.body["value"] if answer.status == 200 else answer.status

    first = make_broker(broker='activemq_tools = true\nactivemq_name = "shop"')
    cluster = Cluster(lambda arguments: make_broker(arguments=arguments), [first])
    successor = cluster.members[1]
    cluster.hand_over(successor)
    assert name_for_tools(first) == "shop"
    eventually(lambda: cluster.shown(successor)["file_differs"], ["activemq_tools or activemq_name"])
    proves("MEM-7")


def as_console(member, method, path, cookie="", body=None):
    """The status of a request of the console's page, and the cookie that it sets."""
    headers = {"Cookie": cookie, "Origin": member.api.root, "Content-Type": "application/json"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", member.http_port, timeout=30)) as connection:
        connection.request(method, f"/api/v1/{path}", body and json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.getheader("Set-Cookie", "").split(";")[0]


def test_a_console_login_outlasts_the_leader_until_something_ends_it(make_broker, monkeypatch):
    def make(arguments):
        member = make_broker(everybody, arguments)
        member.api.login = ("admin", PASSWORD)
        return member

    names = ["stays", "leaves", "changed", "deleted"]
    everybody = "".join(user(name) for name in ["admin", *names])
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", PASSWORD)
    cluster = Cluster(make)
    first, (second, home) = cluster.leader(), cluster.followers()
    cookies = {name: as_console(home, "POST", "session", body={"user": name, "password": PASSWORD})[1] for name in names}

    def logged_in():
        return [name for name in names if as_console(home, "GET", "overview", cookies[name])[0] == 200]

    cluster.hand_over(second)
    assert logged_in() == names
    stored = b"".join(file.read_bytes() for file in first.data.rglob("*") if file.is_file())
    assert b"console_logins" in stored
    assert cookies["stays"].split("=")[1].encode() not in stored

    assert as_console(home, "DELETE", "session", cookies["leaves"])[0] == 200
    changed = '[[user]]\nname = "changed"\ngroups = ["admin"]\npassword = "another word"'
    second.configure(user("admin") + user("stays") + user("leaves") + changed)
    second.api.must("POST", "config", "reload")
    second.configure(everybody)
    second.api.must("POST", "config", "reload")
    cluster.kill_leader()
    assert logged_in() == ["stays"]
    proves("MEM-26")


def test_the_next_leader_continues_the_charts(make_broker):
    def peaks(member):
        paths = [["history"], ["stores", "queue", "q", "history"]]
        return [max(member.api.call("GET", *path).body.get("depth") or [0]) > 0 for path in paths]

    cluster = Cluster(lambda arguments: make_broker(arguments=arguments))
    leader, (successor, _) = cluster.leader(), cluster.followers()
    leader.queues("q")
    leader.connect().sender("q").send_all(range(500), durable=True)
    eventually(lambda: peaks(leader), [True, True])
    assert leader.cli("queue", "purge", "q", "--all").returncode == 0
    # A member copies the charts when it begins to follow.
    successor.restart("stop")
    cluster.hand_over(successor)
    eventually(lambda: peaks(successor), [True, True])
    proves("MEM-26")
