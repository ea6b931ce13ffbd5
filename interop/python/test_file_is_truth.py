"""The file decides: `config reload --sync`, `changes = "refuse"`, rollouts in a cluster, and when the record level rises."""

import tomllib


from harness import Cluster, Refused, eventually, proves
from harness.cluster import FAILOVER_S
from test_config_drift import KINDS, SAME, Site

FILE = '[[queue]]\nname = "jobs"\ncapacity = 5\n[[channel]]\nname = "c"\n[[join]]\nname = "j"\nsource = "c"\ndestination = "jobs"\n'


def names(things):
    return sorted(thing["name"] for thing in things)


def test_sync_undoes_any_run_time_changes_as_its_dry_run_says(make_broker):
    site = Site(make_broker, seed=0)
    keys = sorted((kind, key) for kind in KINDS for key in site.keys(kind))
    site.random.shuffle(keys)
    for kind, key in keys[:12]:
        site.edit(kind, key)
    site.reload()
    api = site.broker.api
    site.broker.config.write_text(api.must("GET", "config", "export")["text"])
    site.reload()
    for kind, key in keys[:90]:
        site.command(kind, key)
    assert len(api.must("GET", "config", "diff")["items"]) > 10
    plan = api.must("POST", "config", "reload", query="?sync=true&discard=true&dry_run=true")
    done = api.must("POST", "config", "reload", query="?sync=true&discard=true")
    assert [names(plan[part]) for part in ("created", "deleted")] == [names(done[part]) for part in ("created", "deleted")]
    # Some settings are fixed when a definition is created.
    fixed = set(names(done["refused"]))
    assert all("can't change" in it["message"] for it in done["refused"]), done["refused"]
    assert set(names(api.must("GET", "config", "diff")["items"])) <= fixed
    proves("CFG-10")


def test_sync_discards_messages_only_with_a_flag(make_broker):
    broker = make_broker(FILE)
    broker.queues("empty", "full")
    broker.api.must("DELETE", "joins", "j")
    broker.connect().sender("full").send("kept", durable=True)
    for words in (["--dry-run"], []):
        done = broker.cli("config", "reload", "--sync", *words)
        assert done.returncode == 1 and "queue full can't be applied" in done.stdout and "--discard" in done.stdout
        assert (broker.api.call("GET", "queues", "empty").status, broker.depth("full", "queues")) == (200, 1)
    assert broker.cli("config", "reload", "--sync", "--discard").returncode == 0
    assert broker.cli("config", "diff").stdout.strip() == SAME


def test_sync_keeps_subscriptions_and_unforwarded_events_without_the_flag(make_broker):
    broker = make_broker(FILE)
    broker.channels("empty")
    broker.object("empty", "o")
    assert broker.cli("join", "pause", "j").returncode == 0
    broker.connect().sender("c").send("waits", durable=True)
    broker.configure(FILE.partition("[[join]]")[0])
    for query in ("&dry_run=true", ""):
        outcome = broker.api.must("POST", "config", "reload", query=f"?sync=true{query}")
        assert (names(outcome["refused"]), outcome["deleted"]) == (["empty", "empty::o", "j"], [])
    assert broker.show_join("j")["lag_events"] == 1


def test_with_refuse_the_file_wins_but_evicts_nothing_and_resumes_no_join(make_broker):
    config = FILE + '[[queue]]\nname = "ring"\ncapacity = 1\nhonour_capacity = false\n[[queue]]\nname = "gone"\n'
    broker = make_broker(config)
    for queue in ("jobs", "ring"):
        broker.api.must("PATCH", "queues", queue, body={"capacity": 9})
    broker.api.must("DELETE", "queues", "gone")
    broker.connect().sender("ring").send_all(range(3), durable=True)
    assert broker.cli("join", "pause", "j").returncode == 0
    broker.configure(config, broker='changes = "refuse"')
    broker.restart()
    assert [broker.show("queues", "jobs")["capacity"], broker.depth("gone", "queues"), broker.depth("ring", "queues")] == [5, 0, 3]
    assert broker.show_join("j")["enabled"] is False


def test_create_gives_the_same_queue_after_auto_creation(make_broker):
    broker = make_broker('[defaults.queue]\nttl = "1h"\ncapacity = 7\n[[policy]]\nqueue = ">"\nmax_delivery_attempts = 3', auto_create=True)
    broker.connect().sender("used").send("kept")
    shown = []
    for name in ("used", "fresh"):
        assert broker.cli("queue", "create", name, "--capacity", "9").returncode == 0
        queue = broker.show("queues", name)
        shown.append({key: queue[key] for key in ["made_by", "sources", *queue["sources"]] if key in queue})
    assert shown[0] == shown[1] and broker.depth("used", "queues") == 1


def test_secrets_and_includes_come_from_variables(make_broker, monkeypatch):
    for name, value in {"STAGE": "prod", "SECRET": "word\n", "POSTROAD_USER": "a", "POSTROAD_PASSWORD": "word\r\n"}.items():
        monkeypatch.setenv(name, value)
    broker = make_broker('[[user]]\nname = "a"\ngroups = ["admin"]\npassword_env = "SECRET"', start=False)
    broker.config.write_text('expand_env = true\ninclude = ["${STAGE}-*.toml"]\n' + broker.config.read_text())
    (broker.folder / "prod-users.toml").write_text('[[user]]\nname = "b"\ngroups = ["admin"]\npassword = "${SECRET}"')
    assert broker.start().cli("status").returncode == 0
    for user in "ab":
        broker.api.login = (user, "word")
        broker.api.must("GET", "status")


