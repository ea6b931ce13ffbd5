"""`postroad drain activemq` against a real broker that was killed with a backlog."""

import os
import shutil
import subprocess
import time

from harness import Line, proves
from harness.broker import BINARY
from sites import (
    ActiveMq,
    Jvm,
    Postroad,
    await_way,
    connector,
    leave,
    numbered,
    receive,
    send,
    send_blob,
    subscribe_durably,
    take_until,
    until,
)


def test_a_backlog_arrives_once_and_in_order_although_the_command_is_killed(tmp_path_factory, stack, at, monkeypatch):
    old, neighbour = ActiveMq("old", attributes='schedulerSupport="true"'), Postroad(tmp_path_factory.mktemp("far"), "far")
    new = Postroad(tmp_path_factory.mktemp("old"), "old", '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n')
    new.login, new.api.login = {"user": "root", "password": "r"}, ("root", "r")
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "r")
    stack.callback(new.end)
    stack.callback(neighbour.end)
    to_neighbour, to_api = Line(neighbour.port), Line(new.http_port)
    stack.callback(to_neighbour.close)
    stack.callback(to_api.close)
    other = Postroad(tmp_path_factory.mktemp("other"), "other")
    stack.callback(other.end)
    to_other = Line(other.port)
    stack.callback(to_other.close)
    old.connectors = connector(to_neighbour.port, "old_to_far", duplex="true") + connector(to_other.port, duplex="true")
    jvm = Jvm(tmp_path_factory.mktemp("activemq"), old)
    stack.callback(jvm.kill)
    jvm.start()
    neighbour.start()
    other.start()
    jvm.await_ready()

    producer, orders, news = at(old), numbered("order", 1_200), numbered("news", 20)
    far = subscribe_durably(at, neighbour, "/topic/NEWS.EU", "far")
    await_way(producer, "/topic/NEWS.EU", far)
    near = subscribe_durably(at, other, "/topic/NEWS.EU", "near")
    await_way(producer, "/topic/NEWS.EU", near)
    to_neighbour.down()
    leave(subscribe_durably(at, old, "/topic/NEWS.EU", "early"))
    send(producer, "/topic/NEWS.EU", news[:10])
    assert take_until(near, news[9]) == news[:10]
    # Those that ActiveMQ has not seen confirmed come again, and the neighbour knows them.
    to_other.down()
    leave(subscribe_durably(at, old, "/topic/NEWS.>", "late"))
    send(producer, "/topic/NEWS.EU", news[10:])
    send_blob(old, "orders", "file:/blob")
    send(producer, "/queue/orders", orders)
    send(producer, "/queue/reminders", ["tomorrow"], AMQ_SCHEDULED_DELAY="86400000")
    send(producer, "/queue/ticks", ["tick"], AMQ_SCHEDULED_PERIOD="500", AMQ_SCHEDULED_REPEAT="1000")
    jvm.kill()
    old.connectors = ""
    jvm.start()
    new.arguments = ["--isolated"]
    new.start()
    jvm.await_ready()

    # The first batch is stored, and the command never hears of it.
    command = ["drain", "activemq", f"tcp://127.0.0.1:{old.port}"]
    assert "--neighbour NAME" in new.cli(*command).stderr
    command += ["--neighbour", "far"]
    forward = to_api._forward

    class Sink:
        def __init__(self, socket):
            self.socket, self.close = socket, socket.close

        def sendall(self, data):
            if b'"messages":500' not in data.replace(b" ", b""):
                self.socket.sendall(data)

    to_api._forward = lambda direction, source, sink: forward(direction, source, Sink(sink))
    first = subprocess.Popen([BINARY, *command], env={**os.environ, "POSTROAD_URL": f"http://127.0.0.1:{to_api.port}"})
    stack.callback(first.kill)
    until(lambda: new.api.raw("GET", "/api/v1/queues/orders").status == 200 and new.depth("orders", "queues") > 0)
    first.kill()
    first.wait()
    new.restart()
    second = new.cli(*command)
    assert second.returncode == 0, second.stdout + second.stderr
    assert "Scheduled messages" in second.stdout
    assert new.cli(*command).stdout.splitlines()[-1].startswith("0 messages moved")

    assert [new.show("queues", queue)["scheduled"] for queue in ("reminders", "ticks")] == [1, 1]
    assert new.depth("reminders", "queues") == 0

    new.arguments = []
    new.restart("stop")
    send(at(new), "/topic/NEWS.EU", ["last"])
    send(at(new), "/queue/orders", ["last"])
    consumer = at(new)
    consumer.subscribe("/queue/orders")
    assert take_until(consumer, "last") == [*orders, "last"]
    assert take_until(subscribe_durably(at, new, "/topic/NEWS.EU", "early"), "last") == [*news, "last"]
    late = new.connect("late", **new.login).receiver("topic://+/$dots/NEWS.>", credit=20, name="kept", durable=True)
    assert [message.body for message in late.take(11)] == [*news[10:], "last"]
    new.call("far", neighbour.port)
    assert take_until(far, "last") == [*news, "last"]
    new.call("other", other.port)
    assert take_until(near, "last") == [*news[10:], "last"]
    until(lambda: "BAD_MESSAGE" in str(new.api.must("GET", "dead-letters")))
    proves("OW-39")


