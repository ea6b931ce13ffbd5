"""`--at` and `--network` for users with limited permissions (AU-27). test_teams.py tries every route."""

import re

import pytest

from harness import Client, eventually, proves
from harness.broker import BEFORE, BINARY, ROOT
from harness.rest import Rest

ALL = ["send", "receive", "browse", "manage", "view"]
USERS = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n[[user]]\nname = "ops"\npassword = "p"\ngroups = ["ops"]\n'


def linked(make_broker, near_binary=BINARY, far_binary=BINARY, operators="manage"):
    """Two brokers with the same users, each with one message in `pay.in` and in `hr.in`."""
    near = make_broker(USERS, name="near", start=False)
    far = make_broker(USERS + '[[user]]\nname = "near"\ngroups = ["admin"]\npassword = "p"\nlink = true\n', name="far", start=False)
    for broker, binary in ((near, near_binary), (far, far_binary)):
        broker.program, broker.api.login = binary, ("root", "p")
        broker.start().queues("pay.in", "pay.out", "hr.in")
        for queue in ("pay.in", "hr.in"):
            broker.api.must("POST", "messages", body={"to": queue})
    far.api.must("PUT", "links", "near", body={"to": "near", "initiate": "never", "operators": operators})
    (near.folder / "password").write_text("p")
    near.link(far, auth={"user": "near", "password_file": str(near.folder / "password")})
    eventually(lambda: near.api.call("GET", "at", "far", "status").status, 200)
    return near, far


def let(brokers, name, **entry):
    for broker in brokers:
        broker.api.must("PUT", "authorities", name, body={"who": "group:ops", **entry})


def run(broker, *arguments):
    return broker.cli(*arguments, "--user", "ops", "--password", "p")


def browse_at_far(near, queue):
    api = Rest(near.http_port)
    api.login = ("ops", "p")
    return api.call("GET", "at", "far", "queues", queue, "browse")


def test_a_team_uses_network_commands_for_its_own_queues(make_broker):
    near, far = both = linked(make_broker)
    let(both, "own", queue="pay.>", allow=ALL)
    assert "far (1)" in run(near, "queue", "export", "pay.in").stderr
    done = run(near, "queue", "move", "pay.in", "pay.out", "--all", "--network")
    assert done.stdout.splitlines() == ["1 resent here", "1 resent at far"], done.stderr
    eventually(lambda: near.depth("pay.out", "queues"), 2)
    far.api.must("POST", "messages", body={"to": "pay.out"})
    done = run(near, "queue", "purge", "pay.out", "--all", "--network")
    assert done.stdout.splitlines() == ["2 removed here", "1 removed at far"], done.stderr
    assert run(near, "queue", "purge", "hr.in", "--all", "--network").returncode == 1
    assert far.depth("hr.in", "queues") == 1
    assert '"user":"ops@near"' in (far.data / "audit.jsonl").read_text()
    proves("AU-27")


@pytest.mark.parametrize("denied_at", [0, 1], ids=["near", "far"])
def test_a_deny_at_either_broker_stops_a_manager_of_the_broker(make_broker, denied_at):
    near, far = both = linked(make_broker)
    let([near], "all", allow=ALL)
    let([both[denied_at]], "hr", queue="hr.>", deny=ALL)
    assert [browse_at_far(near, queue).status for queue in ("pay.in", "hr.in", "/hr.in")] == [200, 403, 403]
    for how in (["--network"], ["--at", "far"]):
        assert run(near, "queue", "move", "hr.in", "pay.out", "--all", *how).returncode == 1
    assert far.depth("hr.in", "queues") == 1


def test_a_permission_for_some_queues_is_needed_at_both_brokers(make_broker):
    near, far = linked(make_broker)
    let([near], "own", queue="pay.>", allow=ALL)
    let([far], "other", queue="hr.>", allow=ALL)
    assert [browse_at_far(near, queue).status for queue in ("pay.in", "hr.in")] == [403, 403]


