"""TLS as docs/behaviour/tls.md shows it: its commands make the certificates, and its file configures the broker."""

import pathlib
import re
import ssl

import pytest

from harness import proves

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "behaviour" / "tls.md"


def blocks(language):
    """The page's examples in a language."""
    return re.findall(rf"```{language}\n(.*?)```", PAGE.read_text(), re.DOTALL)


@pytest.fixture(params=["the broker's own authority", "OpenSSL"])
def encrypted(make_broker, request):
    """A broker with the page's certificates and the page's file, but for its ports; it has no listeners without TLS."""
    broker = make_broker(name="hamburg")
    broker.stop()
    text = blocks("toml")[0].replace(":5671", f":{broker.amqp_port}").replace(":8161", f":{broker.http_port}")
    if request.param == "OpenSSL":
        made = broker.shell(blocks("sh")[-1])
        text = text.replace("tls/broker", "hamburg").replace("tls/ca", "ca")
        broker.ca = "ca.pem"
    else:
        made = broker.shell(blocks("sh")[0])
        broker.ca = "tls/ca.pem"
    assert made.returncode == 0, made.stderr
    broker.config.write_text(text)
    broker.ready = lambda: "serving HTTP" in broker.tail(2)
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


def test_the_commands_of_the_page_work(encrypted):
    commands = blocks("sh")[1].split("export ", 1)[1].replace(":8161", f":{encrypted.http_port}").replace("tls/ca.pem", encrypted.ca)
    answer = encrypted.shell("export " + commands)
    assert answer.returncode == 0, answer.stderr
    assert "hello" in answer.stdout
