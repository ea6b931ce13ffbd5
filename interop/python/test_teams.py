"""Two teams with random entries. One calls every route and address form: it gets what it was granted, and nothing of the other."""

import contextlib
import itertools
import json
import random
import re
from urllib.parse import quote, urlencode

import pytest

from harness import Client, Refused, eventually, proves
from harness.mqtt import Device
from harness.ports import free_ports
from harness.rest import Rest
from harness.stomp import Program

RIGHTS = ["send", "receive", "browse", "manage", "view"]
# The other team's name is in all of its names. Its data, which no request repeats, has the second marker.
OURS, THEIRS, DATA = "pay", "pax", "pax-private"
USERS = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n' + "".join(
    f'[[user]]\nname = "{user}"\npassword = "p"\ngroups = []\n' for user in ("us", "them")
)
LEAVES = ["a.1", "a.2", "b.1", "b.2"]


class Site:
    """A broker with both teams. With an odd seed, ours is allowed the whole broker and denied the other team's names."""

    def __init__(self, make_broker, seed, random_entries=8, **options):
        (self.dialect_port,) = free_ports(1)
        listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{self.dialect_port}"\ndialect = "activemq"\n'
        self.broker = make_broker(USERS + listener, **options)
        self.root, self.api = self.broker.api, Rest(self.broker.http_port)
        self.root.login, self.api.login = ("root", "p"), ("us", "p")
        self.entries = []
        chance = random.Random(seed)
        for user, team in (("us", OURS), ("them", THEIRS)):
            self.root.must("PUT", "topics", team, body={})
            self.let(user, queue=f"{team}.>", allow=RIGHTS)
            self.let(user, topic=team, allow=RIGHTS)
            self.populate(user, team)
            for _ in range(random_entries):
                pattern, effect = chance.choice([*LEAVES, "a.>", "b.>"]), chance.choice(["allow", "deny"])
                self.let(user, queue=f"{team}.{pattern}", **{effect: chance.sample(RIGHTS, 2)})
        self.views_broker = seed % 2 == 1
        if self.views_broker:
            self.let("us", allow=["send", "receive", "browse", "view"])
            self.let("us", queue=f"{THEIRS}.>", deny=RIGHTS)
            self.let("us", topic=THEIRS, deny=RIGHTS)
        eventually(lambda: f"{THEIRS}.dead" in json.dumps(self.root.must("GET", "overview")["alarms"]))

    def let(self, user, **entry):
        self.entries.append({"who": f"user:{user}", **entry})
        self.root.must("PUT", "authorities", f"e{len(self.entries)}", body=self.entries[-1])

    def populate(self, user, team):
        broker, data = self.broker, f"{team}-private"
        queues = [f"{team}.{leaf}" for leaf in ["in", "gone", *LEAVES]]
        broker.queues(f"{team}.dead")
        broker.queues(*queues, dead_letter_queue=f"{team}.dead")
        broker.channels(f"{team}/log")
        broker.object(f"{team}/log", "o")
        broker.join(f"{team}/log", f"{team}.in", f"{team}.join")
        self.root.must("PUT", "aliases", f"{team}.alias", body={"target": f"{team}.in"})
        self.root.must("PUT", "subscriptions", f"{team}.sub", body={"topic": f"{team}/t", "to": f"{team}.in"})
        self.root.must("PUT", "topics", f"{team}/net", body={"subscriptions": "network"})
        client = broker.connect(data, user=user, password="p")
        client.receiver(f"{team}.in")
        for number, topic in enumerate(["#", "net/x"]):
            client.receiver(f"{team}/{topic}", name=f"s{number}", capability="topic", durable=True)
        for address in [*queues, f"{team}/log", f"topic://{team}/net/x"]:
            client.sender(address).send(data, id="m", durable=True)
        broker.connect(f"{data}-gone", user=user, password="p").close()
        device = Device(broker.mqtt_port, f"{data}-device", user=user, password="p")
        device.connect()
        device.publish(f"{team}/t", data, retain=True)
        self.root.must("DELETE", "queues", f"{team}.gone", query="?discard=true")
        assert broker.cli("receive", f"{team}.in", "--count", "1", "--ack", "reject", "--user", user, "--password", "p").returncode == 0

    def may(self, right, leaf):
        """The model: the nearest entry decides, and there `deny` wins."""
        for pattern in (leaf, f"{leaf[0]}.>"):
            here = [entry for entry in self.entries if entry.get("queue") == f"{OURS}.{pattern}"]
            for effect in ("deny", "allow"):
                if any(right in entry.get(effect, []) for entry in here):
                    return effect == "allow"
        return True

    def changes(self):
        return (self.broker.data / "audit.jsonl").read_text().splitlines()

    def request(self, method, path, body=None):
        """A request of our team. It has an audit record if it is a successful change, and else none."""
        if method == "GET":
            return self.api.raw(method, f"/api/v1{path}", body)
        before = len(self.changes())
        answer = self.api.raw(method, f"/api/v1{path}", body)
        is_change = answer.status < 300 and not re.search(r"/(browse|messages|session)(\?|$)", path)
        users = [json.loads(record)["user"].split("@")[0] for record in self.changes()[before:]]
        assert users == [self.api.login[0]] * is_change, (method, path, body, answer)
        return answer

    def their_state(self):
        lists = ["queues", "channels", "named-objects", "joins", "aliases", "topics", "deleted", "authorities"]
        items = [item for path in lists for item in self.root.must("GET", path)["items"]]
        items += self.root.must("GET", "topic-strings", f"{THEIRS}/t")["items"]
        # These follow the clock, or the log and the wildcard subscribers that all topics share.
        shared = dict.fromkeys(["oldest_ms", "rate", "last_write_time", "subscribers"])
        items = [item | {"last_event_id": None} if item.get("topics") else item for item in items]
        return [item | shared for item in items if THEIRS in json.dumps(item)]


