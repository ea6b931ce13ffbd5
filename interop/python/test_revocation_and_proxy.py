"""Revoked certificates, the ends of chains, and clients behind a load balancer."""

import http.client
import re
import shutil
import socket
import ssl
import subprocess
import time
import urllib.request

import pytest

from harness import Client, Refused, eventually, proves
from harness.ports import free_ports

NEW = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def run(broker, commands):
    done = broker.shell(commands)
    assert done.returncode == 0, done.stderr
    return done


def with_tls(broker, more, certificate="tls/broker"):
    """Start it with two more listeners, which have TLS; their ports."""
    ports = free_ports(2)
    ways = zip(("amqp", "http"), ports, strict=True)
    listeners = "".join(f'[[listener]]\nprotocol = "{name}"\naddress = "127.0.0.1:{port}"\ntls = true\n' for name, port in ways)
    users = "".join(f'[[user]]\nname = "{name}"\ngroups = ["admin"]\ncertificate = true\n' for name in ("till", "other"))
    broker.configure(f'{listeners}{users}[tls]\ncertificate = "{certificate}.pem"\nkey = "{certificate}.key"\n{more}')
    broker.start()
    return ports


def connection(broker, port, who):
    context = ssl.create_default_context(cafile=broker.folder / "tls/ca.pem")
    context.load_cert_chain(broker.folder / f"{who}.pem", broker.folder / f"{who}.key")
    return http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=10)


def is_in(https):
    try:
        https.request("GET", "/api/v1/session")
        answer = https.getresponse()
        answer.read()
        return answer.status == 200
    except OSError:
        return False


def test_revoking_a_certificate_ends_its_logins(make_broker):
    broker = make_broker(start=False)
    run(broker, "postroad init init.toml; for user in old till other; do postroad certificate issue $user; done")
    run(broker, "postroad certificate revoke old")
    amqp, https = with_tls(broker, 'client_ca = "tls/client-ca.pem"\nclient_crl = "tls/client-crl.pem"\n[[queue]]\nname = "q"')
    till, other = connection(broker, https, "till"), connection(broker, https, "other")
    assert is_in(till) and is_in(other)
    login = f"--url amqps://127.0.0.1:{amqp} --ca tls/ca.pem --tls-cert till.pem --tls-key till.key"
    run(broker, f"postroad send q x {login}")
    run(broker, f"""timeout 30 postroad receive q {login} > got 2> why &
        for _ in $(seq 200); do grep -q x got && break; sleep 0.05; done
        postroad certificate revoke till.pem; ! wait $!""")
    assert "revoked" in (broker.folder / "why").read_text()
    for command in (f"send q x {login}", f"status {login.replace(f'amqps://127.0.0.1:{amqp}', f'https://127.0.0.1:{https}')}"):
        refused = broker.shell(f"postroad {command}")
        assert refused.returncode != 2 and "get another client certificate" in refused.stderr, refused.stderr
    assert not is_in(till) and not is_in(connection(broker, https, "till")) and is_in(other)
    checked = broker.shell("openssl verify -crl_check -CAfile tls/client-ca.pem -CRLfile tls/client-crl.pem old.pem till.pem")
    assert checked.stderr.count("certificate revoked") == 2
    assert "was not issued by the CA" in broker.shell("postroad certificate revoke tls/broker.pem").stderr
    proves("TLS-11")


