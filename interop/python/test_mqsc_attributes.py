"""The settings that the attributes of an MQSC script become."""

import subprocess

from harness.broker import BINARY


def mqsc(broker, script):
    done = subprocess.run([BINARY, "mqsc", "--url", broker.url], input=script, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_defbind_sets_the_binding_of_a_cluster_queue(make_broker):
    broker = make_broker()
    mqsc(broker, "DEFINE QL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)\n")
    assert broker.show("queues", "WORK")["balance"]["bind"] == "message"


def test_the_defaults_of_mqi_applications_do_not_apply_to_other_clients(make_broker):
    broker = make_broker()
    mqsc(
        broker,
        "DEFINE QL(SAFE) DEFPSIST(YES) DEFSOPT(EXCL)\nDEFINE QL(PLAIN)\nDEFINE QA(ALIAS) TARGET(PLAIN) DEFPSIST(YES) DEFPRTY(7)\n"
        "DEFINE QL(OUT) USAGE(XMITQ) MSGDLVSQ(FIFO) GET(DISABLED)\n",
    )
    client = broker.connect()
    for name in ("SAFE", "ALIAS"):
        client.sender(name).send("job", durable=False)
    broker.restart("stop")
    safe, alias, out = broker.show("queues", "SAFE"), broker.show("aliases", "ALIAS"), broker.show("queues", "OUT")
    assert (safe["depth"], broker.depth("PLAIN", "queues")) == (0, 0)
    assert (safe["exclusive"], alias.get("default_priority"), out["max_priority"], out["paused"]) == (False, None, 9, False)


def test_defsopt_undoes_the_setting_exclusive_but_not_noshare(make_broker):
    broker = make_broker()
    broker.queues("OLD", exclusive=True)
    assert "DEFSOPT(EXCL)" in mqsc(broker, "DISPLAY QL(OLD) DEFSOPT\n")
    mqsc(broker, "DEFINE QL(NEW) NOSHARE\n" + "ALTER QL(OLD) DEFSOPT(SHARED)\nALTER QL(NEW) DEFSOPT(SHARED)\n" * 2)
    assert [broker.show("queues", name)["exclusive"] for name in ("OLD", "NEW")] == [False, True]
