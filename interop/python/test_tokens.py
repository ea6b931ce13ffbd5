"""A connection has the permissions of its own token. The token forms of common issuers are accepted."""

import base64
import json
import socket
import time
import urllib.parse
import urllib.request

import pytest
from paho.mqtt.packettypes import PacketTypes

from harness import Refused, eventually, proves
from harness.issuer import Issuer
from harness.mqtt import Device, properties
from harness.rest import Rest
from harness.stomp import Program
from harness.waiting import PATIENCE_S

ROOT = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
METHOD = "OAUTH2-JWT"
AUTH, DISCONNECT, NOT_AUTHORIZED = 0xF0, 0xE0, 0x87


@pytest.fixture
def issuer(tmp_path):
    issuer = Issuer(tmp_path)
    yield issuer
    issuer.end()


@pytest.fixture
def site(make_broker, issuer):
    broker = make_broker(ROOT + issuer.table + '[[user_limits]]\nwho = "user:oauth:limited"\nconnections = 1\n')
    broker.api.login = ("root", "r")
    broker.queues("orders")
    for topic in ("news", "news/secret"):
        broker.api.must("PUT", "topics", topic, body={})
    entries = [
        {"queue": "orders", "allow": ["receive"]},
        {"topic": "news", "allow": ["receive"]},
        {"topic": "news/secret", "deny": ["receive"]},
    ]
    for number, entry in enumerate(entries):
        broker.api.must("PUT", "authorities", f"e{number}", body={"who": "group:read", **entry})
    return broker


def status(broker, token, *path):
    api = Rest(broker.http_port)
    api.login = ("x", token)
    return api.call("GET", *(path or ["users"])).status


def publish(site, *topics):
    for topic in topics:
        site.api.must("POST", "messages", body={"to": f"topic://{topic}", "body": topic})


def test_another_login_neither_widens_nor_narrows(site, issuer):
    narrow, wide = issuer.token("read", iat=1), issuer.token("ops", iat=2)
    amqp, stomp = site.connect(user="x", password=narrow), Program(site, user="x", password=narrow)
    mqtt = Device(site.mqtt_port, user="x", password=narrow)
    mqtt.connect()
    mqtt.subscribe("news/#")
    consumer = amqp.receiver("orders", credit=5)
    producer = site.connect(user="x", password=wide).sender("orders")
    with pytest.raises(Refused, match="'oauth:app' lacks"):
        amqp.sender("orders")
    assert "'oauth:app' lacks" in stomp.refusal("SEND", destination="/queue/orders")
    publish(site, "news/secret", "news/open")
    assert mqtt.receive().topic == "news/open"
    assert [status(site, token) for token in (narrow, wide, issuer.token())] == [403, 200, 403]
    producer.send("still allowed")
    assert consumer.receive().annotations["x-opt-postroad-sender"] == "oauth:app"
    eventually(lambda: {client["user"] for client in site.api.must("GET", "clients")["items"]}, {"oauth:app"})
    assert "\\u001f" not in json.dumps(site.api.must("GET", "subscriptions"))
    proves("LGN-3")


def test_limits_count_all_tokens_of_a_user(site, issuer):
    site.connect(user="x", password=issuer.token("read", sub="limited"))
    with pytest.raises(Refused, match="'oauth:limited' has reached its limit"):
        site.connect(user="x", password=issuer.token("other", sub="limited")).round_trip()


def test_a_session_has_the_permissions_of_the_token_that_opened_it_last(site, issuer):
    def device(*groups):
        return Device(site.mqtt_port, "till", clean=False, expiry=600, user="x", password=issuer.token(*groups))

    first = device("read")
    first.connect()
    first.subscribe("news/#")
    first.leave()
    assert status(site, issuer.token("ops")) == 200
    site.restart()
    publish(site, "news/secret", "news/open")
    wide = device("ops")
    assert wide.connect()
    assert wide.receive().topic == "news/open"
    wide.leave()
    publish(site, "news/secret")
    assert str(device("read").try_connect()[1]) == "Not authorized"