def requests_of(site, template, method, operation, spellings=()):
    """Requests for one operation, with the names of both teams in its path, its query and its body."""
    stores = [queue["name"] for queue in site.root.must("GET", "queues")["items"] if queue["name"].startswith("$")]
    names = [f"{THEIRS}{rest}" for rest in ("", ".in", ".dead", ".join", ".alias", ".sub", "/log", "/#")]
    names += [*stores, "#", "$topics", f"{OURS}.in", f"{OURS}.gone", f"{OURS}/log"]
    names = spellings or names
    numbers = [item["number"] for item in site.root.must("GET", "deleted")["items"]]
    choices = {"kind": ["queue", "channel"], "owner": ["global"], "number": [1, *numbers], "id": [1], "member": [1]}
    choices |= {"name": ["o"]} if "{channel}" in template else {}
    parameters = {it["name"]: it for it in operation.get("parameters", []) if it["in"] == "query"}
    fixed = {"id": "m", "user": "us", "right": "send", "to": "B", "on": "."}
    base = {name: fixed.get(name, f"{OURS}.in") for name, it in parameters.items() if it.get("required")}
    naming = sorted(parameters.keys() & {"address", "queue", "topic", "channel", "store", "in", "name"})
    queries = [base, *({**base, key: name} for key in naming for name in names)]
    queries += [{**base, "limit": 1}] if "limit" in parameters else []
    bodies = [None] if method in ("GET", "DELETE") else [{}]
    if method in ("PUT", "PATCH") and template.startswith(("/queues", "/channels")):
        bodies.append({"dead_letter_queue": f"{THEIRS}.in"})
    if method == "POST" and template.endswith("/messages"):
        bodies = [{"to": form.format(name)} for name in names for form in ("{}", "{}@A", "queue://{}")]
    if template.endswith("/resend"):
        bodies.append({"to": f"{THEIRS}.in"})
    if method == "POST" and template.endswith("/dead-letters"):
        pairs = [pair for name in names for pair in ((name, f"{OURS}.in"), (f"{OURS}.in", name))]
        bodies = [{"action": "forward", "queue": queue, "address": to} for queue, to in pairs]
    values = itertools.product(*(choices.get(name, names) for name in re.findall(r"\{(\w+)\}", template)))
    if template == "/stores/{kind}/{name}":
        # For a name that does not exist, this route waits for the next round of statistics.
        values = [(store["kind"], store["name"]) for store in site.root.must("GET", "stores")["items"]]
    for parts, query, body in itertools.product(values, queries, bodies):
        path = re.sub(r"\{\w+\}", "{}", template).format(*(quote(str(part), safe="") for part in parts))
        yield f"{path}?{urlencode(query)}", body