def differing(c):
    return [bool(c.shown(member).get("file_differs")) for member in c.members]


def test_a_changed_file_applies_once_all_members_have_started_with_it(make_broker):
    c = Cluster(lambda words: make_broker(FILE, words))
    first = c.members[0]
    for number, member in enumerate(c.members):
        assert first.api.call("GET", "queues", "new").status == 404
        eventually(lambda: differing(c), [it < number for it in range(3)], FAILOVER_S)
        member.configure(FILE + '[[queue]]\nname = "new"\n[cluster]\nreplication = "async"', broker='max_message_size = "1KiB"')
        member.restart("stop")
        if number < 2:
            c.await_whole()

    def is_applied():
        try:
            c.leader().connect().sender("new").send("x" * 2000)
        except (Refused, OSError) as refusal:
            return "size" in str(refusal).lower()
        return False

    eventually(is_applied, True, FAILOVER_S)
    eventually(lambda: differing(c), [False] * 3, FAILOVER_S)

    # A reload is the later change, also after a failover to a member that started before it.
    leader, other = c.leader(), c.followers()[0]
    leader.configure(FILE.replace("capacity = 5", "capacity = 6"), broker='max_message_size = "1KiB"')
    leader.api.must("POST", "config", "reload")
    c.hand_over(other)
    assert other.show("queues", "jobs")["capacity"] == 6
    proves("MEM-15")


def test_members_with_only_listeners_delete_nothing_when_the_founder_leaves(make_broker):
    founder = make_broker(FILE)
    c = Cluster(lambda words: make_broker("", words), [founder])
    other = c.members[1]
    c.hand_over(other)
    other.api.must("DELETE", "members", c.shown(founder)["member"])
    eventually(lambda: len(other.api.must("GET", "members")["items"]), 2)
    eventually(lambda: "MEMBER_FILE_DIFFERS" in str(other.api.must("GET", "overview")["alarms"]), True, FAILOVER_S)
    eventually(lambda: other.api.call("POST", "members", c.shown(c.members[2])["member"], "lead").status, 200, FAILOVER_S)
    eventually(lambda: c.leader() is c.members[2], True, FAILOVER_S)
    assert other.show_join("j")["source"] == "c"


def test_a_founder_confirms_nothing_until_enough_members_vote(make_broker):
    config = FILE + "[cluster]\nmin_voters = 2"
    first = make_broker(config, start=False)
    first.launch()
    eventually(lambda: "serving HTTP" in first.tail())
    assert not first.ready()
    assert "min_voters" in first.cli("send", "jobs", "alone").stderr
    Cluster(lambda words: make_broker(config, words), [first])
    eventually(first.ready)
    assert first.cli("send", "jobs", "replicated").returncode == 0 and first.depth("jobs", "queues") == 1
    proves("MEM-16")


def test_diff_and_export_follow_the_replication_of_a_cluster(make_broker):
    c = Cluster(lambda words: make_broker(arguments=words))
    leader = c.leader()
    leader.configure('[cluster]\nreplication = "sync"\non_standby_loss = "alarm"')
    changes = leader.api.must("GET", "config", "diff")["settings"]
    assert [it["setting"] for it in changes] == ["cluster.on_standby_loss", "cluster.replication"]
    leader.api.must("POST", "config", "reload")
    assert tomllib.loads(leader.cli("config", "export").stdout)["cluster"] == {"replication": "sync", "on_standby_loss": "alarm"}


def test_sync_deletes_users_but_nothing_that_the_caller_is_denied(make_broker):
    deny = '[[authority]]\nwho = "user:ops"\nqueue = "hr.>"\ndeny = ["manage"]\n'
    deny += '[[authority]]\nwho = "user:ops"\nallow = ["manage", "view"]\n'
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n[[user]]\nname = "ops"\npassword = "p"\ngroups = []\n'
    broker = make_broker(users + deny)
    broker.api.login = ("root", "p")
    broker.queues("hr.pay")
    password = broker.api.must("PUT", "users", "app", body={"groups": ["admin"]})["password"]
    broker.api.login = ("ops", "p")
    refused = broker.api.must("POST", "config", "reload", query="?sync=true")["refused"]
    assert ("hr.pay", "NOT_AUTHORIZED") in [(it["name"], it["code"]) for it in refused]
    broker.api.login = ("root", "p")
    assert "hr.pay" in names(broker.api.must("POST", "config", "reload", query="?sync=true")["deleted"])
    broker.api.login = ("app", password)
    assert broker.api.call("GET", "status").status == 401


def test_create_defines_a_queue_that_a_link_created_for_transit(make_broker):
    a, b, c = (make_broker(name=name) for name in "ABC")
    a.queues("q"), c.queues("q")
    a.link(b), b.link(c)
    receiver = c.connect().receiver("q")
    a.connect().sender("q").send("passes", durable=True)
    assert receiver.accept(1) == ["passes"] and b.show("queues", "q")["made_by"] == "transit"
    assert b.cli("queue", "create", "q").returncode == 0
    assert b.show("queues", "q")["made_by"] == "operator"


def test_a_reload_of_an_empty_file_locks_nobody_out(make_broker):
    broker = make_broker('[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n' + FILE)
    broker.api.login = ("root", "p")
    broker.config.write_text("")
    answer = broker.api.call("POST", "config", "reload")
    assert answer.status // 100 == 4 and "has no users" in str(answer.body)
    assert broker.api.must("GET", "joins", "j")["name"] == "j"
