"""The key, flag and variable `compatibility` of earlier releases are accepted, and have no effect."""

import subprocess

import pytest

from harness import Refused, sites, symbol
from harness.kept import RELEASES
from harness.standby import must


def start(make_broker, monkeypatch, source, value):
    if source == "variable":
        # The launcher passes it on as POSTROAD_COMPATIBILITY.
        monkeypatch.setenv("POSTROAD_TEST_COMPATIBILITY", value)
    key = f'compatibility = "{value}"' if source == "key" else ""
    broker = make_broker('[[queue]]\nname = "jobs"\n', broker=key, start=False)
    broker.arguments = ["--compatibility", value] if source == "flag" else []
    return broker.start()


def warnings(broker):
    return [line for line in broker.tail(1_000).splitlines() if "WARN" in line and "compatibility" in line.lower()]


def assert_has_the_one_behaviour(broker):
    """Release 0.7 reads the two values. Below 0.5, it accepted this selector."""
    client = broker.connect()
    assert broker.api.must("GET", "status")["compatibility"] == "0.7"
    assert client.connection.remote_properties[symbol("postroad:compatibility")] == "0.7"
    with pytest.raises(Refused) as refused:
        client.receiver("jobs", selector="JMSXDeliveryCount < 3")
    assert refused.value.reason == "FILTER_SYNTAX"


@pytest.mark.parametrize("source", ["key", "flag", "variable"])
@pytest.mark.parametrize("value", ["0.7", "0.8", "latest"])
def test_a_current_value_is_accepted_silently(make_broker, monkeypatch, source, value):
    broker = start(make_broker, monkeypatch, source, value)
    assert_has_the_one_behaviour(broker)
    assert warnings(broker) == []


@pytest.mark.parametrize(("source", "value"), [("key", "0.2"), ("key", "0.6"), ("flag", "0.3"), ("variable", "0.4")])
def test_an_older_value_causes_one_warning_that_names_the_changelog(make_broker, monkeypatch, source, value):
    broker = start(make_broker, monkeypatch, source, value)
    assert_has_the_one_behaviour(broker)
    (warning,) = warnings(broker)
    assert "CHANGELOG.md" in warning
    assert "compatibility" not in must(broker, "config", "export")
    must(broker, "check", str(broker.config))


def test_a_file_without_the_key_has_the_one_behaviour(make_broker):
    broker = make_broker('[[queue]]\nname = "jobs"\n')
    assert_has_the_one_behaviour(broker)
    assert warnings(broker) == []


def test_adding_changing_or_removing_the_key_needs_no_restart(make_broker):
    broker = make_broker()
    for key in ['compatibility = "0.3"', 'compatibility = "0.7"', ""]:
        broker.configure(broker=key)
        must(broker, "config", "diff", "--exit-code")
        assert broker.api.must("POST", "config", "reload")["needs_restart"] == []


@pytest.mark.parametrize("value", ["0.7.0", "newest"])
def test_a_value_that_is_no_release_is_refused(make_broker, value):
    broker = make_broker(broker=f'compatibility = "{value}"', start=False)
    serve = [broker.program, "serve", "--config", broker.config, "--data-dir", broker.data]
    assert subprocess.run(serve, capture_output=True, timeout=60).returncode != 0
    broker.configure()
    assert subprocess.run([*serve, "--compatibility", value], capture_output=True, timeout=60).returncode == 2
    assert not broker.data.exists()


def test_new_files_lack_the_key(make_broker):
    broker = make_broker(start=False)
    (broker.folder / "a.mqsc").write_text("DEFINE QLOCAL(JOBS)\n")
    (broker.folder / "activemq.xml").write_text('<beans><broker xmlns="http://activemq.apache.org/schema/core" brokerName="a"/></beans>')
    for command in ["init new.toml >/dev/null; cat new.toml", "import mqsc a.mqsc", "import activemq activemq.xml"]:
        written = broker.shell(f"postroad {command}").stdout
        assert "[broker]" in written and "compatibility" not in written, command


@pytest.mark.parametrize("archive", ["9d49bd3/killed", "115e5c04/b-stopped", "6809fde4/b-stopped"])
def test_the_oldest_data_has_the_one_behaviour(make_broker, archive):
    broker = sites.small(make_broker('[[queue]]\nname = "jobs"\n', name="B", start=False))
    sites.unpack(RELEASES / f"{archive}.tar.gz", broker.folder)
    assert_has_the_one_behaviour(broker.start())
    assert broker.api.must("GET", "status")["record_level"] == 5
