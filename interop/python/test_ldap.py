"""Logins by a company's directory, against slapd."""

import json
import queue
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import Cluster, Refused, eventually, proves
from harness.directory import GROUPS, PEOPLE, SEARCHER, SEARCHER_PASSWORD, Directory, password_of
from harness.mqtt import Device
from harness.stomp import Program

ODD = ["a*", "o(d)d\\", 'li, "x"+y=#1', "{dn}", "jürgen"]
MEMBERS = {"shops": ["ann", *ODD], "operators": ["olga"], "admin": ["mallory", "root", "munich"]}
LOCAL = """
[[user]]
name = "root"
groups = ["admin"]
password = "local"
[[queue]]
name = "orders"
[[authority]]
who = "group:shops"
queue = "orders"
allow = ["send", "receive", "view"]
"""
BY_SEARCH = {"user_base": PEOPLE, "bind_dn": SEARCHER, "bind_password": SEARCHER_PASSWORD}
BY_PATTERN = {"user_dn": f"uid={{user}},{PEOPLE}"}


@pytest.fixture
def directory(tmp_path_factory):
    directory = Directory(tmp_path_factory.mktemp("slapd"), MEMBERS)
    yield directory
    directory.end()


def settings(directory, way=BY_SEARCH, **more):
    keys = {"url": directory.url, "ca": str(directory.folder / "ca.pem"), "group_base": GROUPS, "admin_groups": ["operators"]}
    return LOCAL + "[ldap]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in {**keys, **way, **more}.items())


def connect(broker, user):
    return broker.connect(user=user, password=password_of(user))


def ask(broker, user, *path, password=None, method="GET"):
    broker.api.login = (user, password_of(user) if password is None else password)
    answer = broker.api.call(method, *(path or ["session"]))
    broker.api.login = ("root", "local")
    return answer


def test_groups_give_rights_in_every_protocol(directory, make_broker):
    broker = make_broker(settings(directory) + '[log]\nlevel = "trace"\n')
    connect(broker, "ann").sender("orders").send("amqp")
    Program(broker, user="ann", password=password_of("ann")).send("/queue/orders", "stomp")
    device = Device(broker.mqtt_port, "till", user="ann", password=password_of("ann"))
    device.connect()
    device.publish("$queue/orders", "mqtt")
    taken = connect(broker, "olga").receiver("orders").take(3)
    assert [message.annotations["x-opt-postroad-sender"] for message in taken] == ["ldap:ann"] * 3
    assert [ask(broker, "ann", *path).status for path in (["queues", "orders"], ["users"])] == [200, 403]
    assert broker.api.must("GET", "explain", "right", query="?user=ldap:ann&on=orders&right=send")["groups"] == ["shops"]
    shown = json.dumps(broker.api.must("POST", "config", "reload")) + broker.tail(100_000)
    assert "directory secret" not in shown and SEARCHER_PASSWORD not in shown
    proves("LGN-1", "LGN-3")


@pytest.mark.parametrize("way", [BY_SEARCH, BY_PATTERN], ids=["search", "pattern"])
@pytest.mark.parametrize("scheme", ["url", "tls_url"], ids=["StartTLS", "ldaps"])
def test_a_name_finds_its_own_entry_and_no_other(directory, make_broker, way, scheme):
    broker = make_broker(settings(directory, way, url=getattr(directory, scheme)))
    for user in ODD:
        assert ask(broker, user).body["user"] == f"ldap:{user}"
        assert ask(broker, user, "queues", "orders").status == 200
    for spelling in (" ANN", "\uff41nn", "ldap:ann"):
        assert ask(broker, spelling, password=password_of("ann")).body["user"] == "ldap:ann"
    right = password_of("ann")
    wrong = [("ann", ""), ("olga", right), ("an*", right), ("x)(uid=ann", right), ("", right), ("nobody", right)]
    assert {ask(broker, user, password=password).message for user, password in wrong} == {"login refused: unknown user or wrong password"}
    proves("LGN-1")


