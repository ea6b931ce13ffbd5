"""The programs that the client pages print."""

import pathlib
import re
import shutil
import subprocess
import sys

from harness.launcher import ROOT

# The page, its program's file, the suite whose library it uses, the command that builds it, and the one that runs it.
GUIDES = [
    ("python", "work.py", None, "true", [sys.executable, "work.py"]),
    ("javascript", "work.cjs", "node/package*.json", "npm ci --no-audit --no-fund --prefer-offline", ["node", "work.cjs"]),
    ("go", "work.go", "go/go.*", "go build -o work work.go", ["./work"]),
    ("c", "work.c", None, "cc -Wall -Werror work.c -lqpid-proton -o work", ["./work"]),
]


def build_program(page: str, file: str, library: str | None, build: str, directory: pathlib.Path, ports: list[int]) -> None:
    """Builds a page's program in a directory, with these ports in place of its three."""
    text = (ROOT / "docs" / "clients" / f"{page}.md").read_text()
    (code,) = re.findall(rf"^(?://|#) {file}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    unused = list(ports)
    (directory / file).write_text(re.sub(r"\b(567[2-4]|188[3-5]|6161[3-5])\b", lambda _: str(unused.pop(0)), code))
    assert not unused, f"{file} names fewer than {len(ports)} ports"
    for manifest in (ROOT / "interop").glob(library) if library else []:
        shutil.copy(manifest, directory)
    built = subprocess.run(build, shell=True, cwd=directory, capture_output=True, text=True, timeout=600)
    assert built.returncode == 0, built.stderr