def test_the_overview_of_the_network_has_no_name_that_another_broker_denies(make_broker):
    near, far = linked(make_broker)
    let([near, far], "all", allow=["view"])
    let([far], "hr", queue="hr.>", deny=ALL)
    far.api.must("POST", "queues", "hr.in", "purge")
    far.api.must("PATCH", "queues", "pay.in", body={"dead_letter_queue": "hr.in"})
    assert far.cli("receive", "pay.in", "--count", "1", "--ack", "reject", "--user", "root", "--password", "p").returncode == 0
    eventually(lambda: "hr.in" in str(near.api.must("GET", "network")["alarms"]))
    near.api.login = ("ops", "p")
    overview = near.api.must("GET", "network")
    assert [it["answers"] for it in overview["brokers"]] == [True, True] and "hr.in" not in str(overview["alarms"])


def test_the_link_limits_a_user_who_has_the_permission(make_broker):
    near, _ = both = linked(make_broker, operators="view")
    let(both, "own", queue="pay.>", allow=ALL)
    assert "set 'operators' of the link" in browse_at_far(near, "pay.in").message
    listed = run(near, "queue", "list", "--at", "far").stdout
    assert "pay.in" in listed and "hr.in" not in listed


def test_a_deny_for_browsing_holds_for_a_user_who_may_read_everything(make_broker):
    near, _ = linked(make_broker, far_binary=BEFORE)
    let([near], "read", allow=["view", "browse"])
    assert browse_at_far(near, "pay.in").status == 200
    assert run(near, "queue", "purge", "pay.in", "--all", "--at", "far").returncode == 1
    let([near], "hr", queue="hr.>", deny=["browse"])
    assert browse_at_far(near, "hr.in").code == "NOT_AUTHORIZED"
    assert near.api.must("POST", "at", "far", "queues", "hr.in", "purge", body={})["purged"] == 1


def test_a_target_shows_no_virtual_topic_to_a_user_who_may_not_receive_it(make_broker):
    queue = "Consumer.A.VirtualTopic.pay"
    near, far = linked(make_broker, far_binary=BEFORE)
    far.queues(queue)
    let([near], "read", allow=["view", "browse"])
    assert [browse_at_far(near, name).status for name in ("pay.in", queue)] == [200, 403]


def test_a_deny_holds_for_a_known_user_of_another_broker(make_broker):
    near, far = linked(make_broker, near_binary=BEFORE)
    let([near], "read", allow=["view", "browse"])
    let([far], "hr", queue="hr.>", deny=["browse"])
    assert [browse_at_far(near, queue).status for queue in ("pay.in", "hr.in")] == [200, 403]
    assert near.api.must("POST", "at", "far", "queues", "hr.in", "purge", body={})["purged"] == 1


@pytest.mark.parametrize("user", ["secret", "secrets' secret"])
def test_an_alarm_names_no_user_to_operators_who_may_only_view(make_broker, user):
    near, far = linked(make_broker, operators="view")
    far.api.must("PUT", "users", user, body={"password": "p", "groups": []})
    far.api.must("PUT", "authorities", "all", body={"who": f"user:{user}", "allow": ["receive"]})
    with Client(far.amqp_port, "laptop", user=user, password="p") as client:
        client.receiver("t/#", name="mail", capability="topic", durable=True)
    far.api.must("DELETE", "authorities", "all")
    far.api.must("POST", "messages", body={"to": "topic://t/x"})

    def stopped(overview):
        return ["secret" in it["why"] for it in overview["alarms"] if it["code"] == "SUBSCRIPTION_STOPPED"]

    eventually(lambda: stopped(far.api.must("GET", "overview")), [True])
    assert stopped(near.api.must("GET", "at", "far", "overview")) == [False]
    for path in ("overview", "status", "activity"):
        assert "secret" not in str(near.api.must("GET", "at", "far", path))
    proves("CON-10")


def test_texts_name_users_with_a_mention():
    """Only a `Mention` is redacted whatever the words around it. The exceptions are errors of a login and of the start."""
    files = [file for crate in ("engine", "server") for file in (ROOT / "crates" / crate).rglob("*.rs")]
    quoting = {str(file.relative_to(ROOT / "crates")) for file in files if re.search(r"'\{(user|principal)\}'", file.read_text())}
    assert quoting == {"engine/src/access/company.rs", "server/src/lib.rs"}
