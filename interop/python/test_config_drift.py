"""`config diff`, `reload` and `export` tell the truth about the file on disk and the running broker."""

import copy
import json
import random
import subprocess
import tomllib

import pytest

from harness import Refused, eventually, proves
from harness.broker import BINARY

SAME = "the broker matches its configuration file"
# For each table: the name of its schema, its collection, and a valid definition.
KINDS = {
    "queue": ("Queue", "queues", {}),
    "channel": ("Channel", "channels", {}),
    "named_object": ("NamedObject", "channels/source/named-objects", {}),
    "policy": ("Policy", "policies", {}),
    "join": ("Join", "joins", {"source": "source", "destination": "target"}),
    "alias": ("Alias", "aliases", {"target": "target"}),
    "remote": ("Remote", "remotes", {"queue": "q", "broker": "far"}),
    "broker_alias": ("BrokerAlias", "broker-aliases", {"broker": "far"}),
    "template": ("Template", "templates", {}),
    "topic": ("Topic", "topics", {}),
    "stream": ("Stream", "streams", {}),
    "subscription": ("Subscription", "subscriptions", {"topic": "news/#", "to": "target"}),
    "authority": ("Authority", "authorities", {"who": "group:a", "allow": ["send"]}),
    "link": ("Link", "links", {}),
    "bridge": ("Bridge", "bridges", {"send": [{"from": "target", "to": "there"}]}),
}
DEAD_LETTER_TARGETS = ["dead_letter_queue", "dead_event_store", "expiry_queue"]
PATTERNS = [("queue", ">"), ("queue", "queue.*"), ("channel", "#"), ("topic", "#")]
# Values of settings whose type says too little. Links and bridges only ever connect to the broker under test.
SAMPLES = {
    "allow": [["receive"], ["browse", "view"]], "deny": [["manage"]], "who": ["group:b"], "content_type": ["text/plain"],
    "dedupe": [{"min_ids": 5}], "backoff": [{"first": "2s"}], "publish_keys": [[{"name": "k", "depth": 2}]],
    "dead_event_store": ["target"], "destination": ["other"], "source": ["second"], "topic_string": ["some/where"],
    **dict.fromkeys(["include", "exclude", "static"], [[{"kind": "queue", "match": "a.>"}]]),
    "send": [[{"from": "other", "to": "there"}]], "fetch": [[{"from": "there", "to": "target"}]],
}
# Settings of the process, each with two values that are not its default, and whether a reload applies it.
PROCESS = {
    ("log", "level"): (["warn", "error"], True), ("auto_create", "delete_after"): (["5h", "6h"], True),
    ("broker", "max_hops"): ([7, 8], True), ("limits", "max_stored"): (["1GiB", "2GiB"], True),
    ("interest", "linger"): (["7s", "8s"], True), ("broker", "max_window"): ([70, 80], False),
    ("limits", "max_links"): ([70, 80], False), ("mqtt", "sys_interval"): (["7s", "8s"], False),
}


def toml(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {toml(item)}" for key, item in value.items()) + "}"
    return "[" + ",\n".join(map(toml, value)) + "]" if isinstance(value, list) else json.dumps(value)


