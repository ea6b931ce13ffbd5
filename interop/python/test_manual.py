"""The manual agrees with the program: its reference is current, its links lead somewhere, and its names exist."""

import functools
import re
import subprocess

import pytest

from harness import offers
from harness.broker import BINARY, ROOT

DOCS = ROOT / "docs"
REFERENCE = DOCS / "reference"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])
# The pages for users. The others name the code's own things.
GENERATED = [page for page in REFERENCE.iterdir() if page.name != "headers.md"]
INTERNAL = [page for page in PAGES if page.parent.name in ("internals", "adr")]
MANUAL = [page for page in PAGES if page not in GENERATED + INTERNAL and page.name not in ("ARCHITECTURE.md", "CONTRIBUTING.md")]
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)

# Names that are no flag, code or setting of today's program.
OTHER_NAMES = re.compile(
    r"""AMQ_\w+ | DELAYED_DELIVERY | retain_publication | took_ms  # in messages, frames and the log
    | --cacert | --only | clean_session | connection_details | mosquitto_pub | ssl_domain | try_private  # of other programs
    | --engine-thread  # hidden, for measurements
    | --program | --rounds | --tcp | max_payload  # of the benchmark and its peers
    | --release | --no-default-features | POSTROAD_BRANCHES | test_\w+  # of tests, also other projects'
    | MQGMO_ALL_MSGS_AVAILABLE | MQMT_REPORT | MQSO_SET_CORREL_ID  # constants of MQI that the library does not name
    | pn_\w+ | PN_\w+  # of Proton for C
    | REFUSED_BY_ALL | STORE_(EXISTS|FULL|IN_USE) | UNKNOWN_(BROKER|QUEUE)  # of release 9d49bd3
    """,
    re.VERBOSE,
)
# Words beside the name of a table in a sentence that are not meant as its keys.
PROSE = re.compile(
    r"""\S+\ (and|or|of|in|on|for|with|is|has|have|can|denies|grants|matches|sets|created|rule|settings|table)
    | auto_create\ name | (broker|policy)\ to | log\ address
    """,
    re.VERBOSE,
)


def prose(page):
    return FENCE.sub("", page.read_text())


def named(pattern):
    """What the pattern finds in the manual's code spans, with the page."""
    spans = {(str(page.relative_to(ROOT)), span) for page in MANUAL for span in re.findall(r"`([^`]+)`", prose(page))}
    found = sorted({(page, name) for page, span in spans for name in re.findall(pattern, span)})
    assert found
    return [(page, name) for page, name in found if not OTHER_NAMES.fullmatch(name)]


@functools.cache
def sources(folder):
    files = [file for file in (ROOT / "crates").glob(f"{folder}/**/*.rs") if "tests" not in str(file.relative_to(ROOT))]
    return "".join(file.read_text().split("#[cfg(test)]\nmod tests {")[0] for file in files)


def check(folder, text):
    (folder / "checked.toml").write_text(text)
    said = subprocess.run([BINARY, "check", folder / "checked.toml"], capture_output=True, text=True)
    return said.stdout + said.stderr


@pytest.fixture(scope="module")
def settings(tmp_path_factory):
    """Each table of the configuration file with each of its keys, except those that the program knows only to refuse them."""
    folder = tmp_path_factory.mktemp("keys")
    pairs = {tuple(line.split()[1:]) for line in offers.of_file(folder)}
    for table in {table for table, _ in pairs}:
        keys = "".join(f"{key} = 1\n" for of, key in pairs if of == table)
        above = "[[channel]]\n" if table.startswith("channel.") else ""
        said = check(folder, f"{above}[{table}]\n{keys}") + check(folder, f"{above}[[{table}]]\n{keys}")
        pairs -= {(table, key) for key in re.findall(r"'(\w+)' in .* is not supported", said)}
    return pairs


def test_the_reference_is_up_to_date(tmp_path):
    subprocess.run([BINARY, "manual", "--markdown", tmp_path], check=True, env={"POSTROAD_URL": "http://ann:secret@localhost"})
    made, kept = ({page.name: page.read_text() for page in pages} for pages in (tmp_path.iterdir(), GENERATED))
    stale = [name for name in sorted({*made, *kept}) if made.get(name) != kept.get(name)]
    assert stale == [], "run: cargo postroad manual --markdown docs/reference"


def anchors(page):
    headings = re.findall(r"^#+ (.+)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page):
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page))) if "://" not in link]


def test_no_link_is_dead():
    """A page of docs/ is also a page of the site, which has no internals and nothing from outside that directory."""
    def is_alive(page, link):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        is_in_reach = DOCS not in page.parents or DOCS in target.parent.resolve().joinpath(target.name).parents
        is_in_reach &= DOCS not in page.parents or page in INTERNAL or target.resolve() not in INTERNAL
        return target.exists() and is_in_reach and (not anchor or anchor in anchors(target))

    assert [(str(page.relative_to(ROOT)), link) for page in PAGES for link in links(page) if not is_alive(page, link)] == []


def test_the_contents_list_every_page():
    assert {DOCS / link for link in links(DOCS / "SUMMARY.md")} == set(DOCS.rglob("*.md")) - {DOCS / "SUMMARY.md", *INTERNAL}


def test_the_architecture_leads_to_every_internal_page():
    indexes = [ROOT / "ARCHITECTURE.md", DOCS / "adr/README.md"]
    assert set(INTERNAL) <= {index.parent / link for index in indexes for link in links(index)}


