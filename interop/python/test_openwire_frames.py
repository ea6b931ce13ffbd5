"""OpenWire with frames that ActiveMQ's Java client writes rarely, or never."""

from harness import Cluster
from harness.openwire import echo_text, listener, prepares_resent_branch, temporary_queue
from harness.ports import free_ports


def test_standard_utf8_keeps_its_bytes(make_broker):
    (port,) = free_ports(1)
    make_broker(config=f'[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n').queues("chat")
    text = "\N{GRINNING FACE}".encode()
    assert text in echo_text(port, "chat", text)


def test_a_reply_is_accepted_before_its_requester_has_reconnected(make_broker):
    ports = free_ports(3)
    configs = map(listener, ports)
    cluster = Cluster(lambda arguments: make_broker(config=next(configs), arguments=arguments))
    with temporary_queue(ports[0], "ID:raw:1") as exists:
        assert exists
        cluster.hand_over(cluster.members[1])
    delivery = cluster.leader().connect().sender("$tmp.ID:raw:1").outcome("reply")
    assert delivery.remote_state == delivery.ACCEPTED


def test_a_consumer_cannot_prepare_a_resent_xa_branch(make_broker):
    [port] = free_ports(1)
    make_broker(config=listener(port)).queues("in")
    assert not prepares_resent_branch(port, "in")