class Site:
    """A broker, its file as a dictionary, and the process settings that are in force."""

    def __init__(self, make_broker, seed):
        self.make_broker, self.random = make_broker, random.Random(seed)
        stores = '[[channel]]\nname = "source"\n[[channel]]\nname = "second"\n[[queue]]\nname = "target"\n[[queue]]\nname = "other"\n'
        self.broker = make_broker(stores)
        self.file = tomllib.loads(self.broker.config.read_text())
        self.schemas = self.broker.api.must("GET", "openapi.json")["components"]["schemas"]
        self.in_force = self.process_settings()

    def keys(self, kind):
        return self.schemas[KINDS[kind][0] + "Settings"]["properties"]

    def process_settings(self):
        return {(table, key): self.file.get(table, {}).get(key) for table, key in PROCESS}

    def value(self, kind, key):
        schema = self.keys(kind)[key]
        if key == "address":
            return [f"amqp://127.0.0.1:{self.broker.stomp_port}"]
        by_kind = {
            "duration": ["3h", "4h"], "size": ["3MiB", "4MiB"], "queue": ["target", "other", ""], "selector": ["a = 1", "a = 2"],
            "start": ["all", "new"], "text": ["x", "y"], "boolean": [True, False], "integer": [2, 3], "number": [0.5, 1.0],
            "array": [["x"]],
        }
        words = [word for word in schema.get("enum", []) if word]
        return self.random.choice(SAMPLES.get(key) or words or by_kind.get(schema.get("x-kind") or schema["type"][0], [{}]))

    def new_definition(self, kind):
        number = self.random.randrange(len(PATTERNS) if kind == "policy" else 2)
        more = dict([PATTERNS[number]]) if kind == "policy" else {}
        if kind in ("link", "bridge"):
            more = {"address": self.value(kind, "address"), "enabled": False}
        return f"{kind}.{number}", {**KINDS[kind][2], **more}

    def write(self, before):
        """Writes the file if it is valid, and else goes back to `before`."""
        for file in (self.file, before):
            self.file = file
            self.broker.config.write_text("".join(f"{key} = {toml(value)}\n" for key, value in self.file.items()))
            if subprocess.run([BINARY, "check", self.broker.config], capture_output=True, check=False).returncode == 0:
                return

    def edit(self, kind, key):
        before, (name, bare) = copy.deepcopy(self.file), self.new_definition(kind)
        parent = next(it for it in self.file["channel"] if it["name"] == "source") if kind == "named_object" else self.file
        tables = parent.setdefault(kind, [])
        table = next((it for it in tables if it["name"] == name), None)
        if table and self.random.random() < 0.1:
            tables.remove(table)
        elif kind in ("queue", "channel", "named_object") and key != "first_event_id" and self.random.random() < 0.15:
            self.file.setdefault("defaults", {}).setdefault(kind, {})[key] = self.value(kind, key)
        elif table:
            table[key] = self.value(kind, key)
        else:
            tables.append({"name": name, **bare, key: self.value(kind, key)})
        self.write(before)

    def command(self, kind, key):
        name, bare = self.new_definition(kind)
        path, value = [*KINDS[kind][1].split("/"), name], self.value(kind, key)
        if self.random.random() < 0.1:
            self.broker.api.call("DELETE", *path)
        elif self.broker.api.call("PATCH", *path, body={key: self.random.choice([value, value, None])}).status == 404:
            self.broker.api.call("PUT", *path, body={**bare, key: value})

    def edit_process(self):
        before, (table, key) = copy.deepcopy(self.file), self.random.choice(sorted(PROCESS))
        self.file.setdefault(table, {})[key] = self.random.choice(PROCESS[table, key][0])
        self.write(before)

    def reload(self):
        plan = self.broker.api.must("POST", "config", "reload", query="?dry_run=true")
        done = self.broker.api.must("POST", "config", "reload")
        assert plan["needs_restart"] == done["needs_restart"] and plan.get("settings") == done.get("settings")
        self.in_force.update({key: value for key, value in self.process_settings().items() if PROCESS[key][1]})

    def definitions(self, broker):
        found = {}
        for kind, (_, collection, _) in KINDS.items():
            for item in broker.api.must("GET", *collection.split("/"))["items"]:
                item["first_event_id"] = item.get("configured_first_event_id")
                item["ca"] = item.get("ca") and self.broker.folder / item["ca"]
                if item.get("made_by") not in ("broker", "first-use"):
                    found[kind, item["name"]] = {key: item.get(key) for key in self.keys(kind)}
                    if kind in ("queue", "channel"):
                        sources = broker.api.must("GET", collection, item["name"]).get("sources", {})
                        found[kind, item["name"]]["of policies"] = {key for key, it in sources.items() if it.startswith("policy")}
        return found

    def check(self):
        """Whether the diff is empty, after comparing it with a new broker that starts from the file."""
        twin = self.make_broker(start=False)
        twin.config, twin.arguments = self.broker.config, ["--listen", f"http://127.0.0.1:{twin.http_port}"]
        ours, theirs = self.definitions(self.broker), self.definitions(twin.start())
        # A definition that no broker accepts is a difference too.
        is_accepted = not twin.api.must("GET", "config", "diff")["refused"]
        twin.end()
        diff = self.broker.api.must("GET", "config", "diff")
        is_empty = not any(value for key, value in diff.items() if key != "file")
        differing = {key: (ours.get(key), theirs.get(key)) for key in ours | theirs if ours.get(key) != theirs.get(key)}
        has_same_defaults = not any(it["setting"].startswith("defaults.") for it in diff.get("settings", []))
        is_same = not differing and is_accepted and has_same_defaults and self.in_force == self.process_settings()
        assert is_empty == is_same, (diff, differing)
        if has_same_defaults and not any(kind == "policy" for kind, _ in differing):
            named = {it["name"].removeprefix("source::") for it in diff["items"]}
            # A queue that receives dead letters inherits fewer defaults, so it changes with the definition that names it.
            named |= {(ours or {}).get(key) for pair in differing.values() for ours, theirs in (pair, pair[::-1])
                      for key in DEAD_LETTER_TARGETS if (ours or {}).get(key) != (theirs or {}).get(key)}
            assert {name for _, name in differing} <= named, (diff, differing)
        return is_empty


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2, 3))])
def test_the_diff_is_empty_exactly_when_a_new_broker_has_the_same_definitions(make_broker, seed):
    site = Site(make_broker, seed)
    everything = sorted((kind, key) for kind in KINDS for key in site.keys(kind))
    random.Random(0).shuffle(everything)
    keys, outcomes = everything[seed::4], []
    for start in range(0, len(keys), 8):
        for kind, key in keys[start:start + 8]:
            site.random.choice([site.edit, site.edit, site.command])(kind, key)
        if site.random.random() < 0.3:
            site.edit_process()
        if site.random.random() < 0.6:
            site.reload()
        outcomes.append(site.check())
        site.broker.config.write_text(site.broker.api.must("GET", "config", "export")["text"])
        site.file = tomllib.loads(site.broker.config.read_text())
        outcomes.append(site.check())
        assert outcomes[-1], site.broker.cli("config", "diff").stdout
        site.reload()
    assert False in outcomes
    proves("CFG-1")


