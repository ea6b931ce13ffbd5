"""Files for deployment (includes, variables, password hashes), presets, and a broker that has only environment variables."""

import os
import subprocess
import tomllib

import pytest

from harness import proves
from harness.broker import BINARY

SAME = "the broker matches its configuration file"
STOCK = """<beans><broker xmlns="http://activemq.apache.org/schema/core" brokerName="localhost">
<destinationPolicy><policyMap><policyEntries><policyEntry topic=">"><pendingMessageLimitStrategy>
<constantPendingMessageLimitStrategy limit="1000"/></pendingMessageLimitStrategy>
</policyEntry></policyEntries></policyMap></destinationPolicy>
<transportConnectors><transportConnector uri="tcp://127.0.0.1:61616"/><transportConnector uri="amqp://127.0.0.1:5672"/>
<transportConnector uri="stomp://127.0.0.1:61613"/><transportConnector uri="mqtt://127.0.0.1:1883"/>
<transportConnector uri="ws://127.0.0.1:61614"/></transportConnectors></broker></beans>"""


def run(*words, text=""):
    return subprocess.run([BINARY, *words], input=text, capture_output=True, text=True, timeout=60, check=False)


def with_top(broker, top, config=""):
    """Writes the broker's file with keys before its first table."""
    broker.configure(config)
    broker.config.write_text(f"{top}\n{broker.config.read_text()}")
    return broker


def launch_without_file(broker, *words, **variables):
    ports = {"amqp": broker.amqp_port, "http": broker.http_port, "stomp": broker.stomp_port}
    listen = ",".join(f"{scheme}://127.0.0.1:{port}" for scheme, port in ports.items())
    with open(broker.log, "ab") as log:
        broker.process = subprocess.Popen([BINARY, "serve", "--data-dir", broker.data, *words], stdout=log, stderr=log,
                                          cwd=broker.folder, env={**os.environ, "POSTROAD_LISTEN": listen, **variables})
    return broker


def test_included_files_are_loaded_compared_and_reloaded(make_broker):
    broker = with_top(make_broker(start=False), 'include = ["teams/*.toml"]')
    (broker.folder / "teams").mkdir()
    team = broker.folder / "teams" / "pay.toml"
    team.write_text('[[queue]]\nname = "pay"\ncapacity = 5\n')
    assert broker.start().show("queues", "pay")["capacity"] == 5
    team.write_text('[[queue]]\nname = "pay"\ncapacity = 6\n')
    assert broker.cli("config", "diff", "--exit-code").returncode == 1
    assert broker.cli("config", "reload").returncode == 0
    for top, rest, line in [('include = "../broker.toml"', "", 1), ("", '[[policy]]\nqueue = "a.>.b"', 6)]:
        team.write_text(f'{top}\n[[queue]]\nname = "pay"\ncapacity = 7\n{rest}')
        refused = broker.cli("config", "reload")
        assert refused.returncode == 1 and f"pay.toml:{line}:" in refused.stderr, refused
        assert broker.show("queues", "pay")["capacity"] == 6
    proves("CFG-5")


def test_variables_are_values_and_survive_an_export(make_broker, monkeypatch):
    monkeypatch.setenv("SITE", "hamburg")
    monkeypatch.setenv("LIMIT", "7")
    monkeypatch.setenv("FILTER", "\"a\" = '${SITE}'")
    config = ('[limits]\nmax_links = "${LIMIT}"\n[[queue]]\nname = "in.${SITE}"\ncapacity = "${LIMIT}"\nttl = "${TTL:-1h}"\n'
              '[[channel]]\nname = "c"\n[[join]]\nname = "j"\nsource = "c"\ndestination = "in.${SITE}"\nfilter = "${FILTER}"')
    broker = with_top(make_broker(start=False), "expand_env = true", config).start()
    queue = broker.show("queues", "in.hamburg")
    assert (queue["capacity"], queue["ttl"], broker.show("joins", "j")["filter"]) == (7, "1h", os.environ["FILTER"])
    broker.config.write_text(broker.cli("config", "export").stdout)
    assert broker.cli("config", "diff").stdout.strip() == SAME
    refused = with_top(broker, "expand_env = true", '[[queue]]\nname = "${NOT_SET_ANYWHERE}"').cli("config", "reload")
    assert refused.returncode == 1 and "NOT_SET_ANYWHERE" in refused.stderr and "broker.toml:" in refused.stderr
    assert broker.show("joins", "j")["source"] == "c"
    proves("CFG-6")


