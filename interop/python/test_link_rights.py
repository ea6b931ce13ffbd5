"""Rights of links: a neighbour that logged in may bring and get what its user may send and receive."""

import pytest
from proton import int32

from harness import await_idle, eventually, proves
from test_topics import command
from test_topics_links import known

USERS = """
[[user]]
name = "root"
groups = ["admin"]
password = "r"
[[user]]
name = "site"
password = "s"
link = true
brokers = ["A"]
groups = []
"""


@pytest.fixture
def pair(make_broker):
    """A logs in at B as the user `site`, who may do what `b.let` says."""
    a, b = make_broker(name="A"), make_broker(USERS, name="B")
    b.api.login = ("root", "r")
    b.let = lambda name, **entry: b.api.must("PUT", "authorities", name, body={"who": "user:site", **entry})
    b.client = lambda: b.connect(user="root", password="r")
    password = a.folder / "password"
    password.write_text("s")
    a.link(b, auth={"user": "site", "password_file": str(password)})
    return a, b


def why_not(broker, queue, link):
    """Why a link carries nothing of a queue; None if it does."""
    routes = broker.api.must("GET", "network", "routes", queue)["items"]
    return next(route["reason"] for route in routes if route["link"] == link) or None


def test_a_topic_is_withheld_from_a_neighbour_that_is_not_back_after_a_restart(pair):
    a, b = pair
    for name, string, word in (("news", "news", "allow"), ("secret", "news/secret", "deny")):
        b.api.must("PUT", "topics", name, body={"topic_string": string})
        b.let(name, topic=name, **{word: ["receive"]})
    reader = a.connect("reader").receiver("topic://news/#", credit=10, durable=True)
    known(b, "news/#", "A")
    a.api.must("POST", "links", "B", "stop")
    b.restart("stop")
    for name in ("secret", "open"):
        b.client().sender(f"topic://news/{name}").send(name, durable=True)
    a.api.must("POST", "links", "B", "start")
    assert reader.receive(30).body == "open"


def test_a_neighbour_answers_commands_and_links_as_its_user(pair):
    a, b = pair
    b.api.must("PUT", "streams", "Sport", body={})
    b.let("stream", queue="Sport", allow=["send"])
    b.let("topic", topic="Sport", allow=["send"])
    answers, results = b.client().receiver(None, dynamic=True), b.client().receiver("topic://Sport/#")
    a.queues("ask")
    b.client().sender("ask@A").send("question", reply_to=answers.address)
    assert a.connect().receiver("ask").accept(1) == ["question"]
    a.connect().sender(answers.address).send("answer")
    a.connect().sender("Sport@B").send(command("Publish", b"2-1", Topic="Results"))
    assert (answers.receive().body, bytes(results.receive().body)) == ("answer", b"2-1")
    b.let("out", deny=["link"])
    eventually(lambda: a.link_state("B") != "running")


def test_messages_for_queues_that_a_neighbour_may_not_send_to_are_dead_letters(pair):
    a, b = pair
    b.queues("PAY", "SECRET")
    b.let("pay", queue="PAY", allow=["send"])
    sender = a.connect().sender(None)
    sender.send("stolen", address="SECRET@B", durable=True)
    sender.send("allowed", address="PAY@B", durable=True)
    client = b.client()
    assert client.receiver("PAY").accept(1) == ["allowed"]
    letter = client.receiver("DLQ").receive()
    assert (letter.body, letter.annotations["x-opt-postroad-dl-reason"]) == ("stolen", "NOT_AUTHORIZED")
    assert (b.depth("SECRET", "queues"), a.link_state("B")) == (0, "running")
    proves("NET-E09")


def test_a_publication_that_a_neighbour_may_not_bring_is_retried_on_its_topic_and_does_not_go_back(pair):
    a, b = pair
    b.let("topics", topic="SYSTEM.BASE.TOPIC", allow=["receive"])
    b.api.must("PUT", "topics", "asia", body={"topic_string": "news/asia"})
    b.let("asia", topic="asia", allow=["send"])
    here, there = (client.receiver("news/#", credit=10, capability="topic") for client in (a.connect(), b.client()))
    await_idle(a, b)
    a.connect().sender("news/eu", capability="topic").send("refused", durable=True)
    eventually(lambda: b.depth("DLQ", "queues"), 1)
    operator = ("--user", "root", "--password", "r")
    assert "news/eu" in b.cli("dlq", "list", *operator).stdout
    assert b.cli("dlq", "retry", "--all", *operator).returncode == 0
    b.client().sender("news/eu", capability="topic").send("later", durable=True)
    for receiver in here, there:
        assert receiver.accept(2) == ["refused", "later"]


