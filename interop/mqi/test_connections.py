"""Finding the broker, logging in, TLS, permissions and reconnection."""

import json

import ibmmq
import mq
import pytest
from mq import IN, OUT, PATIENCE_MS, C, drain, get, put, reason

from harness.ports import free_ports
from harness.spec import proves

USERS = """
[[user]]
name = "admin"
password = "secret"
[[user]]
name = "shop"
password = "secret"
groups = ["shops"]
[[queue]]
name = "ORDERS"
[[queue]]
name = "PAYROLL"
"""


def test_the_environment_and_a_channel_table_name_the_broker(broker, monkeypatch, tmp_path):
    with reason(C.MQRC_Q_MGR_NAME_ERROR):
        ibmmq.QueueManager("QM1")
    [unused] = free_ports(1)
    addresses = [{"host": "127.0.0.1", "port": port} for port in [unused, broker.amqp_port]]
    channel = {"name": "APP", "type": "clientConnection", "clientConnection": {"queueManager": "QM1", "connection": addresses}}
    (tmp_path / "ccdt.json").write_text(json.dumps({"channel": [channel]}))
    monkeypatch.setenv("MQCCDTURL", f"file://{tmp_path}/ccdt.json")
    ibmmq.QueueManager("QM1").disconnect()
    monkeypatch.setenv("MQSERVER", f"APP/TCP/127.0.0.1({unused})")
    with reason(C.MQRC_HOST_NOT_AVAILABLE):
        ibmmq.QueueManager("QM1")
    monkeypatch.setenv("MQSERVER", mq.environment(broker)["MQSERVER"])
    with reason(C.MQRC_Q_MGR_NAME_ERROR):
        ibmmq.QueueManager("OTHER")
    ibmmq.QueueManager("").disconnect()
    proves("MQI-2")


def test_a_user_has_only_its_permissions_also_in_pcf(make_broker, connect):
    broker = make_broker(USERS)
    broker.api.login = ("admin", "secret")
    broker.api.must("PUT", "authorities", "shops", body={"who": "group:shops", "queue": "ORDERS", "allow": ["send"]})
    for login in [{}, {"user": "shop", "password": "wrong"}]:
        with reason(C.MQRC_NOT_AUTHORIZED):
            connect(broker, **login)
    shop = connect(broker, user="shop", password="secret")
    shop.put1("ORDERS", b"one")
    for name, options in [("ORDERS", IN), ("PAYROLL", OUT), ("PAYROLL", C.MQOO_INQUIRE)]:
        with reason(C.MQRC_NOT_AUTHORIZED):
            ibmmq.Queue(shop, name, options)
    with reason(C.MQRC_NOT_AUTHORIZED):
        ibmmq.Queue(shop, "ORDERS", C.MQOO_SET).set({C.MQIA_INHIBIT_PUT: 1})
    with reason(C.MQRC_NOT_AUTHORIZED):
        ibmmq.PCFExecute(shop).MQCMD_CLEAR_Q({C.MQCA_Q_NAME: b"ORDERS"})
    assert broker.depth("ORDERS", "queues") == 1
    ibmmq.PCFExecute(connect(broker, user="admin", password="secret")).MQCMD_CLEAR_Q({C.MQCA_Q_NAME: b"ORDERS"})
    assert broker.depth("ORDERS", "queues") == 0
    proves("MQI-3", "AM-21")


def test_tls_verifies_the_broker_and_presents_a_certificate(broker, make_broker, connect, tmp_path):
    made = broker.shell(
        f"cd {tmp_path}; postroad init; postroad certificate issue shop; mkdir other; (cd other; postroad init);"
        "cp tls/ca.pem key.pem; cp $(find . -name shop.pem) key.crt; cp $(find . -name shop.key) key.key"
    )
    assert made.returncode == 0, made.stderr
    [port] = free_ports(1)
    files = {"certificate": "broker.pem", "key": "broker.key", "client_ca": "client-ca.pem"}
    secure = make_broker(
        f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ntls = true\n[tls]\n'
        + "".join(f'{key} = "{tmp_path}/tls/{file}"\n' for key, file in files.items())
        + '[[user]]\nname = "shop"\ngroups = ["admin"]\ncertificate = true\n[[queue]]\nname = "ORDERS"\n'
    )

    def attempt(repository):
        options = ibmmq.SCO(KeyRepository=str(tmp_path / repository).encode())
        return connect(secure, port=port, host="localhost", cipher=b"ANY_TLS12_OR_HIGHER", sco=options)

    attempt("key").put1("ORDERS", b"")
    with reason(C.MQRC_SSL_INITIALIZATION_ERROR):
        attempt("other/tls/ca")
    with reason(C.MQRC_KEY_REPOSITORY_ERROR):
        attempt("missing")
    proves("MQI-3")


