"""No attack makes others wait long, or takes more memory than the documents promise."""

import inspect

import pytest

import attacks
import scene
from conftest import WAIT_LIMIT_MS

ATTACKS = {name: f for name, f in vars(attacks).items() if inspect.isfunction(f) and f.__module__ == "attacks" and name[0] != "_"}


@pytest.mark.parametrize("name", ATTACKS)
def test_harm(name, tmp_path, results):
    runs = [scene.run(ATTACKS[name], tmp_path / "1")]
    if runs[0].wait_ms > WAIT_LIMIT_MS / 2:
        # One long wait may be the machine's: the median of three counts.
        runs += [scene.run(ATTACKS[name], tmp_path / run) for run in "23"]
    harm = sorted(runs, key=lambda run: run.wait_ms)[len(runs) // 2]
    harm.peak_mib = max(run.peak_mib for run in runs)
    results[name] = harm
    assert harm.wait_ms <= WAIT_LIMIT_MS
    assert harm.peak_mib <= harm.limit_mib
