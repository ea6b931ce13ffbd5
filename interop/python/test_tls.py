"""TLS with the certificates of `postroad init`, and with those that OpenSSL makes as docs/behaviour/tls.md shows it."""

import pathlib
import re
import http.client
import ssl

import pytest

from harness import proves

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "behaviour" / "tls.md"
CONFIG = """
broker = { name = "hamburg" }
tls = { certificate = "tls/broker.pem", key = "tls/broker.key", ca = "tls/ca.pem" }
listener = [
    { protocol = "amqp", address = "127.0.0.1:5671", tls = true },
    { protocol = "http", address = "127.0.0.1:8161", tls = true },
]
queue = [{ name = "orders" }]
"""


def blocks(language):
    """The page's examples in a language."""
    return re.findall(rf"```{language}\n(.*?)```", PAGE.read_text(), re.DOTALL)


def is_ready(broker):
    context = ssl.create_default_context(cafile=broker.folder / broker.ca)
    context.check_hostname = False
    connection = http.client.HTTPSConnection("127.0.0.1", broker.http_port, timeout=30, context=context)
    try:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()


@pytest.fixture(params=["the broker's own authority", "OpenSSL"])
def encrypted(make_broker, request):
    """A broker that has no listeners without TLS."""
    broker = make_broker(name="hamburg", start=False)
    text = CONFIG.replace(":5671", f":{broker.amqp_port}").replace(":8161", f":{broker.http_port}")
    if request.param == "OpenSSL":
        made = broker.shell(blocks("sh")[-1])
        text = text.replace("tls/broker", "hamburg").replace("tls/ca", "ca")
        broker.ca = "ca.pem"
    else:
        made = broker.shell("postroad init hamburg.toml --host hamburg.example.org")
        broker.ca = "tls/ca.pem"
    assert made.returncode == 0, made.stderr
    broker.config.write_text(text)
    broker.ready = lambda: is_ready(broker)
    return broker.start()


def test_proton_speaks_amqps(encrypted):
    context = ssl.create_default_context(cafile=encrypted.folder / encrypted.ca)
    client = encrypted.connect(tls=context)
    bodies = [f"{number}" * 50_000 for number in range(10)]
    sender = client.sender("orders")
    for body in bodies:
        sender.send(body)
    assert encrypted.connect(tls=context).receiver("orders").accept(len(bodies)) == bodies
    with pytest.raises(ssl.SSLCertVerificationError):
        encrypted.connect(tls=ssl.create_default_context())
    proves("TLS-1")


def test_the_command_line_speaks_https_and_amqps(encrypted):
    answer = encrypted.shell(
        f"export POSTROAD_CA={encrypted.ca} POSTROAD_URL=https://localhost:{encrypted.http_port}\n"
        "postroad status && postroad send orders hello && postroad receive orders --count 1"
    )
    assert answer.returncode == 0, answer.stderr
    assert "hello" in answer.stdout
