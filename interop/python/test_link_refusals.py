"""Links that can't be: what is refused says why, and disturbs nothing that runs (network 6)."""

import socket
import threading

import pytest
from proton import Connection, Endpoint, Transport

from harness import eventually, proves


@pytest.fixture
def pair(make_broker):
    """Brokers A and B with a link; B has the queue PAY."""
    a, b = make_broker(name="A"), make_broker(name="B")
    b.queues("PAY")
    a.link(b)
    return a, b


def test_a_link_without_a_usable_address_changes_nothing(pair):
    a, b = pair
    for body, code, word in (
        ({"address": []}, "LINK_BAD_ADDRESS", "has no address"),
        ({"address": ["nowhere"]}, "LINK_BAD_ADDRESS", "nowhere"),
        ({"address": [b.url], "prefetch": 0}, "BAD_VALUE", "prefetch"),
        ({"address": [b.url], "cost": 0}, "BAD_VALUE", "cost"),
        ({"address": [b.url], "message_ttl": -2}, "BAD_VALUE", "message_ttl"),
    ):
        answer = a.api.call("PUT", "links", "B", body=body)
        assert answer.code == code and word in answer.message and "'B'" in answer.message, answer
    a.config.write_text(a.config.read_text() + '[[link]]\nname = "other"\naddress = "nowhere"\n')
    reload = a.cli("config", "reload")
    assert reload.returncode == 1 and "nowhere" in reload.stderr + reload.stdout
    assert [link["name"] for link in a.api.must("GET", "links")["items"]] == ["B"]
    a.connect().sender("PAY@B").send("still there")
    assert b.connect().receiver("PAY").accept(1) == ["still there"]
    proves("NET-E01", "NET-E04")


def test_two_links_of_one_name_are_shown_with_both_places(broker, tmp_path):
    file = tmp_path / "two.toml"
    link = '[[link]]\nname = "x"\naddress = "amqp://127.0.0.1:{}"\n'
    file.write_text(link.format(1) + link.format(2))
    check = broker.cli("check", str(file))
    assert check.returncode == 1
    assert "link 'x' is already defined in line 2" in check.stdout and "two.toml:5" in check.stdout
    proves("NET-E02")


def test_a_connector_of_activemq_is_read_as_it_stands(broker, tmp_path):
    connector = """<networkConnectors>
  <networkConnector
    name="linkToBrokerB"
    uri="static:(tcp://localhost:61002)"
    networkTTL="{}"
    decreaseNetworkConsumerPriority="true"/>
</networkConnectors>
"""
    file = tmp_path / "connectors.xml"

    def read(text):
        file.write_text(text)
        return broker.cli("import", "activemq", str(file))

    imported = read(connector.format(3) * 2)
    assert imported.returncode == 0
    _, link = imported.stdout.split("\n[[link]]\n")
    assert {'name = "linkToBrokerB"', 'address = ["amqp://localhost:61002"]', 'direction = "out"', "message_ttl = 3",
            "consumer_ttl = 3", 'balance = "per-broker"', 'credit_mode = "store"'} == set(link.splitlines())
    assert "duplicate of line 2" in imported.stderr and "with an AMQP listener on this port" in imported.stderr
    other = read(connector.format(3) + connector.format(4))
    assert (other.returncode, other.stdout) == (1, "")
    assert "line 9" in other.stderr and "on line 2 with different settings" in other.stderr
    proves("network:5.1")
    alone = read('<networkConnectors><networkConnector uri="masterslave:(tcp://a:1)"/></networkConnectors>')
    assert (alone.returncode, alone.stdout) == (1, "")
    assert "at least two" in alone.stderr
    proves("NET-E03")


def test_brokers_of_one_name_are_not_linked_with_the_same_neighbour(pair, make_broker):
    a, b = pair
    namesake = make_broker(name="A")
    namesake.api.must("PUT", "links", "B", body={"address": [b.url]})
    eventually(lambda: "give one of them another name" in namesake.api.must("GET", "links", "B")["reason"])
    eventually(lambda: "'A'" in namesake.api.must("GET", "links", "B")["reason"])
    eventually(lambda: "another broker named 'A' is connected" in b.tail())
    a.connect().sender("PAY@B").send("of the first one")
    assert b.connect().receiver("PAY").accept(1) == ["of the first one"]
    proves("NET-E05")


def test_a_neighbour_that_is_no_broker_of_ours_is_named(broker):
    listener = socket.create_server(("127.0.0.1", 0))
    listener.settimeout(20)
    thread = threading.Thread(target=_other_product, args=(listener,))
    thread.start()
    address = f"amqp://127.0.0.1:{listener.getsockname()[1]}"
    broker.api.must("PUT", "links", "B", body={"address": [address], "backoff": {"first": "1m", "max": "2m"}})
    eventually(lambda: "OtherBroker" in broker.api.must("GET", "links", "B")["reason"])
    assert broker.link_state("B") == "retrying"
    thread.join()
    listener.close()
    proves("NET-E06")


def _other_product(listener):
    """Accept one connection as an AMQP broker does that knows nothing of our links."""
    accepted, _ = listener.accept()
    accepted.settimeout(0.05)
    transport, connection = Transport(Transport.SERVER), Connection()
    transport.sasl().allowed_mechs("ANONYMOUS")
    transport.bind(connection)
    connection.container = "other"
    connection.properties = {"product": "OtherBroker", "version": "7.1"}
    while not connection.state & Endpoint.REMOTE_CLOSED:
        if connection.state & Endpoint.REMOTE_ACTIVE and connection.state & Endpoint.LOCAL_UNINIT:
            connection.open()
        while (pending := transport.pending()) > 0:
            accepted.sendall(transport.peek(pending))
            transport.pop(pending)
        try:
            data = accepted.recv(65536)
        except socket.timeout:
            continue
        if not data:
            break
        transport.push(data)
    accepted.close()


def test_a_wrong_password_is_named(make_broker):
    users = '[[user]]\nname = "bridge"\ngroups = ["admin"]\npassword = "right"\nlink = true\nbrokers = ["A"]\n'
    a, b = make_broker(name="A"), make_broker(users, name="B")
    password = a.folder / "password"
    password.write_text("wrong")
    body = {"address": [b.url], "auth": {"user": "bridge", "password_file": str(password)},
            "backoff": {"first": "50ms", "max": "100ms"}}
    a.api.must("PUT", "links", "B", body=body)
    eventually(lambda: "refused the login" in a.api.must("GET", "links", "B")["reason"])
    assert a.link_state("B") in ("retrying", "calling")
    password.write_text("right")
    eventually(lambda: a.link_state("B"), "running")
    proves("NET-E07")


def test_a_message_that_is_too_large_for_a_neighbour_stays_and_others_go_on(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B", broker='max_message_size = "10KiB"')
    b.queues("PAY")
    a.link(b)
    sender = a.connect().sender("PAY@B")
    sender.send("x" * 20_000, durable=True)
    sender.send("small", durable=True)
    assert b.connect().receiver("PAY").accept(1) == ["small"]
    letter = a.connect().receiver("DLQ").receive()
    assert letter.annotations["x-opt-postroad-dl-reason"] == "MSG_TOO_BIG"
    assert len(letter.body) == 20_000
    eventually(lambda: "too large for the peer" in a.tail() and "limit=10240" in a.tail())
    assert a.link_state("B") == "running"
    proves("NET-E08", "NET-1008")
