"""Users whom operators make, and two sites that are linked by one pasted line."""

import pytest

from harness import eventually, proves

ADMIN = """
[security]
mode = "secure"
[[user]]
name = "root"
groups = ["admin"]
password = "r"
"""


@pytest.fixture
def site(make_broker):
    """A broker that asks for logins."""
    broker = make_broker(ADMIN)
    broker.api.login = ("root", "r")
    return broker


def operator(broker, *arguments):
    """Run the command line as the administrator."""
    return broker.cli(*arguments, "--user", "root", "--password", "r")


def everything_written(broker):
    """All that the broker wrote to its disk, the log too."""
    files = [path for path in broker.data.rglob("*") if path.is_file()]
    return b"".join(path.read_bytes() for path in [*files, broker.log])


def test_a_user_is_made_and_logs_in_and_survives_a_crash(site):
    site.queues("ORDERS")
    site.api.must("PUT", "authorities", "shops", body={"who": "group:shops", "queue": "ORDERS", "allow": ["send"]})
    said = operator(site, "user", "create", "shop-1", "--groups", "shops")
    assert said.returncode == 0, said.stderr
    password = said.stdout.split("password: ")[1].split()[0]
    site.restart("kill")
    shop = site.connect(user="shop-1", password=password)
    shop.sender("ORDERS").send("one")
    with pytest.raises(Exception, match="lacks the permission 'receive'"):
        shop.receiver("ORDERS")
    with pytest.raises(Exception):
        site.connect(user="shop-1", password="guess")
    assert "password" not in site.api.must("GET", "users", "shop-1")
    assert password.encode() not in everything_written(site)
    # A password that somebody else chose is in no log either.
    site.api.must("PATCH", "users", "shop-1", body={"password": "chosen-by-hand"})
    site.connect(user="shop-1", password="chosen-by-hand")
    assert b"chosen-by-hand" not in everything_written(site)
    site.api.must("DELETE", "users", "shop-1")
    with pytest.raises(Exception):
        site.connect(user="shop-1", password="chosen-by-hand")
    proves("USR-1", "USR-2")


def test_users_of_the_file_are_listed_and_changed_there(site):
    assert [user["name"] for user in site.api.must("GET", "users")["items"]] == ["root"]
    said = operator(site, "user", "alter", "root", "--new-password")
    assert said.returncode == 1 and "defined in the configuration file" in said.stderr
    proves("USR-3")


@pytest.fixture
def sites(make_broker):
    """hamburg has TLS and logins; munich knows nothing of it."""
    hamburg = make_broker(name="hamburg")
    hamburg.stop()
    made = hamburg.shell("postroad init made.toml --host 127.0.0.1")
    assert made.returncode == 0, made.stderr
    hamburg.configure(ADMIN + '[tls]\ncertificate = "tls/broker.pem"\nkey = "tls/broker.key"\nca = "tls/ca.pem"\n')
    text = hamburg.config.read_text().replace('protocol = "amqp"\n', 'protocol = "amqp"\ntls = true\n')
    hamburg.config.write_text(text)
    hamburg.api.login = ("root", "r")
    munich = make_broker(name="munich")
    munich.queues("PAY")
    return hamburg.start(), munich


def test_two_sites_are_linked_over_tls_by_one_pasted_line(sites):
    hamburg, munich = sites
    invited = operator(hamburg, "link", "invite", "munich")
    assert invited.returncode == 0 and "munich" in invited.stderr, invited.stderr
    line = invited.stdout.strip()
    assert line.startswith("postroad link accept prl1.") and "\n" not in line
    accepted = munich.cli(*line.split()[1:])
    assert accepted.returncode == 0 and "link 'hamburg' is running" in accepted.stdout, accepted.stderr
    link = munich.api.must("GET", "links", "hamburg")
    assert link["address"] == [f"amqps://127.0.0.1:{hamburg.amqp_port}"]
    sent = hamburg.api.must("POST", "messages", body={"to": "PAY@munich", "body": "over TLS"})
    assert sent
    assert munich.connect().receiver("PAY").accept(1) == ["over TLS"]
    # The invitation was used, so it does not end; and both brokers remember it.
    eventually(lambda: hamburg.api.must("GET", "users", "munich")["invited_until"], 0)
    hamburg.restart("kill")
    munich.restart("kill")
    eventually(lambda: munich.link_state("hamburg"), "running")
    secret = (munich.data / "secrets" / "link-hamburg.password").read_text()
    assert secret.encode() not in everything_written(hamburg)
    munich.stop()
    munich.data = munich.data.rename(munich.folder / "moved")
    link = munich.start().api.must("GET", "links", "hamburg")
    assert [link["auth"]["password_file"], link["ca"]] == [f"{munich.data}/secrets/link-hamburg.{kind}" for kind in ("password", "pem")]
    eventually(lambda: munich.link_state("hamburg"), "running")
    proves("LNK-22")


def test_a_line_is_for_one_broker_and_a_new_one_ends_the_old(sites):
    hamburg, munich = sites
    invite = lambda broker: hamburg.api.must("POST", "invitations", body={"broker": broker})["invitation"]
    other, old = invite("milan"), invite("munich")
    for wrong, why in ((other, "for broker 'milan'"), (old[:200], "incomplete"), ("hello", "invitation is invalid")):
        said = munich.cli("link", "accept", wrong)
        assert said.returncode == 1 and why in said.stderr, said.stderr
    new = invite("munich")
    said = munich.api.raw("POST", "/api/v1/invitations/accept", {"invitation": old})
    assert said.status in (200, 201)
    eventually(lambda: "login" in munich.api.must("GET", "links", "hamburg")["reason"], True)
    assert munich.cli("link", "accept", new).returncode == 0
    # A certificate for another host would not be believed, so nobody is sent there.
    refused = operator(hamburg, "link", "invite", "munich", "--address", "amqps://hamburg.example.org")
    assert refused.returncode == 1 and "not valid for name" in refused.stderr
    proves("LNK-23")


def test_an_invitation_that_a_later_one_has_ended_makes_no_running_link(sites):
    hamburg, munich = sites
    ended, line = (hamburg.api.must("POST", "invitations", body={"broker": "munich"})["invitation"] for _ in range(2))
    assert munich.cli("link", "accept", line).returncode == 0
    munich.api.must("POST", "invitations", "accept", body={"invitation": ended})
    eventually(lambda: "refused the login" in munich.api.must("GET", "links", "hamburg")["reason"])
    assert munich.cli("link", "accept", line).returncode == 0


def test_an_invitation_replaces_no_other_user_and_no_other_link(sites):
    hamburg, munich = sites
    hamburg.api.must("PUT", "users", "shop", body={"password": "p"})
    assert hamburg.api.call("POST", "invitations", body={"broker": "shop"}).code == "NAME_TAKEN"
    hamburg.api.must("PUT", "users", "munich", body={"brokers": ["munich"], "groups": ["sites"]})
    line = hamburg.api.must("POST", "invitations", body={"broker": "munich"})["invitation"]
    assert hamburg.api.must("GET", "users", "munich")["groups"] == ["sites"]
    munich.api.must("PUT", "links", "hamburg", body={"address": ["amqp://127.0.0.1:1"]})
    assert "--replace" in munich.cli("link", "accept", line).stderr
    assert munich.api.must("GET", "links", "hamburg")["address"] == ["amqp://127.0.0.1:1"]
    assert munich.cli("link", "accept", line, "--replace").returncode == 0
