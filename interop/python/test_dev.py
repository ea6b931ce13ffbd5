"""`postroad dev`: free ports, a temporary directory, and addresses for a test fixture."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import urllib.parse

import pytest

from harness import Client
from harness.broker import BINARY
from harness.rest import Rest


@contextlib.contextmanager
def dev(directory, *arguments, **variables):
    """The process and what it has announced."""
    environment = {**os.environ, "TMPDIR": str(directory), **variables}
    with subprocess.Popen([BINARY, "dev", "--json", *arguments], cwd=directory, env=environment, stdout=subprocess.PIPE) as process:
        try:
            yield process, json.loads(process.stdout.readline())
        finally:
            process.terminate()


def port(url):
    return urllib.parse.urlsplit(url).port


def status(announced):
    return Rest(port(announced["http"]), "127.0.0.1").must("GET", "status")


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_two_temporary_brokers_are_ready_when_announced_and_leave_nothing(stop, tmp_path):
    with dev(tmp_path, "--temp", "--free-ports") as (process, first), dev(tmp_path, "--temp", "--free-ports") as (_, second):
        assert set(first) == {"name", "compatibility", "data_dir", "amqp", "mqtt", "openwire", "http"}
        with Client(port(first["amqp"])) as client:
            client.sender("jobs").send("one", durable=True)
        assert (status(first)["messages_in_total"], status(second)["messages_in_total"]) == (1, 0)
        assert status(first)["name"] == first["name"]
        assert sorted(tmp_path.iterdir()) == sorted(pathlib.Path(it["data_dir"]) for it in (first, second))
        process.send_signal(stop)
        assert (process.wait(60), process.stdout.read()) == (0, b"")
    assert list(tmp_path.iterdir()) == []


def test_the_data_stays_without_temp_and_the_variables_of_serve_do_not_apply(tmp_path):
    with dev(tmp_path, "--free-ports", POSTROAD_CONFIG="missing.toml") as (_, announced):
        assert announced["data_dir"] == "data"
        with Client(port(announced["amqp"])) as client:
            client.sender("jobs").send("kept", durable=True)
    with dev(tmp_path, "--listen", "amqp://127.0.0.1:0") as (_, announced), Client(port(announced["amqp"])) as client:
        assert client.receiver("jobs").accept(1) == ["kept"]
        assert "http" not in announced


def test_a_preset_and_a_name(tmp_path):
    with dev(tmp_path, "--temp", "--free-ports", "--preset", "activemq", "--name", "b") as (_, announced):
        assert "stomp" in announced
        assert status(announced)["name"] == "b"


@pytest.mark.parametrize(("arguments", "code"), [
    ("--temp --data-dir data", 2),
    ("--free-ports --listen amqp://127.0.0.1:0", 2),
    ("--temp --listen amqp://0.0.0.0:0", 1),
    ("--temp --free-ports --name a@b", 1),
])
def test_a_refused_start_announces_nothing_and_leaves_nothing(arguments, code, tmp_path):
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    done = subprocess.run([BINARY, "dev", *arguments.split()], cwd=tmp_path, env=environment, capture_output=True, timeout=60)
    assert (done.returncode, done.stdout, list(tmp_path.iterdir())) == (code, b"", [])
