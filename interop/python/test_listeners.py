"""What a listener offers to each connection: keepalive, anonymous logins, and the management node."""

import json
import pathlib
import socket

import pytest

from harness import eventually, proves, symbol
from harness.ports import free_ports
from harness.waiting import PATIENCE_S


def test_an_accepted_connection_has_a_keepalive_timer(make_broker):
    broker = make_broker()
    broker.connect().round_trip()
    established, keepalive_timer = "01", "02"

    def timers():
        rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
        return [row[5][:2] for row in rows if row[1].endswith(f":{broker.amqp_port:04X}") and row[3] == established]

    eventually(timers, [keepalive_timer])


def test_a_listener_with_an_anonymous_user_accepts_a_client_without_sasl(make_broker):
    [port] = free_ports(1)
    make_broker(f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\nanonymous_user = "guest"\n[[user]]\nname = "guest"\n')
    with socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S) as client, client.makefile("rb") as answer:
        client.sendall(b"AMQP\0\1\0\0")
        assert answer.read(8) == b"AMQP\0\1\0\0"


@pytest.mark.parametrize("path", ["queues", "clients"])
def test_the_management_node_replies_over_amqp(broker, path):
    request = {symbol("request"): json.dumps({"method": "GET", "path": path})}
    receiver = broker.connect().receiver("$postroad.api", credit=1, properties=request)
    assert json.loads(receiver.receive().body)["status"] == 200
    proves("AM-21")
