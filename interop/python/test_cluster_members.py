"""Members that join, leave and go wrong: logins and TLS between them, priorities, old disks, strangers, other versions."""

import shutil
import ssl
from concurrent.futures import ThreadPoolExecutor

from harness import Broker, eventually, proves
from harness.cluster import FAILOVER_S

USERS = '[[user]]\nname = "admin"\npassword = "a long password"\ngroups = ["admin"]\n[[user]]\nname = "app"\npassword = "another password"\ngroups = []\n'


def send(member, bodies, **options):
    member.connect(**options).sender("q").send_all(bodies, durable=True)


def last_words(member):
    """Starts a member that must end by itself with an error."""
    member.log.write_text("")
    member.launch()
    assert member.process.wait(timeout=FAILOVER_S) != 0
    return member.tail(5)


def test_a_member_from_yesterday_is_refused_and_joins_anew(make_cluster):
    c = make_cluster()
    leader, (old, _) = c.leader(), c.followers()
    leader.queues("q")
    old.kill()
    shutil.copytree(old.data, old.folder / "yesterday")
    send(leader, [1, 2, 3])
    c.come_back(old)
    old.kill()
    shutil.rmtree(old.data)
    (old.folder / "yesterday").rename(old.data)
    assert "has lost entries that it had confirmed" in last_words(old)
    eventually(lambda: "One member does not respond" in leader.cli("status").stdout)
    # The next leader knows nothing of it, and must not get its vote.
    leader.kill()
    assert "has lost entries that it had confirmed" in last_words(old)
    leader.start()
    c.replace(old)
    c.kill_leader()
    assert c.leader().connect().receiver("q").accept(3) == [1, 2, 3]
    proves("MEM-4")


def copy_of(member):
    """Kills a member, and copies its folder."""
    member.kill()
    return shutil.copytree(member.data, member.folder / "copy")


def put_back(member, copy):
    member.kill()
    shutil.rmtree(member.data)
    copy.rename(member.data)


def send_singly(member, bodies):
    sender = member.connect().sender("q")
    for body in bodies:
        sender.send(body, durable=True)


def test_an_old_copy_elects_nobody_while_the_leader_is_dead(make_cluster):
    c = make_cluster()
    leader, (old, third) = c.leader(), c.followers()
    leader.queues("q")
    copy = copy_of(old)
    c.come_back(old)
    for number in range(5):
        send(leader, [number])
        c.await_whole()
    third.kill()
    send_singly(leader, range(5, 10))
    leader.kill()
    put_back(old, copy)
    third.launch()
    assert "has lost entries that it had confirmed" in last_words(old)
    leader.start()
    assert c.leader().connect().receiver("q").accept(10) == list(range(10))
    proves("MEM-4")


def test_messages_that_an_old_copy_lost_are_reported_and_recovered(make_cluster):
    c = make_cluster()
    leader, (old, third) = c.leader(), c.followers()
    leader.queues("q")
    c.await_whole()
    third.kill()
    copy = copy_of(old)
    old.start()
    send_singly(leader, range(10))
    leader.kill()
    put_back(old, copy)
    third.launch()
    old.start()
    assert c.leader().depth("q", "queues") == 0
    assert "the cluster has lost confirmed entries that this member still has" in last_words(leader)
    assert leader.shell(f"postroad recover --data-dir {leader.data}").returncode == 0
    assert leader.start().connect().receiver("q").accept(10) == list(range(10))


def test_second_processes_on_copies_of_folders_are_refused_and_an_alarm(make_cluster, make_broker):
    c = make_cluster()
    leader, (follower, _) = c.leader(), c.followers()
    twins = []
    for member in (follower, leader):
        twins.append(make_broker(start=False))
        shutil.copytree(copy_of(member), twins[-1].data, dirs_exist_ok=True)
        c.come_back(member)
    c.hand_over(leader)
    for twin in twins:
        twin.launch()
    eventually(lambda: [bool(c.shown(member).get("twin")) for member in (follower, leader)], [True, True], FAILOVER_S)
    eventually(lambda: "Two processes claim to be the same cluster member" in leader.cli("status").stdout, True, FAILOVER_S)
    for twin in twins:
        assert "runs on a copy of its data directory" in twin.tail() and len(twin.log.read_text().splitlines()) < 20
    c.await_whole()
    proves("MEM-14")


def test_a_member_is_not_removed_just_after_the_other_one_died(make_cluster):
    c = make_cluster()
    leader, (alive, dead) = c.leader(), c.followers()
    number = c.shown(alive)["member"]
    dead.kill()
    assert leader.api.call("DELETE", "members", number).status != 200
    c.come_back(dead)
    assert len(c.listed()) == 3
    proves("MEM-3")