def test_a_user_with_a_hash_logs_in_with_the_password_only(make_broker):
    first, second = (run("user", "hash", text=f"{word}\n").stdout.strip() for word in ("first", "second"))
    assert run("user", "hash").returncode == 2
    user = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword_hash = "{}"'.format
    broker = make_broker(user(first))

    def status(password):
        broker.api.login = ("root", password)
        return broker.api.call("GET", "queues").status

    assert [status(first), status("second"), status("first")] == [401, 401, 200]
    assert not broker.api.must("GET", "config", "diff").get("settings")
    assert "pbkdf2" not in broker.api.must("GET", "config", "export")["text"]
    broker.configure(user(second))
    assert [it["setting"] for it in broker.api.must("POST", "config", "reload")["settings"]] == ["user.root.password"]
    assert [status("first"), status("second")] == [401, 200]
    proves("CFG-7")


def test_the_preset_has_the_settings_of_the_imported_stock_file(tmp_path):
    (tmp_path / "activemq.xml").write_text(STOCK)
    imported = tomllib.loads(run("import", "activemq", tmp_path / "activemq.xml").stdout)
    preset = tomllib.loads(run("init", "-", "--preset", "activemq", "--no-samples").stdout)
    # The preset sets no time limit, because brokers that run with it would lose their order in outages after an upgrade.
    assert imported["defaults"]["queue"].pop("order_timeout") == "10s"
    by_address = [{it["address"]: it for it in file.pop("listener")} for file in (imported, preset)]
    assert by_address[0] == by_address[1] and imported["defaults"] == preset["defaults"]
    for title, table in imported.items():
        assert (table == preset[title]) if isinstance(table, list) else (table.items() <= preset[title].items()), title
    proves("CFG-8")


def test_variables_set_a_preset_a_user_and_the_listeners(make_broker, monkeypatch):
    variables = {"POSTROAD_PRESET": "activemq", "POSTROAD_ADMIN_USER": "test", "POSTROAD_ADMIN_PASSWORD": "secret"}
    broker = launch_without_file(make_broker(start=False), **variables).await_ready()
    assert broker.cli("send", "orders", "x").returncode != 0
    monkeypatch.setenv("POSTROAD_USER", "test")
    monkeypatch.setenv("POSTROAD_PASSWORD", "secret")
    broker.api.login = ("test", "secret")
    assert broker.cli("send", "orders", "x").returncode == 0
    queue = broker.show("queues", "orders")
    assert (queue["max_delivery_attempts"], queue["max_priority"], queue["expiry_queue"]) == (-1, 0, "ActiveMQ.DLQ")
    assert broker.cli("config", "diff").stdout.strip() == SAME
    exported = broker.cli("config", "export").stdout
    broker.stop()
    # A forgotten variable does not open the data.
    for forgotten in ("POSTROAD_ADMIN_USER", "POSTROAD_ADMIN_PASSWORD"):
        launch_without_file(broker, **{name: value for name, value in variables.items() if name != forgotten})
        assert broker.process.wait(timeout=60) == 1
    # The export has the name, the data directory and the listeners.
    broker.config.write_text(exported)
    monkeypatch.setenv("POSTROAD_ADMIN_PASSWORD", "secret")
    assert broker.start().cli("receive", "orders", "--count", "1").stdout.strip() == "x"
    proves("CFG-9")


def test_a_password_without_an_administrator_starts_no_open_broker(make_broker):
    broker = launch_without_file(make_broker(start=False), POSTROAD_ADMIN_PASSWORD="secret")
    assert broker.process.wait(timeout=60) == 1 and "POSTROAD_ADMIN_USER" in broker.tail()


def test_a_preset_removes_nothing_that_a_file_defined(make_broker):
    broker = make_broker('[[queue]]\nname = "q"\n[[alias]]\nname = "a"\ntarget = "q"\n[[policy]]\nqueue = ">"\ncapacity = 9')
    broker.stop()
    launch_without_file(broker, "--preset", "standard", "--name", "A").await_ready()
    assert (broker.show("aliases", "a")["target"], broker.show("queues", "q")["capacity"]) == ("q", 9)


@pytest.mark.parametrize("flag", [["--preset", "activemq"], ["--admin-user", "a"], ["--bind", "127.0.0.1"]])
def test_a_flag_that_a_file_would_silence_is_refused(flag, tmp_path):
    assert run("serve", "--config", tmp_path / "absent.toml", *flag).returncode == 2


def test_the_readme_works_after_init(make_broker, monkeypatch):
    broker = make_broker(start=False)
    assert run("init", broker.config, "--force").returncode == 0
    broker.arguments = ["--listen", f"amqp://127.0.0.1:{broker.amqp_port}", "--listen", f"http://127.0.0.1:{broker.http_port}"]
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", (broker.folder / "secrets" / "admin").read_text().strip())
    assert broker.start().cli("send", "orders", "x").returncode == 0
    assert broker.cli("receive", "orders", "--count", "1", "--timeout", "30s").stdout.strip() == "x"
