"""Required certificates, versions and cipher suites of listeners and links, and encrypted keys."""

import http.client
import signal
import socket
import ssl
import subprocess

import pytest

from harness import Broker, Client, eventually, proves
from harness.broker import free_ports
from harness.mqtt import Device
from test_certificates import device_gets_in, run, showing

AES_128, AES_256 = "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"
OLD_128, OLD_256 = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384"
STRICT = f'client_certificate = "required-with-password"\ntls_min_version = "1.3"\ntls_ciphers = ["{AES_256}"]'
LISTENERS = {
    "members": ("http", ""),
    "usual": ("amqp", ""),
    "required": ("mqtt", 'client_certificate = "required"'),
    "old": ("stomp", 'tls_ciphers = ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"]'),
    "strict": ("mqtt", STRICT),
    "strict http": ("http", STRICT),
}
FILE = """
[tls]
certificate = "{keys}/tls/broker.pem"
key = "{keys}/locked.key"
key_password_file = "{keys}/passphrase"
ca = "{keys}/tls/ca.pem"
client_ca = "{keys}/tls/client-ca.pem"
client_crl = "{keys}/tls/client-crl.pem"
[[user]]
name = "admin"
password = "secret"
link = true
brokers = ["B"]
[[user]]
name = "shop"
groups = ["admin"]
certificate = true
"""
LINK = '[[link]]\nname = "B"\naddress = ["amqps://localhost:1"]\ntls_min_version = "1.3"\n'
ADMIN = {"user": "admin", "password": "secret"}


@pytest.fixture
def keys(tmp_path):
    place = Broker(tmp_path)
    run(place, """postroad init
        for user in shop former; do postroad certificate issue $user; done
        postroad certificate revoke former.pem
        echo 'open sesame' > passphrase && echo secret > password
        openssl pkey -in tls/broker.key -aes256 -passout file:passphrase -out locked.key""")
    return place


@pytest.fixture
def prepare(request, make_broker, keys):
    """A broker with all of LISTENERS, before its start. `make_broker` ends it."""
    def make(*arguments):
        folder = keys.folder / f"broker-{len(request.node.brokers)}"
        folder.mkdir()
        broker = Broker(folder)
        broker.tls = dict(zip(LISTENERS, free_ports(len(LISTENERS)), strict=True))
        listener = '[[listener]]\nprotocol = "{}"\naddress = "127.0.0.1:{}"\ntls = true\n{}\n'
        listeners = [listener.format(protocol, broker.tls[name], more) for name, (protocol, more) in LISTENERS.items()]
        broker.configure("".join(listeners) + FILE.format(keys=keys.folder))
        broker.arguments, broker.api.login = list(arguments), ("admin", "secret")
        request.node.brokers.append(broker)
        return broker
    return make


@pytest.fixture
def members(prepare):
    """A leader and a follower."""
    leader = prepare().start()
    follower = prepare("--join", f"https://admin:secret@127.0.0.1:{leader.tls['members']}").start()
    eventually(lambda: [it["role"] for it in leader.api.must("GET", "members")["items"]].count("leader"), 1)
    return leader, follower


def edit(broker, old, new):
    text = broker.config.read_text()
    assert old in text
    broker.config.write_text(text.replace(old, new))


