#!/usr/bin/env python3
"""Writes the CycloneDX bill of materials of one artefact of a release into a folder.

    packaging/sbom.py broker FOLDER      the program, for this machine's architecture
    packaging/sbom.py mqi FOLDER         the MQI library, likewise
    packaging/sbom.py jms FOLDER DIR     the JMS archive, from the jars that `cargo xtask jms DIR` has written

The crates are those of `cargo tree`. Tools that read `cargo metadata` also list optional crates that no build uses.
"""

import hashlib
import json
import platform
import re
import subprocess
import sys
import tomllib
import zipfile
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
VERSION: str = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
# The npm packages in the console's bundle, with their licences.
CONSOLE = {"preact": "MIT", "htm": "Apache-2.0"}


@dataclass
class Component:
    """A library within an artefact."""

    name: str
    version: str
    purl: str
    licence: str | None = None
    sha256: str | None = None
    uses: set[str] = field(default_factory=set)

    def to_json(self) -> dict[str, object]:
        members: dict[str, object] = {"type": "library", "bom-ref": self.purl, "name": self.name, "version": self.version}
        members["purl"] = self.purl
        if self.licence:
            members["licenses"] = [{"expression": self.licence}]
        if self.sha256:
            members["hashes"] = [{"alg": "SHA-256", "content": self.sha256}]
        return members


def crates(package: str) -> list[Component]:
    """The crates that are linked into a package. Macros and build scripts run only in the compiler."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(it["name"], it["version"]): it.get("checksum") for it in locked}
    command = ["cargo", "tree", "--locked", "-p", package, "-e", "normal,no-proc-macro", "--prefix", "depth", "--format", "|{p}|{l}|"]
    found: dict[str, Component] = {}
    path: list[Component] = []
    for line in subprocess.check_output(command, cwd=ROOT, text=True).splitlines():
        depth, title, licence, _ = line.split("|")
        name, version = title.split()[0], title.split()[1].removeprefix("v")
        checksum = checksums[name, version]
        # Only crates of the registry have a checksum. The others must not be taken for crates of the same name there.
        purl = f"pkg:{'cargo' if checksum else 'generic'}/{name}@{version.replace('+', '%2B')}"
        path[int(depth) :] = [found.setdefault(purl, Component(name, version, purl, licence.replace("/", " OR "), checksum))]
        if len(path) > 1:
            path[-2].uses.add(purl)
    return list(found.values())


def console() -> list[Component]:
    """The console's JavaScript libraries, in the versions that its notices name."""
    notices = (ROOT / "crates/console/page/THIRD-PARTY.md").read_text()
    found = []
    for name, licence in CONSOLE.items():
        version = re.search(rf"\b{name} (\d+\.\d+\.\d+)", notices)
        if not version:
            sys.exit(f"THIRD-PARTY.md names no version of {name}")
        found.append(Component(name, version[1], f"pkg:npm/{name}@{version[1]}", licence))
    return found


def jar(file: Path) -> Component:
    """A jar, by the coordinates that Maven has written into it. A shaded jar also has those of the libraries within it."""
    with zipfile.ZipFile(file) as archive:
        texts = [archive.read(name).decode() for name in archive.namelist() if name.endswith("/pom.properties")]
    for text in texts:
        pom = dict(re.findall(r"^(\w+)=(\S+)", text, re.MULTILINE))
        if own := re.fullmatch(re.escape(f"{pom['artifactId']}-{pom['version']}") + r"(?:-(.+))?", file.stem):
            purl = f"pkg:maven/{pom['groupId']}/{pom['artifactId']}@{pom['version']}" + (f"?classifier={own[1]}" if own[1] else "")
            return Component(pom["artifactId"], pom["version"], purl, sha256=hashlib.sha256(file.read_bytes()).hexdigest())
    sys.exit(f"{file} does not contain its Maven coordinates")


def write(file: Path, name: str, kind: str, components: list[Component]) -> None:
    if not components:
        sys.exit(f"found no components of {name}")
    unique = dict(sorted({it.purl: it for it in components}.items()))
    indirect = {purl for it in components for purl in it.uses}
    graph = {name: unique.keys() - indirect} | {purl: it.uses for purl, it in unique.items() if it.uses}
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {"type": kind, "bom-ref": name, "name": name, "version": VERSION}},
        "components": [it.to_json() for it in unique.values()],
        "dependencies": [{"ref": ref, "dependsOn": sorted(uses)} for ref, uses in graph.items()],
    }
    file.write_text(json.dumps(bill, indent=2) + "\n")


def main(arguments: list[str]) -> None:
    system = f"linux-{ARCHITECTURES.get(platform.machine(), platform.machine())}"
    match arguments:
        case ["broker", folder]:
            write(Path(folder, f"postroad-{VERSION}-{system}.cdx.json"), "postroad", "application", crates("postroad") + console())
        case ["mqi", folder]:
            write(Path(folder, f"postroad-mqi-{VERSION}-{system}.cdx.json"), "postroad-mqi", "library", crates("postroad-mqi-c"))
        case ["jms", folder, layout]:
            jars = [jar(file) for variant in ("jakarta", "javax") for file in Path(layout, variant).glob("*.jar")]
            write(Path(folder, f"postroad-jms-{VERSION}.cdx.json"), "postroad-jms", "library", jars)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