def test_the_journal_of_the_scheduler_gives_jobs_their_ids_and_types_and_shows_the_old_ones(tmp_path_factory, stack, at):
    old = ActiveMq("old", attributes='schedulerSupport="true"')
    new = Postroad(tmp_path_factory.mktemp("new"), "old")
    jvm = Jvm(tmp_path_factory.mktemp("activemq"), old)
    stack.callback(jvm.kill)
    stack.callback(new.end)
    jvm.start()
    new.start()
    jvm.await_ready()
    producer, witness = at(old), at(old)
    witness.subscribe("/queue/done")
    send(producer, "/queue/done", ["done"], AMQ_SCHEDULED_DELAY="1")
    connection = receive(witness).headers["message-id"].rsplit(":", 1)[0]
    leave(witness)
    # So many times of delivery need several pages of the scheduler's index.
    for number in range(300):
        producer.client.send("/queue/later", "later", headers={"AMQ_SCHEDULED_DELAY": str(86_400_000 + number * 1000)})
    send(producer, "/queue/later", ["later"], AMQ_SCHEDULED_DELAY="86400000")
    now_ms = int(time.time() * 1000)
    delay = {"AMQ_SCHEDULED_DELAY": "40000", "type": "reminder"}
    send(producer, "/queue/jobs", ["plain"], **delay)
    send(producer, "/queue/jobs", ["short-lived"], expires=str(now_ms + 5000), **delay)
    send(producer, "/queue/series", ["series"], expires=str(now_ms + 5000), AMQ_SCHEDULED_PERIOD="40000", AMQ_SCHEDULED_REPEAT="5")
    until(lambda: time.time() * 1000 > now_ms + 5000)

    command = ["drain", "activemq", f"tcp://127.0.0.1:{old.port}", "--scheduler-dir"]
    wrong = new.cli(*command, str(jvm.folder / "kahadb-old"))
    assert wrong.returncode == 1
    assert "scheduleDB.data" in wrong.stderr
    directory = jvm.folder / "activemq-data" / "old" / "scheduler"
    other = new.cli(*command, str(shutil.copytree(directory, jvm.folder / "other")))
    assert (other.returncode, "is not the scheduler's directory" in other.stderr) == (1, True), other.stderr
    assert new.api.raw("GET", "/api/v1/queues/later").status == 404
    command.append(str(directory))
    drained = new.cli(*command)
    assert drained.returncode == 0, drained.stdout + drained.stderr
    assert new.cli(*command).stdout.splitlines()[-1].startswith("0 messages moved")
    assert [new.show("queues", queue)["scheduled"] for queue in ("done", "later")] == [0, 301]

    send(producer, "/queue/later", ["to be damaged", "sound"], AMQ_SCHEDULED_DELAY="86400000")
    journal = directory / "db-1.log"
    until(lambda: b"sound" in journal.read_bytes())
    with open(journal, "r+b") as file:
        # The second byte of the content's length.
        file.seek(journal.read_bytes().index(b"to be damaged") - 7)
        file.write(b"\1")
    damaged = new.cli(*command)
    assert (damaged.returncode, "can't be read: the job's message is damaged" in damaged.stderr) == (1, True), damaged.stderr
    assert new.show("queues", "later")["scheduled"] == 302

    consumer = at(new)
    consumer.subscribe("/queue/series")
    assert receive(consumer).body == "series"
    until(lambda: new.depth("jobs", "queues"), 2)
    jobs = sorted((job.body, job.wire.subject, job.wire.id) for job in new.connect().receiver("jobs", credit=2).take(2))
    assert jobs == [("plain", "reminder", f"{connection}:303"), ("short-lived", "reminder", f"{connection}:304")]