@pytest.mark.parametrize("revoked", ["till", "between"])
def test_every_list_counts_for_every_certificate_of_a_chain(make_broker, revoked):
    broker = make_broker(start=False)
    (broker.folder / "ca.cnf").write_text("[ca]\ndefault_ca=d\n[d]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=7\n")
    issuer = {"till": "between", "between": "root"}[revoked]
    ca, leaf = f"openssl ca -config ca.cnf -cert {issuer}.pem -keyfile {issuer}.key", "-addext basicConstraints=critical,CA:FALSE"
    run(broker, f"""postroad init init.toml; touch index
        {NEW} -subj /CN=root -keyout root.key -out root.pem
        {NEW} -subj /CN=between -CA root.pem -CAkey root.key -keyout between.key -out between.pem
        {NEW} -subj /CN=till -CA between.pem -CAkey between.key {leaf} -keyout till.key -out till.pem
        {NEW} -subj /CN=other -CA root.pem -CAkey root.key {leaf} -keyout other.key -out other.pem
        cat root.pem between.pem > bundle.pem; {ca} -gencrl > lists; {ca} -revoke {revoked}.pem; {ca} -gencrl >> lists""")
    _, https = with_tls(broker, 'client_ca = "bundle.pem"\nclient_crl = "lists"')
    assert is_in(connection(broker, https, "other")) and not is_in(connection(broker, https, "till"))


def test_server_certificates_last_820_days_and_a_chain_ends_with_its_first_end(make_broker):
    broker = make_broker(start=False)
    for command in ("init init.toml", "certificate renew"):
        done = run(broker, f"postroad {command}; openssl x509 -in tls/broker.pem -noout -enddate")
        assert round((ssl.cert_time_to_seconds(done.stdout.split("notAfter=")[1].strip()) - time.time()) / 86400) == 820
        assert "warning" not in done.stderr
    assert "820" in run(broker, "postroad certificate renew --days 900").stderr
    run(broker, f"""{NEW} -days 2 -subj /CN=between -keyout between.key -out between.pem
        {NEW} -days 200 -subj /CN=a -CA between.pem -CAkey between.key -keyout a.key -out a.pem; cat between.pem >> a.pem""")
    with_tls(broker, 'client_ca = "between.pem"\n[security]\nmode = "open"', certificate="a")

    def days():
        with urllib.request.urlopen(f"{broker.api.root}/metrics") as page:
            found = re.search(r"\npostroad_certificate_expiry\S+ (\d+)", page.read().decode())
        return found and round((int(found[1]) - time.time()) / 86400)

    eventually(days, 2)


@pytest.mark.parametrize("version", ["send-proxy", "send-proxy-v2"])
def test_the_broker_sees_the_client_behind_haproxy(make_broker, version):
    amqp, rest, front_amqp, front_rest = free_ports(4)
    ways = (("amqp", amqp, front_amqp), ("http", rest, front_rest))
    listeners = "".join(
        f'[[listener]]\nprotocol = "{name}"\naddress = "127.0.0.1:{port}"\nproxy_protocol = true\n' for name, port, _ in ways
    )
    broker = make_broker(listeners + '[[user]]\nname = "admin"\npassword = "secret"\n')
    broker.api.login = ("admin", "secret")
    # HAProxy connects from another address than its clients do.
    sections = "".join(
        f"listen {name}\n bind 127.0.0.1:{front}\n server one 127.0.0.1:{port} {version} source 127.0.0.9\n" for name, port, front in ways
    )
    (broker.folder / "haproxy.cfg").write_text(f"defaults\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n{sections}")
    haproxy = subprocess.Popen([shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", broker.folder / "haproxy.cfg"])
    try:
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", front_rest)) == 0

        eventually(listens, True)
        # A connection that sends no header holds nobody up, and one with something else is closed.
        with socket.create_connection(("127.0.0.1", amqp)), Client(front_amqp, user="admin", password="secret") as client:
            address = f"127.0.0.1:{client.socket.getsockname()[1]}"
            eventually(lambda: [one["address"] for one in broker.api.must("GET", "clients")["items"]], [address])
        with pytest.raises((Refused, OSError, AssertionError)):
            Client(amqp, user="admin", password="secret")
        web = http.client.HTTPConnection("127.0.0.1", front_rest, source_address=("127.0.0.7", 0), timeout=10)
        web.request("GET", "/api/v1/status", headers={"Authorization": "Basic YTpi"})
        assert web.getresponse().status == 401
        eventually(lambda: bool(re.search(r"login refused.*127\.0\.0\.7", broker.tail())), True)
    finally:
        haproxy.kill()
        haproxy.wait()
    proves("AU-21")
