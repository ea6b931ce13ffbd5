"""A cluster with logins: rights, users, settings and secrets are the cluster's, whoever leads."""

import base64
import http.client
import json
import re
import shutil
import signal
import socket

import pytest

from harness import Cluster, Refused, eventually, freeze, proves
from harness.cluster import FAILOVER_S

ADMIN = {"user": "admin", "password": "the password of admin"}


def users(*others):
    user = '[[user]]\nname = "{0}"\npassword = "the password of {0}"\n'.format
    return user("admin") + "".join(user(name) + "groups = []\n" for name in others)


@pytest.fixture
def secured(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", ADMIN["user"])
    monkeypatch.setenv("POSTROAD_PASSWORD", ADMIN["password"])

    def make(arguments=(), **options):
        broker = make_broker(users("app", "former"), arguments, **options)
        broker.api.login = tuple(ADMIN.values())
        return broker

    return make


@pytest.fixture
def c(secured):
    return Cluster(secured)


def status_of(member, path, headers, source="127.0.0.1"):
    connection = http.client.HTTPConnection("127.0.0.1", member.http_port, timeout=30, source_address=(source, 0))
    try:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status
    finally:
        connection.close()


def login(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:the password of {user}".encode()).decode()}


def test_every_leader_checks_rights_with_the_users_and_settings_of_the_last_reload(c):
    first, (second, third) = c.leader(), c.followers()
    first.queues("q")

    def check(member, known, unknown):
        assert [status_of(member, "/api/v1/users", login(user)) for user in (known, unknown)] == [403, 401]
        with pytest.raises(Refused, match="NOT_AUTHORIZED"):
            member.connect(user=known, password=f"the password of {known}").sender("q")

    check(second, "former", "new")
    first.configure(users("app", "new"))
    assert second.api.must("POST", "config", "reload")["needs_restart"] == []
    first.configure(users("app", "new"), auto_create=True)
    second.api.must("POST", "config", "reload")
    check(second, "new", "former")
    # The files of the two others are the old ones.
    for member in (second, third):
        member.process.send_signal(signal.SIGHUP)
        eventually(lambda: "SIGHUP is ignored" in member.tail())
    for member in c.members:
        member.kill()
    second.launch()
    third.start()
    leader = c.leader()
    check(leader, "new", "former")
    leader.connect(**ADMIN).sender("made.by.use").send(1)
    eventually(lambda: "auto_create_queues, [[user]]" in leader.cli("status").stdout, True, FAILOVER_S)
    leader.api.must("POST", "config", "reload")
    check(leader, "former", "new")
    assert c.shown(leader)["file_differs"] == []
    proves("MEM-7")


def test_an_open_cluster_is_secured_by_a_restart_of_all(make_broker):
    c = Cluster(lambda words: make_broker(arguments=words))
    for member in c.members:
        member.kill()
    for member in c.members:
        member.configure(users("app"))
        member.api.login = tuple(ADMIN.values())
        member.launch()
    assert status_of(c.leader(), "/api/v1/users", login("app")) == 403


def test_clients_of_a_follower_keep_their_address_and_leave_a_leader_that_stands_still(c):
    leader, (follower, _) = c.leader(), c.followers()
    forged = base64.b64encode(b'{"peer":"127.0.0.9:1","tls":true,"certified":"admin"}').decode() + " AAAA"
    assert status_of(follower, "/api/v1/users", {**login("guess"), "Postroad-Client": forged}, "127.0.0.66") == 401
    eventually(lambda: bool(re.search(r"login refused.*127\.0\.0\.66", leader.tail())))
    assert status_of(follower, "/cluster/state", {"Postroad-Member": "2"}) == 403
    with socket.create_connection(("127.0.0.1", follower.http_port), timeout=FAILOVER_S) as web:
        web.sendall(b"GET /stomp HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                    b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: v12.stomp\r\n\r\n")
        assert b" 101 " in web.recv(4096)
        freeze(leader.process)
        assert web.recv(4096) == b""


def test_links_by_invitation_outlive_the_leader_and_its_disk(c, secured):
    host, guest, first = secured(name="H"), secured(name="G"), c.leader()
    for inviting, invited in ((host, first), (first, guest)):
        line = inviting.api.must("POST", "invitations", body={"broker": invited.name})["invitation"]
        invited.api.must("POST", "invitations", "accept", body={"invitation": line})
        eventually(lambda: invited.link_state(inviting.name), "running")
    first.kill()
    shutil.rmtree(first.data)
    eventually(lambda: [c.leader().link_state(name) for name in "HG"], ["running", "running"], FAILOVER_S)
    backups = str(first.folder / "backups")
    assert c.leader().cli("backup", backups).returncode == 0
    for member in c.members:
        member.end()
    assert first.cli("restore", backups, "--instead", "--data-dir", str(first.data)).returncode == 0
    first.start()
    eventually(lambda: first.link_state("H"), "running", FAILOVER_S)


def test_the_secret_on_an_old_disk_is_refused_after_a_rotation(c):
    first, (one, other) = c.leader(), c.followers()
    one.kill()
    disk = b"".join(file.read_bytes() for file in one.data.glob("*.seg"))
    stolen = {"Postroad-Member": "9", "Postroad-Cluster": re.search(rb'"secrets":\["(\w+)"', disk)[1].decode()}
    eventually(lambda: c.shown(one).get("reached"), False)
    assert "would not receive the new secret" in other.cli("member", "rotate-secret").stderr
    c.come_back(one)
    assert status_of(c.leader(), "/cluster/state", stolen) == 200
    eventually(lambda: other.cli("member", "rotate-secret").stderr, "", FAILOVER_S)
    for member in c.members:
        assert status_of(member, "/cluster/packets", stolen) == 403
        member.kill()
    first.launch()
    one.launch()
    c.come_back(other)
    assert status_of(c.leader(), "/cluster/state", stolen) == 403
    proves("MEM-8")


@pytest.mark.parametrize("is_member", [False, True])
def test_an_anonymous_call_as_a_member_has_an_effect_only_on_a_broker_that_is_configured_as_one(secured, is_member):
    broker = secured(start=False)
    broker.configure(users() + ('[cluster]\nsite = "east"\n' if is_member else ""))
    broker.start()
    info = {"address": "http://127.0.0.1:1", "version": "0.5.0", "formats": [1, 1], "secure": True}
    assert status_of(broker, "/cluster/packets", {"postroad-info": json.dumps(info)}) == 400
    assert broker.api.must("GET", "status").get("is_lost_member", False) == is_member
    assert (broker.cli("send", "DLQ", "x").returncode != 0) == is_member