@pytest.mark.parametrize("shared", [False, True])
def test_a_narrow_token_resumes_a_subscription_without_the_backlog_of_a_wide_one(site, issuer, shared):
    def subscribe(group):
        client = site.connect("office", user="x", password=issuer.token(group))
        return client, client.receiver("news/#", credit=5, name="n", capability=["topic", "shared"] if shared else "topic", durable=True)

    subscribe("ops")[0].close()
    publish(site, "news/secret")
    with pytest.raises(Refused, match="token that had more permissions"):
        subscribe("read")
    site.api.must("POST", "subscriptions", "news/#", "client:office", "n", "purge", body={})
    _, receiver = subscribe("read")
    publish(site, "news/secret", "news/open")
    assert receiver.receive().body == "news/open"


def test_a_narrow_token_does_not_narrow_a_shared_subscription_for_others(site, issuer):
    def subscribe(group, user):
        client = site.connect("office", user="x", password=issuer.token(group, sub=user))
        return client.receiver("news/#", credit=5, name="n", capability=["topic", "shared"], durable=True)

    narrow, wide = subscribe("read", "app"), subscribe("ops", "colleague")
    publish(site, "news/secret")
    assert wide.receive().body == "news/secret"
    with pytest.raises(Refused, match="may not receive all"):
        narrow.receive()


@pytest.mark.parametrize("alg", ["RS256", "ES512"])
def test_the_claims_and_the_signature_are_checked(site, issuer, alg):
    adfs = issuer.pages["openid-configuration"]["access_token_issuer"] = f"{issuer.url}/adfs/services/trust"
    for claims in ({}, {"aud": ["other", "postroad"]}, {"iss": adfs}, {"nbf": 1}):
        assert status(site, issuer.token("ops", alg=alg, **claims)) == 200, claims
    for claims in ({"aud": "other"}, {"aud": None}, {"iss": "other"}, {"iss": None}, {"exp": 1}, {"exp": None}, {"nbf": 2**40}):
        assert status(site, issuer.token("ops", alg=alg, **claims)) == 401, claims
    forged = issuer.token("ops", alg=alg).rsplit(".", 1)[0] + "." + issuer.token(alg=alg).rsplit(".", 1)[1]
    assert status(site, forged) == 401


def test_the_console_takes_groups_from_an_access_token_with_another_subject(site, issuer):
    home, browser = site.api.root, urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    page = json.load(browser.open(urllib.request.Request(f"{home}/api/v1/session/openid", b"", {"Origin": home})))["url"]
    asked = dict(urllib.parse.parse_qsl(page.split("?")[1]))
    identity = issuer.token(aud="console", sub="00u1", nonce=asked["nonce"])
    issuer.pages["token"] = {"id_token": identity, "access_token": issuer.token("ops", sub="jo@example.com")}
    browser.open(f"{asked['redirect_uri']}?code=1&state={asked['state']}")
    assert browser.open(f"{home}/api/v1/users").status == 200


def test_the_proxy_is_used_for_an_issuer_without_a_direct_connection(make_broker, issuer):
    proxy = f'[proxy]\nurl = "{issuer.url}"\nuser = "jo"\npassword = "p@ss"\n'
    assert status(make_broker(ROOT + issuer.table + proxy), issuer.token("ops")) == 200
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        issuer.announce(closed.getsockname()[1])
        assert status(make_broker(ROOT + issuer.table + proxy + 'except = ["127.0.0.1"]'), issuer.token("ops")) == 503
        assert issuer.tunnels == []
        assert status(make_broker(ROOT + issuer.table + proxy), issuer.token("ops")) == 200
    assert set(issuer.tunnels) == {"Basic " + base64.b64encode(b"jo:p@ss").decode()}


def test_a_narrow_token_does_not_use_the_virtual_topic_of_a_wide_one(site, issuer):
    site.config.write_text(site.config.read_text().replace('protocol = "amqp"\n', 'protocol = "amqp"\ndialect = "activemq"\n'))
    site.restart()
    site.connect(user="x", password=issuer.token("ops")).receiver("salaries::orders").close()
    site.api.must("PUT", "authorities", "browses", body={"who": "group:read", "queue": "orders", "allow": ["browse"]})
    publish(site, "salaries")
    for address in ("salaries::orders", "orders"):
        with pytest.raises(Refused, match="lacks the permission 'receive' for topic 'salaries'"):
            site.connect(user="x", password=issuer.token("read")).receiver(address)
    assert status(site, issuer.token("read"), "queues", "orders", "browse") == 403
    colleague = site.connect(user="x", password=issuer.token("read", sub="colleague"))
    assert colleague.receiver("orders", credit=1).receive().body == "salaries"