def test_neither_reports_nor_rules_bring_what_a_neighbour_may_not_send(pair):
    a, b = pair
    a.queues("answers")
    b.queues("PAY", "refused")
    b.configure(USERS + '[[dlq_rule]]\naction = "retry"\ninterval = "1s"\n[[dlq_rule]]\naction = "forward"\nto = "refused"\n')
    b.api.must("POST", "config", "reload")
    sender = a.connect().sender("PAY@B")
    for reply_to in ("PAY@B", "answers"):
        sender.send(reply_to, reply_to=reply_to, properties={"JMS_IBM_Report_Exception": int32(0x7000000)})
    assert a.connect().receiver("answers").accept(1) == ["answers"]
    eventually(lambda: b.depths("queue:refused", "queue:PAY"), [2, 0])


def test_a_copied_message_whose_reports_are_suppressed_is_not_copied_again(pair):
    a, b = pair
    b.queues("audit", "closed")
    b.queues("q", copy_to="audit")
    b.let("q", queue="q", allow=["send"])
    a.queues("audit")
    a.queues("q", copy_to="audit")
    b.client().receiver("q", credit=1)
    a.connect().sender("q").send("x", durable=True, reply_to="closed@B", properties={"postroad_report": "cod"})
    eventually(lambda: "report messages suppressed" in b.tail())
    await_idle(a, b)
    assert (a.depth("audit", "queues"), b.depth("audit", "queues")) == (1, 0)


def test_what_consumers_elsewhere_want_needs_rights_too(pair):
    a, b = pair
    a.queues("jobs", "private")
    b.queues("jobs", "private")
    there = b.client().receiver("jobs", credit=10)
    a.connect().sender("jobs").send(1, durable=True)
    there.nothing()
    assert why_not(a, "jobs", "B") and "jobs" not in str(a.api.must("GET", "network", "demand"))
    here = a.connect().receiver("private", credit=10)
    b.client().sender("private").send(2, durable=True)
    eventually(lambda: "'site' lacks the permission 'receive'" in (why_not(b, "private", "A") or ""))
    assert (a.depth("jobs", "queues"), b.depth("private", "queues")) == (1, 1)
    # An entry acts at once.
    b.let("jobs", queue="jobs", allow=["send"])
    b.let("private", queue="private", allow=["receive"])
    assert (there.receive().body, here.receive().body) == (1, 2)
    b.api.must("DELETE", "authorities", "private")
    b.client().sender("private").send(3, durable=True)
    here.nothing()
    assert b.depth("private", "queues") == 1


def test_channels_and_topics_go_only_to_neighbours_that_may_have_them(pair):
    a, b = pair
    b.channels("rates", can_send=True)
    a.channels("rates", can_receive=True)
    rates = a.connect().receiver("rates", credit=10, capability="topic")
    news = a.connect().receiver("news/#", credit=10, capability="topic")
    b.let("news", topic="SYSTEM.BASE.TOPIC", allow=["receive"])
    b.let("no-rates", topic="rates", deny=["receive"])
    known = lambda: [entry["name"] for entry in b.api.must("GET", "network", "demand")["items"]]
    eventually(lambda: {"news/#", "rates"} <= set(known()))
    client = b.client()
    client.sender("rates", capability="topic").send("secret", durable=True)
    client.sender("news/eu", capability="topic").send("for all")
    assert news.receive().body == "for all"
    assert a.depth("rates") == 0
    b.api.must("DELETE", "authorities", "no-rates")
    eventually(lambda: b.api.must("GET", "channels", "rates", "interest")["neighbours"][0]["state"], "forwarding")
    client.sender("rates", capability="topic").send("allowed now", durable=True)
    assert rates.receive().body == "allowed now"


def test_a_neighbour_needs_the_right_for_queues_further_on(pair, make_broker):
    (a, b), c = pair, make_broker(name="C")
    c.queues("PAY", "SECRET")
    b.link(c)
    b.let("pay", queue="PAY", allow=["send"])
    for queue in ("SECRET", "PAY"):
        eventually(lambda: a.cli("send", f"{queue}@C", queue, "--url", a.url).returncode, 0)
    assert c.connect().receiver("PAY").accept(1) == ["PAY"]
    assert (b.depth("DLQ", "queues"), c.depth("SECRET", "queues")) == (1, 0)


def test_a_network_move_is_refused_if_a_broker_does_not_show_its_messages(pair):
    a, b = pair
    b.let("jobs", queue="jobs", allow=["send", "receive"])
    for broker, client in ((a, a.connect()), (b, b.client())):
        broker.queues("jobs", "later")
        client.sender("jobs").send("x")
    eventually(lambda: "B (1)" in a.cli("queue", "export", "jobs").stderr)
    done = a.cli("queue", "move", "jobs", "later", "--all", "--network")
    assert done.returncode == 1 and "the message order at B can't be determined" in done.stderr, done.stderr
    assert [broker.api.must("GET", "queues", "jobs")["depth"] for broker in pair] == [1, 1]