def test_a_dry_run_shows_the_plan_and_changes_nothing(make_broker):
    broker = make_broker('[[queue]]\nname = "a"\ncapacity = 5\n[[alias]]\nname = "old"\ntarget = "a"')
    broker.configure('[[queue]]\nname = "a"\ncapacity = 7\n[[queue]]\nname = "b"\n[log]\nlevel = "debug"')
    plan = broker.cli("config", "reload", "--dry-run")
    assert plan.returncode == 0
    for line in ("queue b: would be created", "alias old: would be deleted", "capacity would be 7", "log.level would be debug"):
        assert line in plan.stdout
    assert broker.show("queues", "a")["capacity"] == 5 and broker.api.call("GET", "queues", "b").status == 404
    assert broker.cli("config", "diff", "--exit-code").returncode == 1
    assert broker.cli("config", "reload").returncode == 0
    assert broker.cli("config", "diff", "--exit-code").stdout.strip() == SAME
    proves("CFG-2")


@pytest.mark.parametrize("before, after, named", [
    ('[[topic]]\nname = "t"\ntopic_string = "a"', '[[topic]]\nname = "t"\ntopic_string = "b"', "topic_string of topic 't'"),
    ('[[queue]]\nname = "q"', '[[queue]]\nname = "q"\nfirst_event_id = 9', "first_event_id of queue 'q'"),
    ("", '[mqtt]\nsys_interval = "1h"', "restart: [mqtt]\n"),
    ("", '[limits]\ncache = "64MiB"', "restart: [limits]\n"),
])
def test_every_reload_fails_while_a_change_is_not_applied(make_broker, before, after, named):
    broker = make_broker(before)
    broker.configure(after)
    for words in (["--dry-run"], [], ["--json"], []):
        done = broker.cli("config", "reload", *words)
        assert done.returncode == 1 and ("--json" in words or named in done.stdout), done
    assert named in broker.cli("config", "diff").stdout
    proves("CFG-3")


