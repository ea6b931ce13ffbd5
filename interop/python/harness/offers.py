"""The names that the program and its manual offer: commands, flags, settings, routes, codes, metrics and alarms."""

import functools
import re
import subprocess

from harness.broker import BINARY, ROOT


def manual(part):
    return subprocess.check_output([BINARY, "manual", part], text=True)


def sections(text):
    """Each heading of a page with the text below it."""
    parts = re.split(r"^##+ (.+)\n", text, flags=re.MULTILINE)
    return zip(parts[1::2], parts[2::2], strict=True)


def first_cells(text):
    return re.findall(r"^\| `([^`]+)`(?: \([*\w, ]+\))? \|", text, re.MULTILINE)


@functools.cache
def helps() -> dict[str, str]:
    """The text of `--help` for each command and subcommand."""
    commands = ["postroad", *(heading for heading, _ in sections(manual("commands")) if heading.startswith("postroad"))]
    texts = {}
    for command in commands:
        texts[command] = subprocess.check_output([BINARY, *command.split()[1:], "--help"], text=True)
        listed = texts[command].partition("\nCommands:\n")[2].partition("\n\n")[0]
        commands += [f"{command} {verb}" for verb in re.findall(r"^  (\S+)", listed, re.MULTILINE) if verb != "help"]
    return texts


def routes() -> list[str]:
    """The REST routes of the manual, which describes those of all definitions once."""
    page = manual("rest")
    collections = re.findall(r"`(/api/v1/[\w-]+)`", dict(sections(page)).get("Definitions", ""))
    of_one = [f"{method} {path}/{{name}}" for path in collections for method in ("GET", "PUT", "PATCH", "DELETE")]
    return [*(f"GET {path}" for path in collections), *of_one, *first_cells(page)]


def of_manual():
    """The names in the reference pages and help texts, which the program generates from its own tables."""
    for command, text in helps().items():
        yield f"command {command}"
        for flags in re.findall(r"^ {2,6}((?:-\w, )?--[\w-]+)", text, re.MULTILINE):
            yield from (f"flag {command} {flag}" for flag in flags.split(", "))
    for heading, text in sections(manual("settings")):
        if heading.startswith("`["):
            yield from (f"setting {heading.strip('`[]')} {key}" for key in first_cells(text))
    yield from (f"route {route}" for route in routes())
    yield from (f"code {' '.join(row)}" for row in re.findall(r"^\| `(\w+)` \| (\d+) \| `([^`]+)`", manual("codes"), re.MULTILINE))
    yield from (f"metric {name} {kind}" for name, kind in re.findall(r"^\| `(\w+)` \| (\w+)", manual("metrics"), re.MULTILINE))


def of_file(folder):
    """The keys of the configuration file. The program names all keys of a table when it meets an unknown one."""
    def keys(headers):
        (folder / "probe.toml").write_text(f"{headers}\nzzzzzzzz = 1\n")
        said = subprocess.run([BINARY, "check", folder / "probe.toml"], capture_output=True, text=True)
        known = re.search(r"known here: (.+)", said.stdout + said.stderr)
        return known[1].split(", ") if known else []

    for table in keys(""):
        yield from (f"setting {table} {key}" for key in keys(f"[{table}]") or keys(f"[[{table}]]"))
    for table in keys("[defaults]"):
        yield from (f"setting defaults.{table} {key}" for key in keys(f"[defaults.{table}]"))
    yield from (f"setting channel.named_object {key}" for key in keys("[[channel]]\n[[channel.named_object]]"))


def documented():
    """The names that the manual documents."""
    yield from of_manual()
    alarms = (ROOT / "docs/troubleshooting.md").read_text().partition("\n## Alarms\n")[2].partition("\n## ")[0]
    for cell in re.findall(r"^\| (`.+?) \|", alarms, re.MULTILINE):
        yield from (f"alarm {code}" for code in re.findall(r"`([A-Z_]+)`", cell))


def of_program(folder):
    """The names that the program has. It prints no list of its alarms, so those come from its sources."""
    yield from of_manual()
    yield from of_file(folder)
    for file in (ROOT / "crates/server/src").rglob("*.rs"):
        yield from (f"alarm {code}" for code in re.findall(r'\bcode: "([A-Z_]+)"', file.read_text()))
