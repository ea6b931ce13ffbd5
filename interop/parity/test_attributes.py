"""The generator sets every attribute that the importer calls "taken over" or "not needed", unless not_generated.toml says why not.

ActiveMQ's own schema supplies the attributes of each generated element.
"""

import collections
import json
import pathlib
import re
import subprocess
import tomllib
import zipfile
from xml.etree import ElementTree

from features import ALL
from generator import generate
from harness.broker import BINARY
from scenario import Scenario
from sites import class_path

XS = "{http://www.w3.org/2001/XMLSchema}"
# Elements that the importer reads and the generator does not write.
OTHERS = [["systemUsage/systemUsage", f"<{tag}><{tag} limit='1 gb'/></{tag}>"] for tag in ("memoryUsage", "storeUsage", "tempUsage")]


def schema():
    (jar,) = [path for path in class_path().split(":") if "activemq-spring" in path]
    with zipfile.ZipFile(jar) as archive:
        elements = ElementTree.fromstring(archive.read("activemq.xsd")).findall(f"{XS}element")
    return {element.get("name"): {it.get("name") for it in element.iter(f"{XS}attribute")} for element in elements}


def elements_of(scenario):
    root = ElementTree.fromstring(re.sub(r' xmlns=".*?"', "", scenario.xml("A", "data", 61616, {"B": 61617})))
    return [(root, element) for element in root.iter()]


def accepted(root, element, names):
    """Those of the attributes that the importer takes over or does not need, with any of a few values."""
    original = dict(element.attrib)
    found = set()
    for value in ("true", "false", "1"):
        element.attrib = dict.fromkeys(names, value) | original
        command = [BINARY, "import", "activemq", "-", "--check", "--json"]
        report = subprocess.run(command, input=ElementTree.tostring(root), stdout=subprocess.PIPE, check=True).stdout
        for entry in json.loads(report):
            if entry["fate"] in ("taken", "needless") and re.match(rf"{element.tag}\b", entry["subject"]):
                found.update(re.findall(r'(\w+)="', entry["parts"]))
    element.attrib = original
    return found


def test_the_generator_has_the_attributes_that_the_importer_accepts():
    generated = collections.defaultdict(set)
    samples = {element.tag: (root, element) for root, element in elements_of(Scenario(settings=OTHERS))}
    for seed in range(1000):
        for root, element in elements_of(generate(seed, ALL)):
            generated[element.tag].update(element.attrib)
            # The importer reads more of a queue's policy than of a topic's.
            if element.tag not in samples or element in root.findall(".//policyEntry[@queue]//*"):
                samples[element.tag] = (root, element)
    missing = set()
    for tag, names in schema().items():
        if tag in samples:
            missing.update(f"{tag}.{name}" for name in accepted(*samples[tag], names) - generated[tag])
    reasons = tomllib.loads(pathlib.Path(__file__).with_name("not_generated.toml").read_text())
    assert missing == {f"{tag}.{name}" for tags in reasons.values() for tag, names in tags.items() for name in names}
