"""Logins by client certificate over every protocol, and certificates that change in a running broker."""

import http.client
import json
import os
import shutil
import ssl
import threading

import pytest
import stomp
from proton import SSLDomain

from harness import Broker, eventually, proves
from harness.broker import free_ports
from harness.mqtt import Device

PROTOCOLS = ["amqp", "mqtt", "stomp", "http"]
FILE = """
[tls]
certificate = "{keys}/tls/broker.pem"
key = "{keys}/tls/broker.key"
ca = "{keys}/tls/ca.pem"
client_ca = "{keys}/tls/client-ca.pem"
client_crl = "{keys}/revoked.pem"
[[user]]
name = "admin"
password = "secret"
[[user]]
name = "shop"
groups = ["admin"]
certificate = true
link = true
[[queue]]
name = "orders"
"""
# OpenSSL does what `postroad certificate` does not: certificates of the past, and lists of revoked ones.
KEYS = r"""
postroad init
for user in shop admin till; do postroad certificate issue $user; done
(mkdir -p foreign/tls && cd foreign && postroad certificate issue shop)
touch index && echo 01 > serial && echo 01 > number
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nserial=serial\ncrlnumber=number\nnew_certs_dir=.\ndefault_md=sha256\n' > ca.cnf
printf 'unique_subject=no\npolicy=p\nx509_extensions=x\n[p]\ncommonName=supplied\n[x]\nsubjectAltName=IP:127.0.0.1\n' >> ca.cnf
for ca in ca client-ca; do
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -keyout expired-$ca.key -out request
  openssl ca -batch -notext -config ca.cnf -cert tls/$ca.pem -keyfile tls/$ca.key -in request -out expired-$ca.pem \
    -startdate 20200101000000Z -enddate 20200102000000Z
done
"""
CLIENT_CA = "openssl ca -config ca.cnf -cert tls/client-ca.pem -keyfile tls/client-ca.key"
LIST_REVOKED = f"{CLIENT_CA} -gencrl -crldays 1 -out next && mv next revoked.pem"


def run(place, commands):
    answer = place.shell(commands)
    assert answer.returncode == 0, answer.stderr
    return answer.stdout


@pytest.fixture
def keys(tmp_path):
    """A folder with certificates, and a shell there."""
    place = Broker(tmp_path)
    run(place, KEYS + LIST_REVOKED)
    return place


@pytest.fixture
def make_secure(request, make_broker, keys):
    """Brokers with a second listener for each protocol, which has TLS."""
    def make(*arguments):
        folder = keys.folder / f"secure-{len(request.node.brokers)}"
        folder.mkdir()
        broker = Broker(folder)
        broker.amqp_port, broker.mqtt_port, broker.stomp_port, *ports = [p for p in free_ports(8) if p != broker.http_port]
        broker.tls = dict(zip(PROTOCOLS, ports))
        listeners = [f'[[listener]]\nprotocol = "{p}"\naddress = "127.0.0.1:{broker.tls[p]}"\ntls = true\n' for p in PROTOCOLS]
        broker.configure("".join(listeners) + FILE.format(keys=keys.folder))
        broker.arguments, broker.api.login = list(arguments), ("admin", "secret")
        broker.amqp_port = broker.tls["amqp"]
        request.node.brokers.append(broker)
        return broker.start()
    return make


def showing(keys, name=None):
    context = ssl.create_default_context(cafile=keys.folder / "tls/ca.pem")
    if name:
        context.load_cert_chain(keys.folder / f"{name}.pem", keys.folder / f"{name}.key")
    return context


def proton_as_shop(keys):
    domain = SSLDomain(SSLDomain.MODE_CLIENT)
    domain.set_trusted_ca_db(f"{keys.folder}/tls/ca.pem")
    domain.set_peer_authentication(SSLDomain.VERIFY_PEER)
    domain.set_credentials(f"{keys.folder}/shop.pem", f"{keys.folder}/shop.key", None)
    return domain


def user_over_https(broker, context, headers=None):
    """Whom the broker takes the client for; `None` if it is refused."""
    connection = http.client.HTTPSConnection("127.0.0.1", broker.tls["http"], context=context, timeout=30)
    try:
        connection.request("GET", "/api/v1/session", headers=headers or {})
        return json.load(connection.getresponse()).get("user")
    except (ssl.SSLError, ConnectionError):
        return None
    finally:
        connection.close()


def device_gets_in(port, context, origin=None, **options):
    device = Device(port, **options)
    device.paho.tls_set_context(context)
    if origin:
        device.paho.ws_set_options(path="/ws/mqtt", headers={"Origin": origin})
    try:
        return not device.try_connect()[1].is_failure
    finally:
        device.leave()


def alarms(broker):
    return [alarm["code"] for alarm in broker.api.must("GET", "overview")["alarms"] if "CERTIFICATE" in alarm["code"]]


def test_a_certificate_logs_in_over_every_protocol(make_secure, keys):
    broker, shop = make_secure(), showing(keys, "shop")
    broker.connect(external=proton_as_shop(keys)).sender("orders").send("by AMQP")
    program = stomp.Connection12([("127.0.0.1", broker.tls["stomp"])])
    files = {"key_file": "shop.key", "cert_file": "shop.pem", "ca_certs": "tls/ca.pem"}
    program.set_ssl([("127.0.0.1", broker.tls["stomp"])], **{what: str(keys.folder / name) for what, name in files.items()})
    program.connect(wait=True)
    eventually(lambda: [client["user"] for client in broker.api.must("GET", "clients")["items"]], ["shop", "shop"])
    program.disconnect()
    assert device_gets_in(broker.tls["mqtt"], shop) and device_gets_in(broker.tls["mqtt"], shop, version=3, user="shop")
    assert device_gets_in(broker.tls["http"], shop, transport="websockets")
    assert user_over_https(broker, shop) == "shop"
    assert "by AMQP" in run(keys, f"""export XDG_CONFIG_HOME=$PWD
        postroad context add a https://localhost:{broker.tls["http"]} --amqp-url amqps://localhost:{broker.amqp_port} \\
            --ca tls/ca.pem --tls-cert shop.pem --tls-key shop.key
        postroad user create till --certificate --context a
        postroad context use a
        cd / && postroad receive orders --count 1""")
    assert user_over_https(broker, showing(keys, "till")) == "till"
    proves("TLS-8")