@pytest.mark.parametrize("alg", ["RS256", "ES512"])
def test_tokens_of_cognito_and_dex_need_their_setting_and_the_audience(make_broker, site, issuer, alg):
    settings = ['audience_claim = "client_id"', "accept_id_tokens = true"]
    brokers = [site, *(make_broker(ROOT + issuer.table + it) for it in settings)]
    for claims, expected in [
        ({"without": "aud", "client_id": "postroad", "token_use": "access"}, [401, 200, 401]),
        ({"at_hash": "x"}, [401, 401, 200]),
        ({"without": "aud", "client_id": "other"}, [401] * 3),
        ({"without": "aud"}, [401] * 3),
        ({"aud": "other", "client_id": "postroad"}, [401] * 3),
        ({"aud": "console", "at_hash": "x"}, [401] * 3),
        ({"events": {}}, [401] * 3),
    ]:
        assert [status(it, issuer.token("ops", alg=alg, **claims)) for it in brokers] == expected, claims


def test_a_modulus_may_have_a_leading_zero(make_broker, issuer):
    key = issuer.pages["keys"]["keys"][0]
    key["n"] = base64.urlsafe_b64encode(b"\0" + base64.urlsafe_b64decode(key["n"] + "==")).decode().rstrip("=")
    assert status(make_broker(ROOT + issuer.table), issuer.token("ops")) == 200


def test_keys_are_fetched_with_a_token_and_outlast_an_empty_set(make_broker, issuer, tmp_path):
    issuer.bearers.update({"openid-configuration": "pod", "keys": "pod"})
    broker = make_broker(f'{ROOT}{issuer.table}discovery_token_file = "{tmp_path}/token"\nrefresh_keys = "1ms"')
    assert status(broker, issuer.token("ops")) == 503
    (tmp_path / "token").write_text("pod\n")
    assert status(broker, issuer.token("ops")) == 200
    issuer.pages["keys"] = {"keys": []}
    assert status(broker, issuer.token("ops")) == 200


@pytest.mark.parametrize(("audience", "is_admitted"), [("postroad", True), ("other", False)])
def test_userinfo_may_refuse_only_a_token_for_the_broker(site, issuer, audience, is_admitted):
    site.api.must("PUT", "authorities", "own", body={"who": "user:oauth:app", "allow": ["view"]})
    home, browser = site.api.root, urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    page = json.load(browser.open(urllib.request.Request(f"{home}/api/v1/session/openid", b"", {"Origin": home})))["url"]
    asked = dict(urllib.parse.parse_qsl(page.split("?")[1]))
    issuer.pages["token"] = {"id_token": issuer.token(aud="console", nonce=asked["nonce"]), "access_token": issuer.token(aud=audience)}
    issuer.bearers["userinfo"] = "another token"
    assert (browser.open(f"{asked['redirect_uri']}?code=1&state={asked['state']}").url == f"{home}/") == is_admitted


class Renewing(Device):
    """A device that logs in by enhanced authentication. Paho does not handle AUTH packets, so this class queues and takes them."""

    def __init__(self, broker, token, method=METHOD, **options):
        super().__init__(broker.mqtt_port, "till", **options)
        self.properties.AuthenticationMethod, self.properties.AuthenticationData = method, token.encode()
        self.paho._reconnect_on_failure = False
        handle_others = self.paho._packet_handle

        def handle():
            kind, body = self.paho._in_packet["command"], self.paho._in_packet["packet"]
            if kind in (AUTH, DISCONNECT):
                self.answers.put((kind, body[0]))
            return 0 if kind == AUTH else handle_others()

        self.paho._packet_handle = handle

    def renew(self, token, method=METHOD, reason=0x19):
        """The type and the reason code of the broker's reply."""
        body = bytes([reason]) + properties(PacketTypes.AUTH, AuthenticationMethod=method, AuthenticationData=token.encode()).pack()
        self.paho._packet_queue(AUTH, self.paho._pack_remaining_length(bytearray([AUTH]), len(body)) + body, 0, 0)
        return self.answers.get(timeout=PATIENCE_S)


def test_the_user_name_beside_a_token_is_never_taken(broker):
    device = Renewing(broker, "unchecked", user="root")
    device.connect()
    eventually(lambda: [client["user"] for client in broker.api.must("GET", "clients")["items"]], ["anonymous"])


