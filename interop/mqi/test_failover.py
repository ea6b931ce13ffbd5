"""The manual's settings for a cluster."""

import re
import time

import ibmmq
import pytest
from mq import IN, OUT, PATIENCE_MS, C, get, put, reason

from harness import Broker, freeze
from harness.launcher import ROOT
from harness.tls_cluster import start_tls_cluster


@pytest.mark.long
def test_an_application_leaves_a_frozen_leader_within_15_seconds(request, tmp_path_factory, monkeypatch):
    def make_member():
        member = Broker(tmp_path_factory.mktemp("member"), '[[queue]]\nname = "Q"\n', name="QM1")
        request.addfinalizer(member.end)
        return member

    members = start_tls_cluster(make_member)
    settings = re.search(r"```text\n(MQSERVER=.*?)```", (ROOT / "docs/clients/mqi.md").read_text(), re.DOTALL)[1]
    for host, member in zip("abc", members, strict=True):
        settings = settings.replace(f"{host}.example(1414)", f"127.0.0.1({member.amqp_port})")
    assert "example" not in settings
    for line in settings.splitlines():
        monkeypatch.setenv(*line.split("="))
    manager = ibmmq.QueueManager(None)
    manager.connect_with_options("QM1", opts=C.MQCNO_HANDLE_SHARE_BLOCK | C.MQCNO_RECONNECT)
    request.addfinalizer(manager.disconnect)
    queue = ibmmq.Queue(manager, "Q", IN | OUT)
    put(queue, b"kept", Persistence=1)
    freeze(members[0].process)
    began = time.monotonic()
    assert get(queue, wait=PATIENCE_MS)[0] == b"kept"
    assert time.monotonic() - began < 15


def test_an_invalid_timeout_is_refused(connect, monkeypatch):
    monkeypatch.setenv("POSTROAD_MQI_TIMEOUT_SECONDS", "0")
    with reason(C.MQRC_ENVIRONMENT_ERROR):
        connect()
