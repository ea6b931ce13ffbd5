"""Commands that would lose messages, or would apply only in part, are refused or ask first."""

import pty
import subprocess


def test_a_purge_on_a_terminal_asks_first(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    broker.connect().sender("jobs").send("job")
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as screen:
        keys.write(b"n\n")
        purge = [broker.program, "queue", "purge", "jobs", "--all", "--url", broker.api.root]
        subprocess.run(purge, stdin=screen, stdout=screen, stderr=screen, timeout=60, check=False)
    assert broker.depth("jobs", "queues") == 1


def test_a_purge_with_a_star_between_slashes_removes_nothing(make_broker):
    broker = make_broker()
    broker.queues("news/a/b")
    broker.connect().sender("news/a/b").send("item")
    purge = [broker.program, "queue", "purge", "news/*", "--pattern", "--all", "--url", broker.api.root]
    subprocess.run(purge, stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False)
    assert broker.depth("news/a/b", "queues") == 1


def test_a_reload_fails_if_a_setting_needs_a_restart(make_broker):
    broker = make_broker()
    broker.config.write_text(broker.config.read_text() + "[limits]\nmax_links = 7\n")
    assert broker.cli("config", "reload").returncode == 1


def test_a_lower_capacity_that_would_evict_messages_is_refused(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    broker.connect().sender("jobs").send_all(["one", "two"])
    assert broker.api.call("PATCH", "queues", "jobs", body={"capacity": 1, "honour_capacity": False}).status == 409


def test_a_sync_that_may_not_delete_one_queue_deletes_none(make_broker):
    broker = make_broker()
    broker.queues("busy", "empty")
    broker.connect().sender("busy").send("one")
    assert broker.cli("config", "reload", "--sync").returncode == 1
    assert broker.api.call("GET", "queues", "empty").status == 200


def test_changes_that_would_drop_the_backlog_of_a_join_are_refused(make_broker):
    broker = make_broker()
    broker.channels("orders")
    broker.queues("billing", "spare")
    for name in ("billing", "spare"):
        broker.api.must("PUT", "joins", name, body={"source": "orders", "destination": name, "enabled": False})
    broker.connect().sender("orders").send("one")
    standby = broker.api.call("PATCH", "joins", "spare", body={"role": "standby", "standby_for": "billing"})
    deleted = broker.api.call("DELETE", "queues", "billing", query="?cascade=true")
    assert [standby.code, deleted.code] == ["WOULD_DISCARD"] * 2
