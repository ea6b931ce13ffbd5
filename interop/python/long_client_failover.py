"""The program of each client page, as printed, works again within 15 s of a frozen leader. Java and MQI have their own tests."""

import pathlib
import subprocess
import sys

import pytest

from harness import eventually, freeze
from harness.guides import GUIDES, build_program
from harness.launcher import BINARY
from harness.tls_cluster import start_tls_cluster

PROMISED_S = 15
PROGRAMS = [
    *GUIDES,
    ("mqtt", "device.py", None, "true", [sys.executable, "device.py"]),
    ("stomp", "listen.py", None, "true", [sys.executable, "listen.py"]),
]


@pytest.fixture
def members(make_broker):
    return start_tls_cluster(lambda: make_broker(auto_create=True, start=False))


def assert_fails_over(command, members, directory):
    printed = directory / "printed"

    def receives(text):
        # This fails during the election.
        members[2].api.call("POST", "messages", body={"to": "topic://news/us", "body": text})
        return text in printed.read_text()

    with printed.open("w") as output, subprocess.Popen(command, cwd=directory, stdout=output) as program:
        try:
            eventually(lambda: receives("before"))
            freeze(members[0].process)
            eventually(lambda: receives("after"), within=PROMISED_S)
        finally:
            program.kill()


@pytest.mark.parametrize("page, file, library, build, command", PROGRAMS, ids=[program[0] for program in PROGRAMS])
def test_the_program_of_a_page(members, tmp_path, page, file, library, build, command):
    ports = [{"mqtt": member.mqtt_port, "stomp": member.stomp_port}.get(page, member.amqp_port) for member in members]
    build_program(page, file, library, build, tmp_path, ports)
    assert_fails_over(command, members, tmp_path)


def test_the_rust_example(members, tmp_path):
    example = pathlib.Path(BINARY).parent / "examples" / "client"
    assert_fails_over([example, *(member.url for member in members)], members, tmp_path)
