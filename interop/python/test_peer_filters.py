"""A link's `exclude` holds on every connection that its peer opens, and one that is misspelt is reported."""


import pytest

from harness import await_idle, eventually, proves

PRIVATE = [{"kind": "queue", "match": "INBOX"}, {"kind": "topic", "match": "secret/#"}]


def routes(broker, queue):
    """The links over which a queue's messages can leave."""
    return sorted(it["link"] for it in broker.api.must("GET", "network", "routes", queue)["items"] if it["state"] == "open")


@pytest.fixture
def pair(make_broker):
    brokers = make_broker(name="A"), make_broker(name="B")
    for broker in brokers:
        broker.queues("INBOX", "SHARED")
    return brokers


@pytest.mark.parametrize("order", ["defined first", "accepted first", "accepted by a defined link", "restarted"])
def test_an_accepted_connection_has_the_exclude_of_the_defined_link(pair, order):
    a, b = pair
    if order == "accepted by a defined link":
        a.api.must("PUT", "links", "B.to-a", body={"to": "B", "initiate": "never"})
    steps = [lambda: a.link(b, "to-b", exclude=PRIVATE), lambda: b.link(a, "to-a")]
    for step in reversed(steps) if order == "accepted first" else steps:
        step()
    if order == "restarted":
        a.restart("stop")
    eventually(lambda: [a.link_state(name) for name in ("B.to-a", "to-b")], ["running"] * 2)
    # So only the accepted connection carries the demand and the messages.
    a.api.must("POST", "links", "to-b", "stop")
    client = b.connect()
    client.receiver("INBOX", credit=5)
    publications = client.receiver("topic://+/x", credit=5)
    await_idle(a, b)
    client.receiver("SHARED", credit=5)
    eventually(lambda: routes(a, "SHARED"), ["B.to-a"])
    assert routes(a, "INBOX") == []
    sender = a.connect()
    for topic in ("secret/x", "open/x"):
        sender.sender(f"topic://{topic}").send(topic)
    assert publications.receive().body == "open/x"
    a.api.must("PATCH", "links", "to-b", body={"exclude": []})
    eventually(lambda: routes(a, "INBOX"), ["B.to-a"])
    proves("NET-606")


def test_a_refused_link_without_to_filters_the_connection_of_its_peer(make_broker, tmp_path):
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\nlink = true\nbrokers = ["*"]\n'
    users += '[[queue]]\nname = "INBOX"\n[[queue]]\nname = "SHARED"\n'
    a, b = make_broker(users, name="A"), make_broker(users, name="B")
    a.api.login = b.api.login = ("root", "p")
    (tmp_path / "password").write_text("p")
    auth = {"user": "root", "password_file": str(tmp_path / "password")}
    b.link(a, "to-a", auth=auth)
    a.api.must("PUT", "links", "to-b", body={"address": [b.url], "auth": auth, "exclude": PRIVATE})
    eventually(lambda: "identifies itself as 'B'" in a.api.must("GET", "links", "to-b")["reason"])
    # From now on, only the stored name tells which peer the link's filters are for.
    a.api.must("POST", "links", "to-b", "stop")
    a.restart()
    client = b.connect(user="root", password="p")
    client.receiver("INBOX", credit=5)
    client.receiver("SHARED", credit=5)
    eventually(lambda: routes(a, "SHARED"), ["B.to-a"])
    assert routes(a, "INBOX") == []
    a.api.must("DELETE", "links", "to-b")
    eventually(lambda: routes(a, "INBOX"), ["B.to-a"])


def test_publications_that_a_peer_may_not_send_block_no_others(make_broker, tmp_path):
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n[[user]]\nname = "B"\npassword = "p"\nlink = true\ngroups = []\n'
    entry = '[[topic]]\nname = "open"\n[[authority]]\nwho = "user:B"\ntopic = "open"\nallow = ["send"]\n'
    entry += '[[user_limits]]\nwho = "user:B"\ndead_letters = 2\n'
    a, b = make_broker(users + entry, name="A"), make_broker(name="B")
    a.api.login = ("root", "p")
    (tmp_path / "password").write_text("p")
    b.link(a, auth={"user": "B", "password_file": str(tmp_path / "password")})
    publications = a.connect(user="root", password="p").receiver("topic://#", credit=5)
    await_idle(a, b)
    sender = b.connect()
    for topic in ["secret/x"] * 5 + ["open/x"]:
        sender.sender(f"topic://{topic}").send(topic)
    assert publications.receive().body == "open/x"
    assert a.depth("DLQ", "queues") == 2


def test_opposite_one_way_links_keep_their_own_filters(pair):
    a, b = pair
    a.link(b, "to-b", direction="out", exclude=PRIVATE)
    b.link(a, "to-a", direction="out")
    b.connect().sender("INBOX").send("for A")
    assert a.connect().receiver("INBOX").accept(1) == ["for A"]


def test_a_misspelt_exclude_is_reported(pair):
    a, b = pair
    created = a.cli("link", "create", "B", "--address", b.url, "--set", 'exclude=[{"kind":"topic","match":"$private-stream"}]')
    assert created.returncode == 0 and "$private-streams" in a.show("links", "B")["warning"]
    a.restart("stop")
    eventually(lambda: [it["code"] for it in a.api.must("GET", "overview")["alarms"]], ["LINK_WARNED"])
    a.api.must("PATCH", "links", "B", body={"exclude": [{"kind": "topic", "match": "$private-streams"}]})
    assert a.api.must("GET", "status")["links_warned"] == []
    proves("NET-607")
