"""The rounds of `test_generated_changes.py` in random order, on one data directory."""

import pytest

from harness.users import PASSWORD
from test_generated_changes import COMMAND_ROUTES, FILE_ROUTES, Site


@pytest.mark.parametrize("seed", range(1, 4))
@pytest.mark.parametrize("is_cluster", [False, True])
def test_every_message_is_kept_or_counted(make_broker, monkeypatch, is_cluster, seed):
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", PASSWORD)
    site = Site(make_broker, is_cluster, seed)
    routes = FILE_ROUTES + COMMAND_ROUTES
    for route in site.random.sample(routes, len(routes)):
        site.play(route)
