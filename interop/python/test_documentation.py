"""What the documentation shows works as it stands there."""

import functools
import re
import signal
import subprocess

import pytest

from harness.broker import BINARY, ROOT
from harness.guides import GUIDES, build_program
from harness.machine import page_as_script, run_alone
from harness.waiting import eventually, freeze

DOCS = ROOT / "docs"
PAGES = sorted(page for page in DOCS.rglob("*.md") if page.parent.name != "reference")
# The commands of these two build the project, and run its tests and benchmarks.
TASKS = [page for page in PAGES if "```sh" in page.read_text() and page.name not in ("benchmarks.md", "simulator.md")]
TASKS.append(DOCS / "reference" / "rest.md")


def test_the_order_flow_of_a_newcomer(tmp_path):
    answer = run_alone([DOCS / "examples" / "order-flow" / "order-flow.sh"], tmp_path)
    assert answer.returncode == 0, answer.stdout


@pytest.mark.parametrize("page", TASKS, ids=lambda page: page.stem)
def test_every_command_of_a_page(page, tmp_path):
    answer = run_alone(["bash", "-c", page_as_script(page.read_text())], tmp_path)
    assert answer.returncode == 0, answer.stdout


def test_commands_that_need_other_machines_or_stand_in_a_sentence_exist():
    """The program knows the words and options of each one."""
    commands = set()
    for page in [ROOT / "README.md", ROOT / "SECURITY.md", *PAGES]:
        text = page.read_text()
        found = re.findall(r"`postroad ([^`\n]+)`", text)
        for block in re.findall(r"^```\w*\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
            found += re.findall(r"^(?:\$ |target/\w+/)?postroad (.+)", block, re.MULTILINE)
        for command in found:
            words = re.match(r"[a-z -]*", command + " ")[0].rpartition(" ")[0].split(" -")[0].split()
            commands.add((page.name, tuple(words[:2]), tuple(re.findall(r"(?<= )--[a-z-]+", command.split("#")[0].split("|")[0]))))
    assert len(commands) > 100
    unknown = [(page, words, options) for page, words, options in sorted(commands) if not is_known(words, options)]
    assert unknown == []


@functools.cache
def help_of(words):
    answer = subprocess.run([BINARY, *words, "--help"], capture_output=True, text=True)
    return answer.stdout if answer.returncode == 0 else None


def is_known(words, options):
    return help_of(words) is not None and set(options) <= set(re.findall(r"--[a-z-]+", help_of(words)))


def test_the_java_of_the_guide_is_that_of_its_test():
    def unindented(code):
        return re.sub(r"^ +", "", code, flags=re.MULTILINE)

    test = (ROOT / "interop/java/jakarta/src/test/java/postroad/interop/GuidesTest.java").read_text()
    blocks = re.findall(r"^```java\n(.*?)^```", (DOCS / "clients/jms.md").read_text(), re.MULTILINE | re.DOTALL)
    assert blocks and [block for block in blocks if unindented(block) not in unindented(test)] == []


@pytest.mark.parametrize("page, file, library, build, command", GUIDES, ids=[guide[0] for guide in GUIDES])
def test_the_program_of_a_client_guide(open_broker, tmp_path, page, file, library, build, command):
    """It uses a queue and a topic, and after a crash of the broker gets a publication from the time when it was offline."""
    build_program(page, file, library, build, tmp_path, [open_broker.amqp_port] * 3)

    def printed():
        return set((tmp_path / "printed").read_text().splitlines())

    with (tmp_path / "printed").open("w") as output, subprocess.Popen(command, cwd=tmp_path, stdout=output) as program:
        try:
            eventually(printed, {"order 1", "hello"})
            freeze(program)
            open_broker.restart()
            published = open_broker.cli("publish", "news/us", "missed")
            assert published.returncode == 0, published.stderr
            program.send_signal(signal.SIGCONT)
            eventually(printed, {"order 1", "hello", "missed"})
        finally:
            program.kill()


def test_the_reference_names_every_annotation():
    sources = [file for file in (ROOT / "crates").glob("*/src/**/*.rs") if "tests" not in str(file.relative_to(ROOT))]
    code = "".join(file.read_text().split("#[cfg(test)]")[0] for file in sources)
    name = r"(x-opt-postroad-[a-z-]+)"
    assert set(re.findall(f'"{name}"', code)) == set(re.findall(f"`{name}`", (DOCS / "annotations.md").read_text()))


def test_board_and_alert_rules_use_metrics_that_exist():
    known = re.findall(r"postroad_\w+", subprocess.check_output([BINARY, "manual", "metrics"], text=True))
    for file in ["alerts.yml", "grafana.json"]:
        used = re.findall(r"(postroad_\w+?)(?:_bucket|_sum)?\b", (ROOT / "packaging" / "monitoring" / file).read_text())
        assert used and set(used) <= set(known)
