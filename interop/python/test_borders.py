"""A link is a border: what a partner brings, gets, draws and sees, whoever has called."""

import pytest

from harness import Refused, eventually, proves

ADMIN = '[[user]]\nname = "admin"\npassword = "secret"\n'


@pytest.fixture
def site(make_broker):
    def make(name, config=""):
        broker = make_broker(ADMIN + config, name=name)
        broker.api.login = ("admin", "secret")
        return broker

    return make


def admin(broker):
    return broker.connect(user="admin", password="secret")


def operator(broker, *arguments):
    done = broker.cli(*arguments, "--user", "admin", "--password", "secret")
    assert done.returncode == 0, done.stderr
    return done


def pair(inviter, accepter, invite=(), accept=()):
    """Link two sites; what both commands say of rights."""
    invited = operator(inviter, "link", "invite", accepter.name, *invite)
    return invited.stderr, operator(accepter, "link", "accept", invited.stdout.split()[3], *accept).stderr


def entry(broker, name, **settings):
    broker.api.must("PUT", "authorities", name, body=settings)


def depth(broker, queue):
    answer = broker.api.call("GET", "queues", queue)
    return answer.body["depth"] if answer.status == 200 else 0


def reaches(broker, other):
    eventually(lambda: broker.api.call("GET", "at", other, "overview").status, 200)


def test_both_sides_give_rights_and_brokers_may_have_any_name(site):
    inviter, accepter = site("eu/a%1"), site("../b.c")
    for broker in (inviter, accepter):
        broker.queues("ORDERS.1", "payroll")
    narrow = ["--allow", "send", "--queue", "ORDERS.>"]
    for said in pair(inviter, accepter, narrow, narrow):
        assert "send on queue 'ORDERS.>'" in said
    assert accepter.api.must("GET", "links", inviter.name)["rights"] == "granted"
    for sender, other in ((inviter, accepter), (accepter, inviter)):
        sender.api.must("PUT", "remotes", "GOOD", body={"queue": "ORDERS.1", "broker": other.name})
        sender.api.must("PUT", "remotes", "BAD", body={"queue": "payroll", "broker": other.name})
        for queue in ("BAD", "GOOD"):
            admin(sender).sender(queue).send("x")
        eventually(lambda other=other: depth(other, "ORDERS.1"), 1)
        assert (depth(other, "payroll"), depth(other, "DLQ")) == (0, 1)
        assert [queue["name"] for queue in sender.api.must("GET", "at", other.name, "queues")["items"]] == ["ORDERS.1"]
    accepter.api.must("PATCH", "links", inviter.name, body={"rights": None})
    assert "rights" not in accepter.api.must("GET", "links", inviter.name)
    proves("AU-13")


def test_a_denial_holds_for_a_neighbour_that_is_called(site):
    inviter, us = site("inviter"), site("us")
    for broker in (inviter, us):
        broker.queues("payroll", "open", "copies")
    us.channels("wages")
    entry(us, "no", who="user:inviter", queue="payroll", deny=["send", "receive"])
    entry(us, "no-wages", who="user:inviter", topic="wages", deny=["receive"])
    pair(inviter, us, ["--allow", "send,receive"])
    us.api.must("PATCH", "links", "inviter", body={"rights": "unless-denied"})
    # A link that is only reconnected keeps what its operator wrote.
    assert "everything that no ACL entry denies" in pair(inviter, us)[1]
    join = us.join("wages", "copies@inviter")
    ours, theirs = admin(us), admin(inviter)
    barred, free = theirs.receiver("payroll", credit=9), theirs.receiver("open", credit=9)
    for address in ("payroll", "payroll@inviter", "wages", "open"):
        ours.sender(address).send(address)
    message = free.receive()
    assert (message.body, message.annotations["x-opt-postroad-sender"]) == ("open", "us")
    eventually(lambda: depth(us, "DLQ"), 1)
    barred.nothing()
    assert (depth(us, "payroll"), depth(inviter, "copies")) == (1, 0) and "denies" in str(us.show_join(join))
    us.api.must("DELETE", "authorities", "no-wages")
    eventually(lambda: depth(inviter, "copies"), 1)