def test_a_renewed_connection_outlives_its_first_token(site, issuer):
    short = issuer.token("read", exp=int(time.time()) + 3)
    device, unrenewed = Renewing(site, short), Device(site.mqtt_port, user="x", password=short)
    assert device.try_connect()[2].AuthenticationMethod == METHOD
    assert device.renew(issuer.token("read")) == (AUTH, 0)
    unrenewed.connect()
    unrenewed.ended.get(timeout=PATIENCE_S)
    assert device.subscribe("news/#") == [2]
    assert device.renew(issuer.token("read", exp=int(time.time()) + 2)) == (AUTH, 0)
    assert device.answers.get(timeout=PATIENCE_S) == (DISCONNECT, NOT_AUTHORIZED)
    proves("LGN-8")


@pytest.mark.parametrize("expiry", [0, 600])
def test_the_permissions_of_a_new_token_apply_at_once(site, issuer, expiry):
    watcher = Device(site.mqtt_port, user="root", password="r")
    watcher.connect()
    watcher.subscribe("alarm")
    device = Renewing(site, issuer.token("ops"), clean=False, expiry=expiry, will={"topic": "alarm", "payload": "will"})
    device.connect()
    device.subscribe("news/#", qos=1)
    for group, received in (("read", ["news/open"]), ("ops", ["news/secret", "news/open"]), ("read", ["news/open"])):
        assert device.renew(issuer.token(group)) == (AUTH, 0)
        publish(site, "news/secret", "news/open")
        assert device.take(len(received)) == received
        # The reply shows that the broker has the acknowledgements, so no backlog is left.
        device.publish("alarm", group, qos=1)
    device.drop()
    eventually(lambda: len(site.api.must("GET", "clients")["items"]), 1)
    publish(site, "alarm")
    assert watcher.take(2) == ["ops", "alarm"]
    if expiry:
        site.restart()
        publish(site, "news/secret", "news/open")
        resumed = Renewing(site, issuer.token("ops"), clean=False, expiry=expiry)
        assert resumed.connect() and resumed.take(1) == ["news/open"]


def test_a_narrower_token_does_not_get_the_backlog_or_the_shared_subscription_of_a_wide_one(site, issuer):
    for topics in ("news/#", "$share/all/news/#"):
        device = Renewing(site, issuer.token("ops"))
        device.paho.manual_ack_set(True)
        device.connect()
        device.subscribe(topics, qos=1)
        site.api.must("POST", "messages", body={"to": "topic://news/secret", "body": "unacknowledged"})
        assert device.receive().qos == 1
        assert device.renew(issuer.token("read")) == (DISCONNECT, NOT_AUTHORIZED)


def test_a_refused_renewal_ends_the_connection(site, issuer):
    site.api.must("PUT", "authorities", "out", body={"who": "group:gone", "deny": ["connect"]})
    good = issuer.token("read")
    for token, more, code in [
        (issuer.token("read", sub="other"), {}, NOT_AUTHORIZED),
        (issuer.token("read", exp=1), {}, NOT_AUTHORIZED),
        (issuer.token("read", "gone"), {}, NOT_AUTHORIZED),
        ("r", {}, NOT_AUTHORIZED),
        (good, {"method": "SCRAM-SHA-1"}, 0x8C),
        (good, {"reason": 0x18}, 0x82),
    ]:
        device = Renewing(site, good)
        device.connect()
        assert device.renew(token, **more) == (DISCONNECT, code)
    by_password = Renewing(site, good, user="x", password=good)
    del by_password.properties.AuthenticationMethod, by_password.properties.AuthenticationData
    by_password.connect()
    assert by_password.renew(good) == (DISCONNECT, 0x82)
    assert Renewing(site, "r", user="root", password="r").try_connect()[1].value == 0x86


def test_a_token_user_may_state_its_plain_name_unless_a_local_user_has_it(site, issuer):
    site.api.must("PUT", "authorities", "send", body={"who": "anyone", "queue": "orders", "allow": ["send"]})
    for name, accepted in (("ann", [b"ann", b"oauth:ann"]), ("root", [b"oauth:root"])):
        sender = site.connect(user="x", password=issuer.token(sub=name)).sender("orders")
        for stated in accepted:
            sender.send("x", user_id=stated)
        with pytest.raises(Refused) as refused:
            sender.send("x", user_id=b"root")
        assert refused.value.reason == "NOT_AUTHORIZED"
    proves("AU-17")
