"""Limits that the generated scenarios of interop/parity don't reach, on ActiveMQ and on the broker imported from its file."""

import pytest
from harness import Broker, eventually
from sites import BEANS, ActiveMq, Jvm

pytestmark = pytest.mark.long

LIMITS = """<destinationPolicy><policyMap><policyEntries><policyEntry topic=">">
  <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="3"/></pendingMessageLimitStrategy>
</policyEntry></policyEntries></policyMap></destinationPolicy>
<systemUsage><systemUsage sendFailIfNoSpace="true"><storeUsage><storeUsage limit="4 mb"/></storeUsage></systemUsage></systemUsage>"""


@pytest.fixture(params=["activemq", "imported"])
def broker(request, tmp_path, stack):
    site = ActiveMq("small", policy=LIMITS)
    if request.param == "activemq":
        jvm = Jvm(tmp_path, site)
        stack.callback(jvm.kill)
        jvm.start().await_ready()
        return site
    imported = Broker(tmp_path)
    stack.callback(imported.end)
    (tmp_path / "activemq.xml").write_text(BEANS.format(site.xml()))
    result = imported.cli("import", "activemq", str(tmp_path / "activemq.xml"))
    assert result.returncode == 0, result.stderr
    imported.config.write_text(result.stdout.replace("127.0.0.1:8161", f"127.0.0.1:{imported.http_port}"))
    imported.start()
    return site


def test_a_slow_subscriber_gets_the_newest_publications(broker, at):
    slow, fast, bodies = at(broker), at(broker), [str(number) for number in range(10)]
    slow.subscribe("/topic/prices", ack="client-individual", **{"activemq.prefetchSize": "1"})
    fast.subscribe("/topic/prices")
    for body in bodies:
        fast.send("/topic/prices", body)
        assert fast.take(1) == [body]
    fast.send("/queue/marker", "all are published")
    got = []
    while "9" not in got:
        message = slow.receive()
        got.append(message.body)
        slow.do("ACK", id=message.headers["ack"])
    assert got == ["0", "7", "8", "9"]


def test_a_full_store_refuses_senders_and_loses_nothing(broker, at):
    taken = []
    sender, receiver = at(broker), at(broker)
    for number in range(100):
        body = f"{number:02}" * 50_000
        sender.client.send("/queue/full", body, headers={"receipt": "sent", "persistent": "true"})
        eventually(lambda: not (sender.receipts.empty() and sender.errors.empty()))
        if not sender.errors.empty():
            break
        sender.receipts.get()
        taken.append(body)
    assert 20 < len(taken) < 60
    receiver.subscribe("/queue/full")
    assert receiver.take(len(taken)) == taken