def test_a_user_of_the_directory_poses_as_no_administrator_local_user_or_neighbour(directory, make_broker):
    entries = '[[authority]]\nwho = "user:munich"\nallow = ["send"]\n[[authority]]\nwho = "anyone"\nallow = ["link"]\n'
    broker = make_broker(settings(directory) + entries)
    assert [ask(broker, user, "users").status for user in ("olga", "mallory", "root")] == [200, 403, 401]
    with pytest.raises(Refused, match="'ldap:munich' lacks the permission"):
        connect(broker, "munich").sender("orders")
    caller = make_broker(name="munich")
    (caller.folder / "password").write_text(password_of("munich"))
    auth = {"user": "munich", "password_file": str(caller.folder / "password")}
    caller.api.must("PUT", "links", "A", body={"address": [broker.url], "auth": auth})
    eventually(lambda: "may not connect as a broker" in json.dumps(caller.api.must("GET", "links", "A")))
    proves("LGN-3")


def test_a_server_of_another_authority_gets_no_password(directory, make_broker):
    urls = [directory.url, directory.tls_url]
    broker = make_broker(settings(directory, url=urls, ca=str(directory.folder / "stranger.pem")))
    assert ask(broker, "ann").status == 503
    eventually(lambda: broker.tail().count("UnknownIssuer"), 2)


def test_others_go_on_while_the_directory_is_away(directory, make_broker):
    broker = make_broker(settings(directory, timeout="5s"))
    sender = connect(broker, "ann").sender("orders")
    directory.hang()
    began = time.monotonic()
    devices = [Device(broker.mqtt_port, user=f"user-{number}", password="x") for number in range(40)]
    with ThreadPoolExecutor(len(devices)) as pool:
        answers = [pool.submit(device.try_connect) for device in devices]
        broker.connect(user="root", password="local").sender("orders").send("local")
        sender.send("open")
        assert not any(answer.done() for answer in answers)
    assert {str(answer.result()[1]) for answer in answers} == {"Server unavailable"}
    assert time.monotonic() - began < 20
    directory.end()
    away = ask(broker, "ann")
    assert (away.status, away.message) == (503, "login refused: the LDAP directory is not available: try again later")
    for command in (["status"], ["send", "orders", "x", "--url", broker.url]):
        said = broker.cli(*command, "--user", "ann", "--password", "x").stderr
        assert "try again later" in said and "password" not in said, said
    directory.start()
    assert ask(broker, "ann").status == 200
    proves("LGN-5")


def test_the_next_server_is_asked_and_a_new_login_brings_new_groups(directory, make_broker):
    broker = make_broker(settings(directory, url=[directory.url.replace("ldap:", "ldaps:"), directory.url]))
    receiver = connect(broker, "ann").receiver("orders")
    directory.fill({"former": ["ann"]})
    assert ask(broker, "ann", "queues", "orders").status == 403
    assert receiver.refusal().reason == "NOT_AUTHORIZED"
    proves("LGN-3")


def test_the_diff_names_a_changed_bind_password(directory, make_broker):
    broker = make_broker(settings(directory))
    broker.api.login = ("root", "local")
    broker.configure(settings(directory, bind_password="another"))
    changes = broker.api.must("GET", "config", "diff")["settings"]
    assert changes == [{"setting": "ldap.bind_password", "from": "(old)", "to": "(new)"}]


def test_a_reload_that_changes_the_table_ends_its_logins(directory, make_broker):
    broker = make_broker(settings(directory))
    device = Device(broker.mqtt_port, user="olga", password=password_of("olga"))
    device.connect()
    broker.api.login = ("root", "local")
    broker.configure(settings(directory, timeout="9s"))
    broker.api.must("POST", "config", "reload")
    with pytest.raises(queue.Empty):
        device.ended.get(timeout=0.2)
    broker.configure(settings(directory, admin_groups=[]))
    broker.api.must("POST", "config", "reload")
    device.ended.get(timeout=10)
    assert broker.api.must("GET", "explain", "right", query="?user=ldap:olga&on=orders&right=send")["groups"] == ["operators"]
    assert ask(broker, "olga", "users").status == 403