def test_changes_of_the_members_at_the_same_time_say_what_happened(make_cluster):
    c = make_cluster()
    leader = c.leader()
    second, third = (c.shown(member)["member"] for member in c.followers())
    with ThreadPoolExecutor() as pool:
        removed = list(pool.map(lambda number: leader.api.call("DELETE", "members", number).status, (second, third)))
    assert removed == [200, 200] and len(c.listed()) == 1


def test_priority_leads_and_a_removed_member_stops(make_cluster):
    c = make_cluster()
    first, (best, other) = c.leader(), c.followers()
    best.configure("[cluster]\npriority = 5\n")
    best.stop()
    eventually(lambda: c.shown(best).get("reached"), False)
    assert "no majority" in first.cli("member", "remove", str(c.shown(other)["member"])).stderr
    best.start()
    eventually(lambda: c.leader() is best, True, FAILOVER_S)
    c.await_whole()
    assert "transfer leadership to another member first" in best.cli("member", "remove", str(c.shown(best)["member"])).stderr
    assert "no member 9" in best.cli("member", "remove", "9").stderr
    assert best.cli("member", "remove", str(c.shown(other)["member"])).returncode == 0
    assert len(c.listed()) == 2
    other.process.wait(timeout=FAILOVER_S)
    assert "was removed from its cluster" in other.tail(5)
    proves("MEM-2", "MEM-3")


def test_members_of_another_cluster_or_version_are_refused(make_cluster, make_broker):
    c = make_cluster()
    leader, (gone, _) = c.leader(), c.followers()
    leader.queues("q")
    info = {"address": "http://127.0.0.1:1", "version": "9.0.0", "formats": [200, 200], "secure": False}
    refusal = leader.api.call("POST", "members", body={"info": info, "found_at": leader.api.root})
    assert refusal.code == "CONFLICT" and "Postroad 9.0.0" in refusal.message and len(c.listed()) == 3
    for path in ("packets", "state", "amqp"):
        assert leader.api.raw("GET", f"/cluster/{path}").status == 403
    # Another cluster of the same name takes over a member's address.
    gone.kill()
    shutil.rmtree(gone.data)
    stranger = make_broker(machine=gone.machine)
    gone.arguments = ["--join", stranger.api.root]
    gone.start()
    eventually(lambda: "a member of another cluster" in leader.tail(), True, FAILOVER_S)
    send(leader, [1])
    assert gone.api.call("GET", "queues", "q").status == 404
    assert leader.connect().receiver("q").accept(1) == [1]
    proves("MEM-5")


def test_members_log_in_and_talk_with_tls(make_cluster, make_broker, tmp_path, monkeypatch):
    tool = Broker(tmp_path)
    assert tool.shell("postroad init own.toml --host localhost").returncode == 0
    trust = ssl.create_default_context(cafile=tmp_path / "tls" / "ca.pem")
    files = f'[tls]\ncertificate = "{tmp_path}/tls/broker.pem"\nkey = "{tmp_path}/tls/broker.key"\nca = "{tmp_path}/tls/ca.pem"\n'

    def configure(member, join=(), users=USERS, tls=True, name="localhost"):
        member.configure(("tls = true\n" if tls else "") + f'{files}{users}[cluster]\nadvertise = "{name}"\njoin = {list(join)}\n')
        member.api.root, member.api.tls, member.api.login = f"https://localhost:{member.http_port}", trust, ("admin", "a long password")
        return member

    def log_in(user, password):
        monkeypatch.setenv("POSTROAD_USER", user)
        monkeypatch.setenv("POSTROAD_PASSWORD", password)

    first, second, third = (make_broker(start=False) for _ in range(3))
    join = [configure(first).start().api.root]
    log_in("admin", "a guess")
    assert "wrong password" in last_words(configure(second, join))
    log_in("app", "another password")
    assert "refuses the request to join" in last_words(second)
    log_in("admin", "a long password")
    assert "would require no authentication" in last_words(configure(third, join, users=""))
    assert "without TLS" in last_words(configure(second, join, tls=False))
    assert "certificate renew --host other.example" in last_words(configure(second, join, name="other.example"))
    assert first.api.must("GET", "members")["items"] == []
    c = make_cluster(members=[first, configure(second, join).start(), configure(third, join).start()])
    login = {"user": "admin", "password": "a long password"}
    second.queues("q")
    send(third, ["x" * 300_000, "y"], **login)
    c.kill_leader()
    assert c.leader().connect(**login).receiver("q").accept(2) == ["x" * 300_000, "y"]
    proves("MEM-1")