def offered(keys, port):
    """The cipher suites with which OpenSSL completes a handshake."""
    def shakes_hands(suite):
        choice = ["-tls1_3", "-ciphersuites", suite] if suite.startswith("TLS_") else ["-tls1_2", "-cipher", suite]
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-cert", "shop.pem", "-key", "shop.key", *choice]
        done = subprocess.run(command, cwd=keys.folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
        return f"Cipher is {suite}" in done.stdout
    return [suite for suite in (AES_128, AES_256, OLD_128, OLD_256) if shakes_hands(suite)]


def test_a_client_is_shown_with_tls_also_through_a_follower(members, keys):
    leader, follower = members
    context = ssl.create_default_context(cafile=keys.folder / "tls/ca.pem")
    clients = [Client(member.tls["usual"], f"tls-{number}", tls=context, **ADMIN) for number, member in enumerate(members)]
    clients.append(follower.connect("plain", **ADMIN))
    listed = leader.api.must("GET", "clients", query="?fresh=true")["items"]
    shown = {it["name"]: leader.api.must("GET", "clients", it["id"])["transport"]["tls"] for it in listed}
    assert shown == {"tls-0": True, "tls-1": True, "plain": False}
    for client in clients:
        client.close()


def test_versions_and_suites_hold_at_each_member_and_follow_a_reload(members, keys):
    leader, follower = members
    for member in members:
        found = {name: offered(keys, member.tls[name]) for name in ("usual", "old", "strict", "strict http")}
        assert found == {"usual": [AES_128, AES_256, OLD_128, OLD_256], "old": [OLD_128], "strict": [AES_256], "strict http": [AES_256]}
        edit(member, "[tls]\n", f'[tls]\nciphers = ["{AES_128}"]\n')
    leader.api.must("POST", "config", "reload")
    follower.process.send_signal(signal.SIGHUP)
    for member in members:
        eventually(lambda member=member: offered(keys, member.tls["usual"]), [AES_128])
        assert [offered(keys, member.tls[name]) for name in ("old", "strict")] == [[OLD_128], [AES_256]]
    proves("TLS-12")


def test_a_reloaded_policy_outlasts_the_founding_of_a_cluster(prepare, keys):
    first = prepare().start()
    edit(first, "[tls]\n", f'[tls]\nciphers = ["{AES_128}"]\n')
    first.api.must("POST", "config", "reload")
    prepare("--join", f"https://admin:secret@127.0.0.1:{first.tls['members']}").start()
    assert offered(keys, first.tls["usual"]) == [AES_128]


def test_a_required_certificate_holds_at_each_member(members, keys):
    def gets_in(port, certificate, **login):
        return device_gets_in(port, showing(keys, certificate), **login)

    def passes_handshake(port, certificate):
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=showing(keys, certificate), timeout=30)
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status == 200
        except (ssl.SSLError, ConnectionError):
            return False
        finally:
            connection.close()

    for member in members:
        required, strict, websocket = (member.tls[name] for name in ("required", "strict", "strict http"))
        assert gets_in(required, "shop") and gets_in(required, "shop", **ADMIN)
        assert gets_in(strict, "shop", **ADMIN) and not gets_in(strict, "shop") and not gets_in(strict, "shop", user="shop")
        assert gets_in(websocket, "shop", transport="websockets", **ADMIN) and not gets_in(websocket, "shop", transport="websockets")
        assert [passes_handshake(websocket, name) for name in ("shop", "former", None)] == [True, False, False]
        with showing(keys).wrap_socket(socket.create_connection(("127.0.0.1", required), 30), server_hostname="127.0.0.1") as without:
            with pytest.raises(ssl.SSLError, match="CERTIFICATE_REQUIRED"):
                without.recv(1)
    proves("TLS-13")


def test_a_revoked_certificate_ends_a_login_by_password(members, keys):
    leader, _ = members
    for number, member in enumerate(members):
        device = Device(member.tls["strict"], f"device-{number}", **ADMIN)
        device.paho.tls_set_context(showing(keys, "shop"))
        device.connect()
    run(keys, "postroad certificate revoke shop.pem")
    eventually(lambda: [it["cause"] for it in leader.api.must("GET", "disconnects")["items"]], ["revoked"] * 2)
    proves("TLS-11")


@pytest.mark.parametrize(("settings", "state"), [({"tls_min_version": "1.3"}, "running"), ({"tls_ciphers": [AES_128]}, "retrying")])
def test_a_link_offers_only_what_it_allows(prepare, make_broker, keys, settings, state):
    hub, branch = prepare(), make_broker(name="B")
    edit(hub, "[tls]\n", f'[tls]\nciphers = ["{AES_256}"]\n')
    hub.start()
    auth = {"user": "admin", "password_file": str(keys.folder / "password")}
    link = {"to": "A", "address": [f"amqps://127.0.0.1:{hub.tls['usual']}"], "ca": str(keys.folder / "tls/ca.pem"), "auth": auth}
    assert branch.api.call("PUT", "links", "A", body={**link, **settings, "address": [hub.url]}).code == "BAD_VALUE"
    branch.api.must("PUT", "links", "A", body=link | settings)
    eventually(lambda: branch.link_state("A"), state)
    branch.restart()
    assert settings.items() <= branch.api.must("GET", "links", "A").items()
    eventually(lambda: branch.link_state("A"), state)