def test_numbered_rules_are_only_in_the_specification():
    assert {page.parent.name for page in PAGES if re.search(r"\*\*[A-Z]+-\w+\*\*", page.read_text())} == {"behaviour"}


def test_flags_exist():
    known = set(re.findall(r"--[a-z-]+", "".join(offers.helps().values())))
    assert [(page, flag) for page, flag in named(r"^--[a-z-]+") if flag not in known] == []


def test_codes_exist():
    known = set(re.findall(r"\w+", offers.manual("codes") + offers.manual("commands")))
    known |= set(re.findall(r'"([A-Z_]+)"', sources("server/src") + sources("postroad/src")))
    known |= set(re.findall(r"\b(?:MQ|POSTROAD_MQI)[A-Z_]+", sources("mqi*/src")))
    for file in (ROOT / "clients/jms/src/main").rglob("*.java"):
        known |= set(re.findall(r"\b[A-Z]+(?:_[A-Z]+)+\b", file.read_text()))
    assert [(page, code) for page, code in named(r"^[A-Z]+(?:_[A-Z]+)+$") if code not in known] == []


def test_settings_exist(settings):
    in_tables = named(r"^\[+[a-z_.]+\]+ \w+")
    assert [(page, name) for page, name in in_tables if tuple(re.findall(r"[\w.]+", name)) not in settings] == []
    # A name without its table may also be a member of a JSON answer, or a metric.
    known = {word for pair in settings for word in pair}
    known |= set(re.findall(r"\w+", offers.manual("metrics") + " ".join(offers.first_cells(offers.manual("settings")))))
    # Members of an exported message.
    known |= set(re.findall(r'"(\w+)"', (ROOT / "crates/postroad/src/commands/clients/json_line.rs").read_text()))
    known |= {f"{name}_sum" for name in known}
    known |= set(re.findall(r"pub (\w+):", sources("api/src")))
    known |= set(re.findall(r'"(postroad_\w+)"', sources("*/src")))
    # Names of budgets.
    known |= set(re.findall(r'"(\w+)"', (ROOT / "crates/engine/src/manage/budgets.rs").read_text()))
    assert [(page, name) for page, name in named(r"^([a-z]+(?:_[a-z]+)+)(?:$| = )") if name not in known] == []


def test_examples_of_the_file_have_known_keys(tmp_path):
    examples = [(page.name, code) for page in MANUAL for kind, code in FENCE.findall(page.read_text()) if kind == "toml"]
    assert examples
    for page, code in examples:
        assert re.findall("UNKNOWN_KEY|NOT_SUPPORTED|SYNTAX|BAD_VALUE", check(tmp_path, code)) == [], (page, code)


def test_every_setting_has_a_row_in_the_reference(settings):
    rows = {}
    for heading, text in offers.sections(offers.manual("settings")):
        of_queue = re.findall(r"`(\w+)`", text.partition("settings of [a queue]")[2].partition("\n")[0])
        rows[heading.strip("`[]")] = {*offers.first_cells(text), *of_queue}
    inherited = rows["queue"] | rows["channel"] | rows["channel.named_object"]
    rows |= {"template": rows["queue"], "policy": rows["policy"] | inherited, "defaults.named_object": rows["channel.named_object"]}
    rows |= {f"defaults.{table}": rows[table] for table in ("queue", "channel")}
    # The page's introduction describes the name of a definition. A key may also be a table with rows of its own.
    missing = [pair for pair in settings if pair[1] not in {"name", *rows.get(pair[0], ())} and ".".join(pair) not in rows]
    assert len(settings) > 300 and sorted(missing) == []


def test_every_option_is_in_the_reference():
    """An option is described under its command, the command that it refers to, or the connection options, or it is a setting."""
    page = dict(offers.sections(offers.manual("commands")))
    settings = {"--" + name.replace("_", "-") for name in offers.first_cells(offers.manual("settings"))}
    for command, text in offers.helps().items():
        own = page.get(" ".join(command.split()[:2]), "--version")
        referred = [page[f"postroad {other}"] for other in re.findall(r"as for \[([\w-]+)\]", own)]
        known = {"--help", *re.findall(r"--[\w-]+", "".join([page["Connection options"], own, *referred]))}
        known |= settings if "Each setting of" in own else set()
        assert set(re.findall(r"^ {2,6}(?:-\w, )?(--[\w-]+)", text, re.MULTILINE)) <= known, command


def test_settings_in_messages_exist(settings):
    """Covers `[table] key` and `key under [table]` in all remedies, errors and log lines."""
    code = re.sub(r"\\\n\s*|^\s*//.*|'\\?\"'", "", sources("*/src"), flags=re.MULTILINE)
    texts = "\n".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', code))
    table = r"(?<![\w\]#])\[\[?([a-z_.]+)\]\]?"
    pairs = set(re.findall(rf"{table} '?([a-z_]+)", texts))
    keys = {key for _, key in settings}
    pairs |= {(name, key) for key, name in re.findall(rf"([a-z_]+)'? (?:in|under|of) {table}", texts) if "_" in key or key in keys}
    assert ("broker", "max_scheduled") in pairs
    assert sorted(pair for pair in pairs - settings if not PROSE.fullmatch(" ".join(pair))) == []