def test_the_password_of_one_entry_is_not_that_of_another(directory, make_broker):
    # The pattern means ann, and the filter finds olga.
    broker = make_broker(settings(directory, BY_PATTERN, user_base=PEOPLE, user_filter="(&(uid=olga)(!(uid={user})))"))
    assert ask(broker, "ann").status == 401


def test_an_entry_spells_a_user_in_any_case_and_a_local_namesake_locks_out_an_administrator(directory, make_broker):
    broker = make_broker(settings(directory) + '[[authority]]\nwho = "user:ldap:Ann"\nqueue = "orders"\ndeny = ["view"]\n')
    assert ask(broker, "ann", "queues", "orders").status == 403
    device = Device(broker.mqtt_port, user="olga", password=password_of("olga"))
    device.connect()
    assert broker.cli("user", "create", "ldap:olga", "--user", "root", "--password", "local").returncode == 0
    device.ended.get(timeout=10)
    assert ask(broker, "olga").status == 401
    proves("LGN-3")


def test_check_finds_a_bad_filter(directory, make_broker):
    broker = make_broker(settings(directory, user_filter="(uid={user}"), start=False)
    checked = broker.cli("check", str(broker.config))
    assert checked.returncode != 0 and "'user_filter' is not a valid LDAP filter" in checked.stdout + checked.stderr


def test_every_member_of_a_cluster_takes_these_logins(directory, make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "local")
    subscribes = '[[authority]]\nwho = "group:shops"\ntopic = "SYSTEM.BASE.TOPIC"\nallow = ["receive"]\n'

    def member(arguments):
        # Only the first file has the table.
        broker = make_broker(LOCAL if arguments else settings(directory) + subscribes, arguments)
        broker.api.login = ("root", "local")
        return broker

    def device(broker):
        device = Device(broker.mqtt_port, "till", clean=False, expiry=600, user="ann", password=password_of("ann"))
        device.connect()
        return device

    cluster = Cluster(member)
    away = device(cluster.followers()[0])
    away.subscribe("news/#")
    away.leave()
    killed = cluster.kill_leader()
    follower = next(member for member in cluster.followers() if member is not killed)
    # The new leader knows the groups of the subscriber, who has not logged in there.
    connect(follower, "olga").sender("topic://news/1").send("kept", durable=True)
    assert device(follower).receive().payload == b"kept"
    assert ask(follower, "ann", "queues", "orders").status == 200
    proves("LGN-6")


NESTED = {"Team": ["ann"], "Contractors": ["group:Team", "group:Outer"], "Outer": ["group:Contractors"], "Admin": ["ann"]}


@pytest.mark.parametrize("resolve", [False, True])
def test_a_deny_holds_for_every_membership_and_an_allow_only_where_configured(directory, make_broker, resolve):
    directory.fill(NESTED)
    broker = make_broker(settings(directory, **({"resolve_groups": True} if resolve else {})))
    broker.api.login = ("root", "local")
    broker.api.must("PUT", "authorities", "all", body={"who": "anyone", "allow": ["view"]})
    direct = ["Team", "CN=team, OU=Groups, DC=example"]
    for group in [*direct, "team", "contractors", "Outer", f"cn=Outer,{GROUPS}"]:
        entry = {"who": f"group:{group}", "queue": "orders", "deny": ["view"], "allow": ["browse"]}
        broker.api.must("PUT", "authorities", "e", body=entry)
        assert ask(broker, "ann", "queues", "orders").status == 403, group
        assert ask(broker, "ann", "queues", "orders", "browse").status == (200 if resolve or group in direct else 403), group
    proves("LGN-7")


def test_a_dn_names_one_group_among_several_pages(directory, make_broker):
    impostor = f"cn=ops,{GROUPS}".replace(",", "\\,").replace("=", "\\=")
    directory.fill({**{f"g{number}": ["olga"] for number in range(600)}, "ops": ["olga"], impostor: ["mallory"]})
    broker = make_broker(settings(directory, admin_groups=[f"cn=ops,{GROUPS}"], timeout="25s"))
    assert [ask(broker, user, "users").status for user in ("olga", "mallory")] == [200, 403]
