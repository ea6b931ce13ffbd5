"""An invitation is exchanged once, through crashes, failovers and restores, and grants only what its commands allow."""

import base64
import json
import shutil

import pytest

from harness import Cluster, Line, eventually, proves
from harness.cluster import FAILOVER_S
from harness.rest import Rest

ADMIN = '[[user]]\nname = "admin"\npassword = "secret"\n'
BOTH = ["--allow", "send,receive"]


@pytest.fixture
def site(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", "secret")

    def make(name, arguments=()):
        broker = make_broker(ADMIN + '[[queue]]\nname = "q"\n', arguments, name=name)
        broker.api.login, broker.credentials = ("admin", "secret"), {"user": "admin", "password": "secret"}
        return broker

    return make


def must(broker, *words):
    done = broker.cli(*words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def invite(inviter, name, *flags):
    return must(inviter, "link", "invite", name, *flags).split()[3]


def accept(broker, line):
    """Creates the link, and does not wait for it."""
    broker.api.must("POST", "invitations", "accept", body={"invitation": line})


def password_in(line):
    return json.loads(base64.urlsafe_b64decode(line.removeprefix("prl1.") + "=="))["password"]


def is_refused(broker, link):
    return "refused the login" in broker.api.must("GET", "links", link)["reason"]


def grants(broker):
    return {it["name"]: it["allow"] for it in broker.api.must("GET", "authorities")["items"]}


def test_an_invitation_works_for_one_broker_and_is_never_a_password(site):
    east, west, other = site("east"), site("west"), site("west")
    line = invite(east, "west")

    def assert_no_password():
        api = Rest(east.http_port)
        api.login = ("west", password_in(line))
        assert api.call("GET", "status").status == 401
        with pytest.raises(ConnectionError):
            east.connect(user="west", password=password_in(line))

    assert_no_password()
    must(west, "link", "accept", line)
    assert_no_password()
    west.stop()
    east.restart("kill")
    accept(other, line)
    eventually(lambda: is_refused(other, "east"))
    other.stop()
    must(west.start(), "link", "accept", line)
    proves("LNK-22", "LNK-23")


def test_a_password_of_the_operator_ends_an_invitation(site):
    east, west = site("east"), site("west")
    line = invite(east, "west")
    east.api.must("PATCH", "users", "west", body={"password": "chosen"})
    east.connect(user="west", password="chosen")
    accept(west, line)
    eventually(lambda: is_refused(west, "east"))


@pytest.mark.parametrize("is_exchanged", [False, True])
def test_crashes_of_both_brokers_lock_nobody_out(site, is_exchanged):
    east, west = site("east"), site("west")
    line = Line(east.amqp_port)
    try:
        line.down()
        accept(west, invite(east, "west", "--address", line.url))
        west.kill()
        if is_exchanged:
            # The inviter has stored the exchange, and the other broker has not seen its answer.
            east.connect(user="west", password=(west.data / "secrets/link-east.password").read_text())
        east.restart("kill")
        assert (east.api.must("GET", "users", "west")["invited_until"] == 0) == is_exchanged
        line.up()
        west.start()
        eventually(lambda: west.link_state("east"), "running")
    finally:
        line.close()


def test_a_failover_before_and_after_the_exchange_locks_nobody_out(site):
    cluster, host, guest = Cluster(lambda words: site("C", words)), site("host"), site("guest")
    follower = cluster.followers()[0]
    ours, theirs = invite(follower, "guest"), invite(host, "C")
    host.stop()
    accept(follower, theirs)
    killed = cluster.kill_leader()
    host.start()
    accept(guest, ours)

    def states():
        return [cluster.leader().api.call("GET", "links", name).body.get("state") for name in ("host", "guest")]

    eventually(states, ["running"] * 2, FAILOVER_S)
    cluster.come_back(killed)
    cluster.kill_leader()
    eventually(states, ["running"] * 2, FAILOVER_S)
    # Another leader makes the same password of the same invitation.
    must(cluster.leader(), "link", "accept", theirs)


@pytest.mark.parametrize("restored", ["east", "west"])
def test_inviting_again_after_a_restore_keeps_permissions_and_backlogs(site, restored):
    sites = east, west = site("east"), site("west")
    must(west, "link", "accept", invite(east, "west", "--allow", "send", "--queue", "q"), "--allow", "send")
    before, lost = [grants(it) for it in sites], east if restored == "east" else west
    must(west, "link", "stop", "east")
    eventually(lambda: east.link_state("west") != "running")
    for sender, other in (sites, sites[::-1]):
        sender.connect().sender(f"q@{other.name}").send(f"from {sender.name}", durable=True)
    must(lost, "backup", str(lost.folder / "backups"))
    # The backup has neither end of this password.
    invite(east, "west")
    lost.kill()
    shutil.rmtree(lost.data)
    must(lost, "restore", str(lost.folder / "backups"), "--instead", "--data-dir", str(lost.data))
    lost.start()
    must(west, *must(east, "link", "invite", "west").split()[1:], "--replace")
    assert [it.connect().receiver("q").accept(1) for it in sites] == [["from west"], ["from east"]]
    assert [grants(it) for it in sites] == before


def test_the_printed_command_keeps_the_permissions_of_a_link_whose_user_was_deleted(site):
    east, west = site("east"), site("west")
    must(west, "link", "accept", invite(east, "west"), *BOTH)
    before = grants(west)
    east.api.must("DELETE", "users", "west")
    must(west, *must(east, "link", "invite", "west").split()[1:], "--replace")
    assert before and grants(west) == before


def test_a_new_link_inherits_no_permissions(site):
    east, west = site("east"), site("west")
    must(west, "link", "accept", invite(east, "west"), *BOTH)
    west.api.must("DELETE", "links", "east")
    must(west, "link", "accept", invite(east, "west"))
    assert (grants(west), west.api.must("GET", "links", "east")["rights"]) == ({}, "granted")


def test_a_link_that_only_the_peer_has_called_is_not_trusted_once_it_is_accepted(site):
    east, west = site("east"), site("west")
    must(east, "link", "accept", invite(west, "east"))
    east.api.must("DELETE", "links", "west")
    must(west, "link", "accept", invite(east, "west"), "--replace")
    assert west.api.must("GET", "links", "east")["rights"] == "granted"


def test_an_inviter_gets_nothing_by_the_name_of_a_user(site):
    west = site("west")
    line = invite(site("admin"), "west")
    assert west.api.call("POST", "invitations", "accept", body={"invitation": line}).code == "NAME_TAKEN"


def test_upgrade_check_names_a_link_whose_invitation_is_its_password(site):
    east, west = site("east"), site("west")
    line = invite(east, "west")
    must(west, "link", "accept", line)
    west.stop()

    def named():
        return [(it["change"], it["name"]) for it in json.loads(must(west, "upgrade", "check", str(west.data), "--json"))["migration"]]

    assert named() == []
    (west.data / "secrets/link-east.password").write_text(password_in(line))
    assert named() == [("invitations", "east")]