def every_request(site, spellings=()):
    paths = site.root.must("GET", "openapi.json")["paths"]
    operations = [(path.removeprefix("/api/v1"), method.upper(), it) for path in paths for method, it in paths[path].items()]
    assert len(operations) > 130
    # Reads come first, while our own names still exist. `/at` is tried as a prefix, and a watch never ends.
    for template, method, operation in sorted(operations, key=lambda it: (it[1] != "GET", it[1] == "DELETE")):
        if template.startswith("/at/") or template.endswith("/watch"):
            continue
        for client in site.broker.clients:
            client.pump()  # Heartbeats.
        for path, body in requests_of(site, template, method, operation, spellings):
            yield method, path, body


def call_every_route(site, at="", spellings=()):
    for method, path, body in every_request(site, spellings):
        for prefix in ["", "/at/A"] if method == "GET" and site.views_broker and path.endswith("?") and not at else [at]:
            answer = site.request(method, f"{prefix}{path}", body)
            marker = DATA if THEIRS in f"{path}{body}" else THEIRS
            assert answer.status < 500 and marker not in json.dumps(answer.body), (method, prefix, path, body, answer)
    assert THEIRS not in json.dumps(site.api.raw("GET", "/metrics").body)


def use_every_address_form(site):
    theirs = [f"{THEIRS}.in", f"queue://{THEIRS}.in", f"{THEIRS}.in@A", f"{THEIRS}.alias", f"{THEIRS}/log", f"channel://{THEIRS}/log"]
    theirs += [f"{THEIRS}/log::o", f"topic://{THEIRS}/t", f"topic://{THEIRS}/#", f"topic-object://{THEIRS}", "topic://#", "$topics"]
    dialect = [f"{OURS}.in,{THEIRS}.in", f"{THEIRS}.>", f"{THEIRS}/t::{OURS}.dead", f"{OURS}/t::{THEIRS}.dead"]
    internal = [queue["name"] for queue in site.root.must("GET", "queues")["items"] if f"/{THEIRS}/" in queue["name"]]
    for port, addresses in ((site.broker.amqp_port, theirs + internal), (site.dialect_port, dialect)):
        for address in addresses:
            with Client(port, user="us", password="p") as client:
                with contextlib.suppress(Refused):
                    client.sender(address).send("ours")
                for browse in (True, False):
                    with contextlib.suppress(Refused):
                        assert DATA not in repr([it.body for it in client.receiver(address, browse=browse).drain(20)]), address
    for destination in (f"/queue/{THEIRS}.in", f"/topic/{THEIRS}/t", f"{THEIRS}.alias"):
        for command in ("SEND", "SUBSCRIBE"):
            assert "lacks the permission" in Program(site.broker, user="us", password="p").refusal(command, destination=destination, id="1")
    device = Device(site.broker.mqtt_port, user="us", password="p")
    device.connect()
    for topic in (f"{THEIRS}/t", f"$queue/{THEIRS}.in"):
        device.publish(topic, "ours", qos=1, retain=not topic.startswith("$"))
    for topic in (f"{THEIRS}/#", "+/t", f"$share/g/{THEIRS}/t", f"$queue/{THEIRS}.in", f"{OURS}/end"):
        device.subscribe(topic)
    device.publish(f"{OURS}/end", "end")
    assert DATA.encode() not in itertools.islice(iter(lambda: device.receive().payload, b"end"), 20)