def test_other_certificates_log_nobody_in(make_secure, keys):
    broker, shop = make_secure(), showing(keys, "shop")
    reasons = {"foreign/shop": "not signed by a trusted CA", "expired-client-ca": "has expired", "till": "unknown user", "admin": "certificate login is not enabled"}
    for name, reason in reasons.items():
        assert user_over_https(broker, showing(keys, name)) is None
        eventually(lambda: broker.tail().count(reason), 1)
    port = broker.tls["mqtt"]
    assert not device_gets_in(port, shop, user="admin", password="")
    assert not device_gets_in(port, showing(keys), user="shop", password="")
    assert not device_gets_in(port, showing(keys, "admin"), user="admin")
    assert device_gets_in(port, showing(keys, "till"), user="admin", password="secret")
    amqp = f"postroad send orders x --url amqps://localhost:{broker.amqp_port} --ca tls/ca.pem"
    assert keys.shell(f"{amqp} --tls-cert shop.pem --tls-key shop.key --user admin").returncode != 0
    assert keys.shell(f"{amqp} --tls-cert admin.pem --tls-key admin.key").returncode != 0
    # A browser shows the certificate for any page.
    assert not device_gets_in(broker.tls["http"], shop, transport="websockets", origin="https://elsewhere.example")
    assert user_over_https(broker, shop, {"Origin": "https://elsewhere.example"}) is None
    run(keys, f"{amqp} --tls-cert shop.pem --tls-key shop.key && {CLIENT_CA} -revoke shop.pem && {LIST_REVOKED}")
    eventually(lambda: user_over_https(broker, shop), None)
    eventually(lambda: "is revoked" in broker.tail())
    proves("TLS-9")


def test_a_follower_passes_the_certificate_on(make_secure, keys):
    leader = make_secure()
    follower = make_secure("--join", f"https://admin:secret@127.0.0.1:{leader.tls['http']}")
    eventually(lambda: user_over_https(follower, showing(keys, "shop")), "shop", 60)
    follower.connect(external=proton_as_shop(keys)).sender("orders").send("through the follower")
    assert user_over_https(follower, showing(keys), {"postroad-certified": "c2hvcA== AAAA"}) is None


def link(caller, address, keys):
    auth = {"user": "shop", "certificate": f"{keys.folder}/shop.pem", "key": f"{keys.folder}/shop.key"}
    body = {"to": "A", "address": [address], "ca": f"{keys.folder}/tls/ca.pem", "auth": auth}
    caller.api.must("PUT", "links", "A", body=body)


@pytest.mark.parametrize("scheme, protocol", [("amqps", "amqp"), ("wss", "http")])
def test_a_certificate_is_renewed_under_load(make_secure, make_broker, keys, scheme, protocol):
    broker, neighbour = make_secure(), make_broker(name="shop")
    link(neighbour, f"{scheme}://127.0.0.1:{broker.tls[protocol]}", keys)
    eventually(lambda: neighbour.link_state("A"), "running")
    since = neighbour.api.must("GET", "links", "A")["since"]
    sender = neighbour.connect().sender("orders@A")
    receiver = broker.connect(external=proton_as_shop(keys)).receiver("orders")
    received, stop = [], threading.Event()

    def load():
        while not stop.is_set():
            sender.send_all(range(len(received), len(received) + 50))
            received.extend(receiver.accept(50))

    def is_shown():
        shown = ssl.get_server_certificate(("127.0.0.1", broker.tls[protocol]))
        return shown.split() == (keys.folder / "tls/broker.pem").read_text().split()

    worker = threading.Thread(target=load)
    worker.start()
    try:
        eventually(lambda: len(received) > 0)
        assert "new.example" in run(keys, "postroad certificate renew --host new.example")
        eventually(is_shown)
        before = len(received)
        eventually(lambda: len(received) > before + 100)
    finally:
        stop.set()
        worker.join()
    assert received == list(range(len(received)))
    assert neighbour.api.must("GET", "links", "A")["since"] == since
    assert user_over_https(broker, showing(keys, "shop")) == "shop"
    proves("TLS-2")


def test_unusable_and_expired_certificates_are_alarms(make_secure, make_broker, keys):
    broker = make_secure()
    shutil.copy(keys.folder / "expired-ca.key", keys.folder / "tls/broker.key")
    eventually(lambda: alarms(broker), ["CERTIFICATE_UNUSABLE"], 60)
    assert user_over_https(broker, showing(keys, "shop")) == "shop"
    # As Kubernetes and certbot do it.
    os.symlink(keys.folder / "expired-ca.pem", keys.folder / "next")
    os.replace(keys.folder / "next", keys.folder / "tls/broker.pem")
    eventually(lambda: alarms(broker), ["CERTIFICATE_EXPIRES"], 60)
    neighbour = make_broker(name="shop")
    link(neighbour, f"amqps://127.0.0.1:{broker.amqp_port}", keys)
    eventually(lambda: "its certificate has expired" in neighbour.tail())
    run(keys, "postroad certificate renew")
    eventually(lambda: alarms(broker), [], 60)
    proves("TLS-10")
