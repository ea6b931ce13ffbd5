"""What the documentation shows works as it stands there."""

import re
import shutil
import subprocess

import pytest

from harness.broker import BINARY, ROOT
from harness.machine import page_as_script, run_alone

DOCS = ROOT / "docs"
PAGES = [*(DOCS / "tasks").glob("*.md"), DOCS / "clients" / "python.md"]
TASKS = sorted(page for page in PAGES if "```sh" in page.read_text())


def test_the_order_flow_of_a_newcomer(tmp_path):
    answer = run_alone([DOCS / "examples" / "order-flow" / "order-flow.sh"], tmp_path)
    assert answer.returncode == 0, answer.stdout


@pytest.mark.parametrize("page", TASKS, ids=lambda page: page.stem)
def test_every_command_of_a_task(page, tmp_path):
    answer = run_alone(["bash", "-c", page_as_script(page.read_text())], tmp_path)
    assert answer.returncode == 0, answer.stdout


# The page, its program's file, the suite whose library it uses, and the commands that run it.
GUIDES = [
    ("javascript", "work.cjs", "node/package*.json", "npm ci --no-audit --no-fund --prefer-offline >&2 && node work.cjs"),
    ("go", "work.go", "go/go.*", "go run work.go"),
    ("c", "work.c", None, "cc -Wall work.c -lqpid-proton && ./a.out"),
]


@pytest.mark.parametrize("page, file, library, commands", GUIDES, ids=[guide[0] for guide in GUIDES])
def test_the_program_of_a_client_guide(open_broker, tmp_path, page, file, library, commands):
    code = re.search(rf"^// {file}\n(.*?)^```", (DOCS / "clients" / f"{page}.md").read_text(), re.MULTILINE | re.DOTALL)[1]
    (tmp_path / file).write_text(code.replace("5672", str(open_broker.amqp_port)))
    for manifest in (ROOT / "interop").glob(library) if library else []:
        shutil.copy(manifest, tmp_path)
    answer = subprocess.run(commands, shell=True, cwd=tmp_path, capture_output=True, text=True, timeout=600)
    assert (answer.returncode, answer.stdout) == (0, "order 1\n"), answer.stderr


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