def works(action, *arguments):
    try:
        action(*arguments)
    except Refused:
        return False
    return True


def use_what_was_granted(site):
    api, listed, query = site.api, [], "?limit=2"
    for _ in range(20):
        page = api.must("GET", "queues", query=query)
        listed += [queue["name"] for queue in page["items"]]
        if not page.get("next"):
            break
        query = "?" + urlencode({"limit": 2, "after": page["next"]})
    metrics, client = api.raw("GET", "/metrics").body, site.broker.connect(user="us", password="p")
    for leaf in LEAVES:
        name = f"{OURS}.{leaf}"
        views = [f"queues/{name}", f"stores/queue/{name}/history", f"explain?address={name}"]
        outcomes = {
            "view": [listed.count(name) == 1, name in metrics, *(api.raw("GET", f"/api/v1/{path}").status == 200 for path in views)],
            "send": [api.call("POST", "messages", body={"to": name}).status == 200, works(client.sender, name)],
            "receive": [works(client.receiver, name)],
            "browse": [api.call("GET", "queues", name, "browse").status == 200],
            "manage": [api.call("PATCH", "queues", name, body={"capacity": 99}).status == 200],
        }
        assert {right: set(seen) for right, seen in outcomes.items()} == {right: {site.may(right, leaf)} for right in RIGHTS}, name
    lists = "channels stores joins aliases topics subscriptions named-objects clients dead-letters overview network explain/message?id=m"
    for path in lists.split():
        answer = api.raw("GET", f"/api/v1/{path}")
        assert answer.status == 200 and OURS in json.dumps(answer.body), (path, answer)
    assert api.must("POST", "dead-letters", body={"queue": f"{OURS}.dead", "action": "retry"})["resent"] == 1
    (deleted,) = api.must("GET", "deleted")["items"]
    api.must("POST", "deleted", deleted["number"], "undelete", query=f"?name={OURS}.back")
    move = {"queue": f"{OURS}.back", "action": "forward", "address": f"{OURS}.in"}
    assert api.must("POST", "dead-letters", body=move)["resent"] == 1


def definitions_for(site, team):
    """Each kind of definition, in each form that names a destination of this team. All else that they name is ours."""
    queue, channel, own = f"{team}.in", f"{team}/log", f"{OURS}.in"
    outlets = [{setting: f"{team}.dead"} for setting in ("dead_letter_queue", "expiry_queue", "dead_event_store")]
    outlets.append({"trigger": {"initiation_queue": f"{team}.dead"}})
    yield f"queues/{team}.new", {}
    yield f"channels/{team}%2Fnew", {}
    yield f"channels/{team}%2Flog/named-objects/new", {}
    yield f"channels/{OURS}%2Fnew", outlets[2]
    for number, outlet in enumerate(outlets):
        yield f"queues/{OURS}.new.{number}", outlet
    for number, outlet in enumerate(outlets[:3]):
        yield f"templates/{OURS}.model.{number}", outlet
        yield f"policies/outlet.{number}", {"queue": f"{OURS}.later.{number}.>", **outlet}
    for number, outlet in enumerate(outlets[:2]):
        yield f"channels/{OURS}%2Flog/named-objects/new.{number}", outlet
    yield "policies/queues", {"queue": f"{team}.>", "capacity": 1000}
    yield "policies/channels", {"channel": f"{team}/#", "capacity": 1000}
    yield "policies/topics", {"topic": f"{team}/#", "max_delivery_attempts": 9}
    yield "joins/from", {"source": channel, "destination": f"{OURS}.a.1"}
    yield "joins/to", {"source": f"{OURS}/log", "destination": f"{team}.a.2"}
    yield f"aliases/{OURS}.new-alias", {"target": queue}
    yield f"aliases/{team}.next", {"target": own}
    yield f"remotes/{OURS}.new-remote", {"queue": queue, "broker": "A"}
    yield f"remotes/{team}.far", {"queue": own, "broker": "A"}
    yield f"templates/{team}.model", {}
    yield f"topics/{OURS}.new-topic", {"topic_string": f"{team}/t"}
    yield f"topics/{team}%2Fbranch", {}
    yield f"streams/{OURS}.stream", {"topic_string": f"{team}/stream"}
    yield "subscriptions/from", {"topic": f"{team}/t", "to": own}
    yield "subscriptions/to", {"topic": f"{OURS}/t", "to": queue}
    bridge = {"address": [site.broker.url], "enabled": False}
    yield "bridges/from", {**bridge, "send": [{"from": queue, "to": "there"}]}
    yield "bridges/to", {**bridge, "fetch": [{"from": "there", "to": queue}]}