def test_auto_creation_and_the_log_level_change_without_a_restart(broker):
    with pytest.raises(Refused):
        broker.connect().sender("first")
    broker.configure('[log]\nlevel = "debug"\n[[queue]]\nname = "logged"', auto_create=True)
    assert broker.cli("config", "reload").returncode == 0
    broker.connect().sender("second").send("x")
    eventually(lambda: "definition created from the configuration file" in broker.tail(10_000))


def test_an_export_has_no_secrets_and_gives_an_empty_diff(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "first-secret")
    broker = make_broker('[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "first-secret"')
    broker.api.login = ("root", "first-secret")
    broker.api.must("PUT", "users", "app", body={"password": "second-secret", "groups": ["apps"]})
    assert "user app" in broker.cli("config", "diff").stdout
    exported = broker.cli("config", "export").stdout
    assert "-secret" not in exported and "pbkdf2" not in exported and "POSTROAD_SECRET_USER_APP" in exported
    broker.config.write_text(broker.config.read_text().replace("first-secret", "third-secret"))
    changed = broker.cli("config", "diff").stdout
    assert "user.root.password" in changed and "-secret" not in changed
    broker.config.write_text(exported)
    assert broker.cli("config", "diff").stdout.strip() == SAME
    proves("CFG-4")


def test_an_export_gives_each_user_a_variable_and_keeps_references_to_variables(make_broker, monkeypatch):
    monkeypatch.setenv("TOKEN", "url-secret")
    names = ["app-1", "app_1", "app.1", "APP-1", "app--1"]
    users = "".join(f'[[user]]\nname = "{name}"\ngroups = ["admin"]\npassword = "p"\n' for name in names)
    bridge = '[[bridge]]\nname = "b"\nenabled = false\naddress = "ws://127.0.0.1:1/m?token=${TOKEN}"\nfetch = [{ from = "a" }]\n'
    broker = make_broker(users + bridge, start=False)
    broker.config.write_text("expand_env = true\n" + broker.config.read_text())
    broker.api.login = ("app-1", "p")
    exported = broker.start().api.must("GET", "config", "export")["text"]
    assert len({user["password_env"] for user in tomllib.loads(exported)["user"]}) == len(names)
    assert "url-secret" not in exported and "token=${TOKEN}" in exported
    broker.config.write_text(exported)
    assert broker.api.must("GET", "config", "diff")["items"] == []


def test_the_diff_tells_an_own_value_from_the_same_value_of_a_policy(make_broker):
    broker = make_broker('[[policy]]\nqueue = ">"\nttl = "1h"\n[[queue]]\nname = "a"\n[[queue]]\nname = "b"\nttl = "1h"')
    broker.api.must("PATCH", "queues", "a", body={"ttl": "1h"})
    broker.api.must("PATCH", "queues", "b", body={"ttl": None})
    items = broker.api.must("GET", "config", "diff")["items"]
    assert [(it["name"], it["file"], it["runs"]) for it in items] == [("a", None, "1h"), ("b", "1h", None)]
    assert broker.cli("config", "save").returncode == 0
    assert broker.cli("config", "diff").stdout.strip() == SAME


def test_save_keeps_an_edit_that_is_not_loaded_yet(make_broker):
    broker = make_broker('[[queue]]\nname = "a"\ncapacity = 5')
    broker.api.must("PATCH", "queues", "a", body={"ttl": "1h"})
    broker.queues("created")
    broker.configure('[[queue]]\nname = "a"\ncapacity = 7')
    assert "queue 'created'" in broker.cli("config", "save").stdout
    assert tomllib.loads(broker.config.read_text())["queue"] == [{"name": "a", "capacity": 7, "ttl": "1h"}]