def test_check_refuses_what_cannot_work(prepare):
    broker = prepare()
    valid = broker.config.read_text()
    changes = {
        ("[tls]\n", '[tls]\nciphers = ["RC4"]\n'): ("BAD_VALUE", AES_128),
        ("[tls]\n", '[tls]\nmin_version = "1.1"\n'): ("BAD_VALUE", "1.2, 1.3"),
        ("[tls]\n", '[tls]\nmin_version = "1.3"\n'): ("CONFLICT", AES_128),
        (f'["{AES_256}"]', '["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"]'): ("BAD_VALUE", AES_128),
        (f'tls_ciphers = ["{AES_256}"]', 'anonymous_user = "shop"'): ("CONFLICT", "anonymous_user"),
        ("[tls]\n", f'{LINK}[tls]\nciphers = ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"]\n'): ("CONFLICT", AES_128),
        ("tls = true\nclient", "client"): ("BAD_VALUE", "tls = true"),
        ("ECDHE_ECDSA", "ECDHE_RSA"): ("FILE_UNREADABLE", str(broker.tls["old"])),
        ("/passphrase", "/password"): ("FILE_UNREADABLE", "locked.key"),
        ("key_password_file", "# key_password_file"): ("FILE_UNREADABLE", "key_password_file"),
        ("\nclient_c", "\n# client_c"): ("MISSING_KEY", "client_ca"),
    }
    assert broker.cli("check", str(broker.config)).returncode == 0
    for change, words in changes.items():
        broker.config.write_text(valid)
        edit(broker, *change)
        done = broker.cli("check", str(broker.config))
        assert done.returncode != 0 and all(word in done.stdout + done.stderr for word in words), (change, done)


@pytest.mark.parametrize("usage, exit_code", [("clientAuth", 0), ("serverAuth", 1)])
def test_check_refuses_a_certificate_of_a_link_that_is_not_for_clients(tmp_path, usage, exit_code):
    place = Broker(tmp_path)
    (tmp_path / "link.toml").write_text(
        '[[link]]\nname = "hub"\naddress = ["amqps://127.0.0.1:1"]\nauth = { user = "a", certificate = "a.pem", key = "a.key" }\n'
    )
    run(place, f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -addext extendedKeyUsage={usage} -keyout a.key -out a.pem")
    done = place.shell("postroad check link.toml")
    assert (done.returncode, "clientAuth" in done.stdout + done.stderr) == (exit_code, bool(exit_code))


def test_the_command_line_reads_an_encrypted_key_and_a_refused_handshake_is_recorded(members, keys):
    leader = members[0]
    leader.queues("q")
    leader.api.must("PUT", "authorities", "shop", body={"who": "user:shop", "allow": ["view", "send"]})
    run(keys, "openssl pkey -in shop.key -aes256 -passout file:passphrase -out shop-locked.key")
    login = "--ca tls/ca.pem --tls-cert shop.pem --tls-key shop-locked.key"
    https, amqps = f"https://localhost:{leader.tls['members']}", f"amqps://localhost:{leader.tls['usual']}"
    run(keys, f"""export XDG_CONFIG_HOME=$PWD
        postroad send q 1 --url {amqps} {login} --tls-key-password-file passphrase
        postroad context add shop {https} {login} --tls-key-password-file passphrase
        postroad queue show q --context shop""")
    assert leader.depth("q", "queues") == 1
    for more in ("", "--tls-key-password-file password", "--tls-key-password-file missing"):
        refused = keys.shell(f"postroad queue list --url {https} {login} {more}")
        assert refused.returncode == 2 and "passphrase" in refused.stderr
    for member in members:
        keys.shell(f"openssl s_client -connect 127.0.0.1:{member.tls['strict']} -tls1_2")
        log = member.data / "audit-security.jsonl"
        eventually(lambda log=log: log.exists() and '"action":"TLS handshake' in log.read_text())