def test_a_team_creates_every_kind_of_definition_for_its_own_names_only(make_broker):
    site = Site(make_broker, 1, random_entries=0)
    before, statuses = site.their_state(), {}
    for manages_broker in (False, True):
        if manages_broker:
            site.let("us", allow=["manage"])
            before = site.their_state()
        for team in (THEIRS, OURS):
            for path, body in definitions_for(site, team):
                status = site.request("PUT", f"/{path}", body).status
                is_granted = team == OURS and (manages_broker or path.startswith(("queues", "channels")))
                if status not in ((200, 201) if is_granted else (403,)):
                    statuses[manages_broker, team, path] = status
    assert statuses == {}
    assert site.their_state() == before
    # These name no destination.
    others = {"broker-aliases/far": {"broker": "A"}, "links/later": {"initiate": "never"}, "users/new": {"password": "p"}}
    others["authorities/new"] = {"who": "user:new", "allow": ["view"]}
    assert [site.request("PUT", f"/{path}", body).status for path, body in others.items()] == [201] * 4


def outcome_of(action, *arguments, **options):
    try:
        action(*arguments, **options)
    except Refused as refusal:
        return f"{refusal.description} {refusal.info}"
    return "accepted"


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.long)])
def test_a_refusal_is_the_same_for_a_denied_name_that_does_not_exist(make_broker, seed):
    site = Site(make_broker, seed)
    names = [f"{THEIRS}{rest}" for rest in (".in", ".join", ".alias", ".sub", "/log", "/t", "/net")]
    differences = []

    def compare(attempt, text):
        """`attempt` gets the text, and then the same with names that do not exist."""
        absent = re.sub(rf"({THEIRS}(\.|/|%2F))", r"\1none-", text)
        seen = [attempt(text), attempt(absent).replace("none-", "")]
        if seen[0] != seen[1]:
            differences.append((text, *seen))

    def call(text):
        method, path, body = json.loads(text)
        return re.sub(r", [^,]* ago\b", "", repr(site.api.raw(method, f"/api/v1{path}", body)))

    for request in every_request(site, names):
        if THEIRS in json.dumps(request):
            compare(call, json.dumps(request))
    forms = ["{}", "{}@A", "queue://{}", "topic://{}", "channel://{}", "topic-object://{}", "{}::o"]
    for port in (site.broker.amqp_port, site.dialect_port):
        with Client(port, user="us", password="p") as client:
            for name, form, attach in itertools.product(names, forms, (client.sender, client.receiver)):
                compare(lambda address, attach=attach: outcome_of(attach, address), form.format(name))
    assert not differences, "\n".join(map(str, differences))
    proves("AU-14")


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.long), 2])
def test_a_team_has_its_own_names_and_nothing_else(make_broker, seed):
    site = Site(make_broker, seed)
    before = site.their_state()
    use_what_was_granted(site)
    use_every_address_form(site)
    call_every_route(site)
    for now, then in zip(site.their_state(), before, strict=True):
        assert now == then
    proves("AU-23")


