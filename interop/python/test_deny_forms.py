"""Each permission that a form of ACL entry can grant to a group, the same form can deny to one of its members."""

from urllib.parse import urlencode

import pytest

from harness import Refused, await_idle, proves

USERS = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n' + "".join(
    f'[[user]]\nname = "{user}"\npassword = "p"\ngroups = ["staff"]\n' for user in ("jo", "temp")
)
RIGHTS = ["send", "receive", "browse", "manage", "view", "connect", "link"]
# Each form of entry, and an address that it covers for a user.
FORMS = [
    ({"queue": "A.B"}, "A.B"),
    ({"queue": "A.>"}, "A.B"),
    ({"queue": ">"}, "A.B"),
    ({"topic": "news"}, "topic://news/x"),
    ({"topic": "log"}, "log"),
    ({"topic": "log!"}, "log"),
    ({"topic": "PRICE.>"}, "topic://PRICE.x"),
    ({"topic": "news!"}, "topic://news"),
    ({"topic": "news", "own": True}, "topic://news/{}/x"),
    ({}, "."),
]


@pytest.fixture
def broker(make_broker):
    broker = make_broker(USERS)
    broker.api.login = ("root", "p")
    broker.queues("A.B")
    broker.channels("log")
    broker.api.must("PUT", "topics", "news", body={})
    return broker


def test_whatever_can_be_granted_can_be_denied(broker):
    def allowed(right, on):
        queries = [urlencode({"user": user, "on": on.format(user), "right": right}) for user in ("jo", "temp")]
        return [broker.api.must("GET", "explain", "right", query=f"?{query}")["allowed"] for query in queries]

    schema = broker.api.must("GET", "openapi.json")["components"]["schemas"]["AuthoritySettings"]
    assert schema["properties"].keys() == {"who", "allow", "deny"}.union(*(form for form, _ in FORMS))
    granted = 0
    for form, on in FORMS:
        for right in RIGHTS:
            if broker.api.call("PUT", "authorities", "grant", body={"who": "group:staff", "allow": [right], **form}).status >= 400:
                continue
            granted += 1
            assert allowed(right, on) == [True, True], (form, right)
            broker.api.must("PUT", "authorities", "denial", body={"who": "user:temp", "deny": [right], **form})
            assert allowed(right, on) == [True, False], (form, right)
            for name in ("grant", "denial"):
                broker.api.must("DELETE", "authorities", name)
    assert granted == 50


@pytest.mark.parametrize("granted", ["news", "news!"])
def test_a_denied_topic_reaches_no_wildcard_subscriber_and_no_peer(broker, make_broker, granted):
    for number, topic in enumerate([granted, ""]):
        broker.api.must("PUT", "authorities", f"g{number}", body={"who": "anyone", "topic": topic, "allow": ["send", "receive"]})
    for user in ("temp", "B"):
        broker.api.must("PUT", "authorities", user, body={"who": f"user:{user}", "topic": "news!", "deny": ["send", "receive"]})
    broker.restart()
    peer = make_broker(name="B")
    broker.link(peer)
    temp = broker.connect(user="temp", password="p")
    subscribers = [temp.receiver("topic://#"), peer.connect().receiver("topic://news/#")]
    for attach in (temp.sender, temp.receiver):
        with pytest.raises(Refused, match="NOT_AUTHORIZED"):
            attach("topic://news")
    jo = broker.connect(user="jo", password="p")
    secret, end = jo.sender("topic://news"), jo.sender("topic://news/end")
    await_idle(broker, peer)
    secret.send("secret")
    end.send("end")
    assert [subscriber.receive().body for subscriber in subscribers] == ["end", "end"]
    proves("AU-29")


def test_an_entry_for_one_topic_warns_if_it_misses_the_channel_of_that_spelling(broker):
    def warnings(topic):
        return broker.api.must("PUT", "authorities", "e", body={"who": "user:temp", "topic": topic, "deny": ["send"]}).get("warnings", [])

    assert [len(warnings(topic)) for topic in ("/log!", "log!", "/news!")] == [1, 0, 0]
