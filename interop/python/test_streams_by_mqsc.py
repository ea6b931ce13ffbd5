"""IBM's procedures for streams, as live commands and by import."""

import subprocess

import pytest

from harness import Refused, proves
from harness.broker import BINARY
from harness.imports import add_users, connect, import_into

LIST = "NAMELIST(SYSTEM.QPUBSUB.QUEUE.NAMELIST)"
ROOTS = {"SYSTEM.BROKER.DEFAULT.STREAM": "stream", "SYSTEM.BROKER.DEFAULT.SUBPOINT": "point"}
RECREATE = "".join(f"DELETE TOPIC({name})\nDEFINE TOPIC({name}) TOPICSTR('{string}')\n" for name, string in ROOTS.items())


def mqsc(broker, script):
    return subprocess.run([BINARY, "mqsc", "--url", broker.url], input=script, capture_output=True, text=True, timeout=60, check=False)


def test_the_namelist_adds_and_removes_streams(make_broker):
    broker = make_broker()
    assert mqsc(broker, "DEFINE QLOCAL('Sport')\nDEFINE TOPIC('Sport') TOPICSTR('xyz')\n").returncode == 0
    assert "2085" in mqsc(broker, f"ALTER {LIST} NAMES('Sport', 'Unknown')").stderr
    assert not broker.show("queues", "Sport")["stream"]
    assert mqsc(broker, f"ALTER {LIST} NAMES('Sport', SYSTEM.BROKER.DEFAULT.STREAM, SYSTEM.BROKER.ADMIN.STREAM)").returncode == 0
    assert broker.show("streams", "Sport")["topic_string"] == "xyz"
    assert "NAMES(SYSTEM.BROKER.DEFAULT.STREAM,Sport)" in mqsc(broker, f"DISPLAY {LIST}").stdout
    assert mqsc(broker, f"ALTER {LIST} NAMES(SYSTEM.BROKER.DEFAULT.STREAM)").returncode == 0
    assert (broker.show("queues", "Sport")["stream"], broker.show("topics", "Sport")["topic_string"]) == (False, "xyz")
    proves("STR-1", "STR-13")


def test_the_model_queue_for_streams_creates_none(make_broker):
    broker = make_broker(start=False)
    import_into(broker, "mqsc", "DEFINE QMODEL(SYSTEM.BROKER.MODEL.STREAM) DEFTYPE(PERMDYN)\n")
    with pytest.raises(Refused, match="QUEUE_NOT_FOUND"):
        connect(broker.start()).sender("queue:///Sport")
    assert [it["name"] for it in broker.api.must("GET", "streams")["items"]] == ["SYSTEM.BROKER.DEFAULT.STREAM"]
    proves("STR-6")


def test_root_objects_are_created_again_and_the_default_stream_has_an_alias(make_broker):
    broker = make_broker()
    done = mqsc(broker, RECREATE + "DEFINE QALIAS(PUBLISH) TARGET(SYSTEM.BROKER.DEFAULT.STREAM)\n")
    assert done.returncode == 0, done.stderr
    assert {name: broker.show("topics", name)["topic_string"] for name in ROOTS} == ROOTS
    broker.connect().sender("PUBLISH")
    assert broker.show("queues", "SYSTEM.BROKER.DEFAULT.STREAM")["stream"]
    proves("STR-17")


def test_the_authorities_of_imported_root_objects_count(make_broker):
    broker = make_broker(start=False)
    records = "".join(f"SET AUTHREC PROFILE({name}) OBJTYPE(TOPIC) PRINCIPAL('app') AUTHADD(PUB)\n" for name in ROOTS)
    import_into(broker, "mqsc", "DEFINE CHANNEL(APP) CHLTYPE(SVRCONN)\n" + RECREATE + records)
    add_users(broker, "app")
    client = connect(broker.start(), "app")
    for string in ROOTS.values():
        client.sender(f"topic://{string}/news").send("allowed")
    with pytest.raises(Refused, match="NOT_AUTHORIZED"):
        client.sender("topic://other/news")
    proves("AU-5")