@pytest.fixture
def fragile(make_broker):
    return make_broker('[[queue]]\nname = "Q"\n')


def test_a_lost_connection_is_reported(fragile, connect):
    queue = ibmmq.Queue(connect(fragile), "Q", IN)
    fragile.restart()
    with reason(C.MQRC_CONNECTION_BROKEN):
        get(queue)


def test_a_crash_is_no_backout(fragile, connect):
    queue = ibmmq.Queue(connect(fragile), "Q", IN | OUT)
    put(queue, b"kept", Persistence=1)
    get(queue, C.MQGMO_SYNCPOINT)
    fragile.restart()
    body, descriptor = get(ibmmq.Queue(connect(fragile), "Q", IN), wait=PATIENCE_MS)
    assert (body, descriptor.BackoutCount) == (b"kept", 0)


def test_reconnection_reopens_handles_and_backs_out(fragile, connect):
    manager = connect(fragile, options=C.MQCNO_RECONNECT)
    queue = ibmmq.Queue(manager, "Q", IN | OUT | mq.BROWSE)
    put(queue, b"kept", Persistence=1)
    get(queue, C.MQGMO_BROWSE_FIRST)
    put(queue, b"uncommitted", C.MQPMO_SYNCPOINT, Persistence=1)
    fragile.restart()
    with reason(C.MQRC_BACKED_OUT):
        manager.commit()
    with reason(C.MQRC_NO_MSG_UNDER_CURSOR):
        get(queue, C.MQGMO_MSG_UNDER_CURSOR)
    assert get(queue, wait=PATIENCE_MS)[0] == b"kept"
    fragile.restart()
    put(queue, b"after")
    assert drain(queue) == [b"after"]
    proves("MQI-4")


def test_a_put_for_another_broker_is_persistent_by_default(fragile, make_broker, connect):
    far = make_broker('[[queue]]\nname = "FAR"\n', name="QM2")
    fragile.link(far)
    far.kill()
    connect(fragile).put1(ibmmq.OD(ObjectName=b"FAR", ObjectQMgrName=b"QM2"), b"safe")
    fragile.restart()
    far.start()
    body, descriptor = get(ibmmq.Queue(connect(far), "FAR", IN), wait=PATIENCE_MS)
    assert (body, descriptor.Persistence) == (b"safe", C.MQPER_PERSISTENT)
    proves("MQI-8")


def test_reconnection_creates_a_dynamic_queue_again(fragile, connect):
    manager, model = connect(fragile, options=C.MQCNO_RECONNECT), ibmmq.OD(ObjectName=mq.MODEL.encode())
    replies, requests = ibmmq.Queue(manager, model, IN), ibmmq.Queue(manager, "Q", IN | OUT)
    fragile.restart()
    put(requests, b"ping", ReplyToQ=model.ObjectName)
    connect(fragile).put1(get(requests)[1].ReplyToQ, b"pong")
    assert get(replies)[0] == b"pong"
    proves("MQI-4")


@pytest.mark.parametrize(("order", "weights", "affinity", "reached"), [
    ("", (50, 50), "none", [{b"QM1", b"QM2"}]),
    ("", (50, 50), "preferred", [{b"QM1"}, {b"QM2"}]),
    ("weighted", (99, 0), "none", [{b"QM2"}]),
    ("table", (1, 99), "none", [{b"QM1"}]),
])
def test_a_channel_table_spreads_connections_by_its_weights(make_broker, monkeypatch, tmp_path, order, weights, affinity, reached):
    monkeypatch.setenv("POSTROAD_MQI_CHANNEL_ORDER", order)
    brokers = [make_broker(name=name) for name in ("QM1", "QM2")]
    channels = [{
        "name": broker.name,
        "clientConnection": {"queueManager": "ANY", "connection": [{"host": "127.0.0.1", "port": broker.amqp_port}]},
        "connectionManagement": {"clientWeight": weight, "affinity": affinity},
    } for broker, weight in zip(brokers, weights, strict=True)]
    (tmp_path / "ccdt.json").write_text(json.dumps({"channel": channels}))
    monkeypatch.setenv("MQCCDTURL", f"file://{tmp_path}/ccdt.json")
    names = set()
    # An even draw misses one broker once in 2**29 runs.
    for _ in range(30):
        manager = ibmmq.QueueManager("*ANY")
        names.add(manager.inquire(C.MQCA_Q_MGR_NAME).strip())
        manager.disconnect()
    assert names in reached
    proves("MQI-2")