# Each spelling of the other team's queue and channel, a filter for all topics, and a queue of ours to move messages to.
SPELLINGS = [f"{THEIRS}.in", f"/{THEIRS}.in", f"queue://{THEIRS}.in", f"{THEIRS}.in@A"]
SPELLINGS += [f"{THEIRS}/log", f"/{THEIRS}//log/", "#", f"{OURS}.in"]


def link_to(site, make_broker):
    """Links the broker B to the site's, and the leaf L to B. All links let operators manage."""
    peers, target = {}, site.broker
    for name, role in (("B", ""), ("L", "leaf = true")):
        guest = '[[user]]\nname = "guest"\npassword = "p"\ngroups = []\n'
        peers[name] = peer = make_broker(USERS + guest, name=name, broker=role)
        peer.api.login = ("root", "p")
        (peer.folder / "password").write_text("a-link-password")
        target.api.must("PUT", "users", name, body={"password": "a-link-password", "brokers": [name], "groups": ["admin"]})
        # Messages and subscriptions stay where they are, so any change at the site is a request's.
        settings = {"operators": "manage", "exclude": [{"kind": "queue", "match": ">"}, {"kind": "topic", "match": "#"}]}
        target.api.must("PUT", "links", name, body={"to": name, "initiate": "never", **settings})
        peer.link(target, auth={"user": name, "password_file": str(peer.folder / "password")}, **settings)
        eventually(lambda peer=peer: peer.api.call("GET", "at", "A", "status").status, 200)
        target = peer
    return peers


def use_what_was_granted_remotely(site):
    listed = [queue["name"] for queue in site.api.must("GET", "at", "A", "queues")["items"]]
    for leaf in LEAVES:
        name = f"{OURS}.{leaf}"
        assert (name in listed) == site.may("view", leaf), name
        for spelling in (name, f"/{name}"):
            responses = {
                "send": site.api.call("POST", "at", "A", "messages", body={"to": name}),
                "browse": site.api.call("GET", "at", "A", "queues", spelling, "browse"),
                "manage": site.api.call("PATCH", "at", "A", "queues", spelling, body={"max_priority": 5}),
            }
            for right, response in responses.items():
                if spelling == name or not site.may(right, leaf):
                    assert response.status == (200 if site.may(right, leaf) else 403), (right, spelling, response)


@pytest.mark.parametrize(
    ("seed", "entry", "restricted_at"),
    [(1, "B", "entry"), pytest.param(1, "L", "target", marks=pytest.mark.long), pytest.param(2, "L", "both", marks=pytest.mark.long)],
)
def test_a_team_has_no_more_through_other_brokers(make_broker, seed, entry, restricted_at):
    site = Site(make_broker, seed)
    peer = link_to(site, make_broker)[entry]
    # The site's broker does not know `guest`, so only the entries that travel with a request restrict it.
    user = "guest" if restricted_at == "entry" else "us"
    entries = [it for it in site.entries if it["who"] == "user:us"]
    if restricted_at == "target":
        entries = [{"allow": ["send", "receive", "browse", "view"]}, {"queue": ">", "allow": RIGHTS}, {"topic": THEIRS, "allow": RIGHTS}]
    for team in (OURS, THEIRS):
        peer.api.must("PUT", "topics", team, body={})
    for number, it in enumerate(entries):
        peer.api.must("PUT", "authorities", f"e{number}", body={**it, "who": f"user:{user}"})
    site.api = Rest(peer.http_port)
    site.api.login = (user, "p")
    before = site.their_state()
    if restricted_at != "entry":
        use_what_was_granted_remotely(site)
    call_every_route(site, "/at/A", SPELLINGS)
    for now, then in zip(site.their_state(), before, strict=True):
        assert now == then
    proves("AU-27")
