"""The table of results, and enough open files for thousands of connections."""

import resource

import pytest

WAIT_LIMIT_MS = 500
RESULTS = {}


def pytest_configure():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


@pytest.fixture
def results():
    """The harm of each attack, by its name."""
    return RESULTS


def pytest_terminal_summary(terminalreporter):
    row = "{:<44}{:>10}{:>10}{:>8}{:>12}{:>8}".format
    terminalreporter.write_line(row("attack", "queue ms", "topic ms", "limit", "peak MiB", "limit"))
    for name, harm in RESULTS.items():
        figures = (harm.queue_ms, harm.topic_ms, WAIT_LIMIT_MS, harm.peak_mib, harm.limit_mib)
        terminalreporter.write_line(row(name, *map(round, figures)))