def test_a_partner_neither_sees_nor_draws_what_lies_behind_the_gate(site):
    inner, gate, partner = site("inner"), site("gate"), site("partner")
    inner.queues("payroll", "shared", *(f"hidden-{number}" for number in range(120)))
    partner.queues("payroll", "shared")
    pair(inner, gate, ["--allow", "send,receive"], ["--allow", "send,receive"])
    pair(gate, partner, ["--allow", "receive", "--queue", "shared"], ["--allow", "send"])
    theirs = admin(partner)
    theirs.receiver("payroll", credit=9)
    for queue in ("payroll", "shared"):
        admin(inner).sender(queue).send(queue)
    assert theirs.receiver("shared").accept(1) == ["shared"]
    assert depth(inner, "payroll") == 1 and gate.api.call("GET", "queues", "payroll").status == 404
    reaches(partner, "inner")
    listed = operator(partner, "queue", "list", "--at", "inner").stdout
    assert "shared" in listed and "hidden" not in listed and "payroll" not in listed
    assert "hidden" not in str(partner.api.must("GET", "at", "inner", "queues", query="?limit=1"))
    for path in ("users", "authorities", "clients", "queues/payroll", "links", "stores?match=pay"):
        for at in ("gate", "inner"):
            assert partner.api.raw("GET", f"/api/v1/at/{at}/{path}").status == 403, (at, path)
    # With a right on all stores it sees them, and still no users.
    assert gate.api.call("GET", "at", "inner", "links").status == 200
    assert gate.api.call("GET", "at", "inner", "users").status == 403
    proves("CON-10", "NET-605")


def test_refused_messages_beyond_the_bound_wait_at_their_sender(site):
    us, partner = site("us", '[[user_limits]]\nwho = "user:partner"\ndead_letters = 3\n'), site("partner")
    us.queues("orders")
    pair(us, partner)
    admin(partner).sender("orders@us").send_all(range(10), durable=True)
    eventually(lambda: "dead_letters under [[user_limits]]" in str(partner.api.must("GET", "links", "us")), True)
    us.restart("kill")
    eventually(lambda: partner.link_state("us"), "running")
    assert (depth(us, "DLQ"), depth(partner, "us")) == (3, 7)
    entry(us, "yes", who="user:partner", allow=["send"])
    assert admin(us).receiver("orders").accept(7) == list(range(3, 10))


def test_an_answer_needs_a_request_also_over_links(site):
    front, back = site("front"), site("back")
    back.queues("ask")
    pair(front, back, ["--allow", "none"], ["--allow", "send", "--queue", "ask"])
    for broker, user, right in ((front, "app", "send"), (back, "service", "receive")):
        broker.api.must("PUT", "users", user, body={"password": user})
        entry(broker, user, who=f"user:{user}", queue="ask", allow=[right])
    app, service = front.connect(user="app", password="app"), back.connect(user="service", password="service")
    replies = app.receiver(None, dynamic=True)
    with pytest.raises(Refused, match="request"):
        service.sender(replies.address)
    admin(back).sender(replies.address).send("forged")
    eventually(lambda: depth(front, "DLQ"), 1)
    app.sender("ask@back").send("question", reply_to=replies.address)
    service.sender(service.receiver("ask").receive().wire.reply_to).send("answer")
    assert replies.accept(1) == ["answer"]
    proves("AU-16")


@pytest.mark.parametrize("name", ["..", "a%2Fb", "-"])
def test_a_broker_with_an_odd_name_is_linked_asked_and_sent_to(site, name):
    inviter, accepter = site(name), site("a/b")
    pair(inviter, accepter, ["--allow", "send"], ["--allow", "send"])
    inviter.queues("q")
    reaches(accepter, name)
    admin(accepter).sender(f"q@{name.replace('%', '%25')}").send("x")
    eventually(lambda: depth(inviter, "q"), 1)
    replies = admin(inviter).receiver(None, dynamic=True)
    admin(inviter).sender(replies.address).send("to itself")
    assert replies.receive().body == "to itself"
    assert "q" in operator(accepter, "queue", "list", f"--at={name}").stdout
    assert "running" in operator(accepter, "link", "show", name).stdout
