"""Runs generated or saved scenarios on ActiveMQ, on Postroad and on a mix of both, and compares what applications see."""

import argparse
import collections
import contextlib
import pathlib
import sys
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor

from driver import Driver
from features import ALL
from generator import generate
from harness.broker import ROOT
from judge import judge, minimise
from scenario import Scenario


def feature_list(text):
    names = {feature for name in text.split(",") for feature in (ALL if name == "all" else [name])}
    if unknown := names - set(ALL):
        raise argparse.ArgumentTypeError(f"unknown feature {', '.join(sorted(unknown))}: choose from all, {', '.join(ALL)}")
    return names


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be 1 or more")
    return int(text)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="cargo xtask parity", description=__doc__)
    parser.add_argument("files", nargs="*", type=pathlib.Path, help="saved scenarios to run instead of seeds")
    parser.add_argument("--seed", type=int, default=1, help="the first seed (1)")
    parser.add_argument("--runs", type=positive, default=10, help="the number of seeds (10)")
    parser.add_argument("--features", type=feature_list, default="all", help="all, or features with commas between them (all)")
    parser.add_argument("--jobs", type=positive, default=3, help="scenarios that run at the same time (3)")
    parser.add_argument("--shrink", type=int, default=180, metavar="SECONDS", help="the time for shrinking each difference (180)")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / "target" / "parity", help="for failing scenarios (target/parity)")
    return parser.parse_args()


def check(driver, name, scenario, arguments):
    try:
        verdict = judge(driver, scenario)
        print(f"{name}: {verdict}", flush=True)
        if verdict.kind == "different":
            file = arguments.out / f"{name}.json"
            file.write_text(minimise(driver, scenario, verdict, arguments.shrink).dump())
            print(f"{name}: saved as {file}", flush=True)
        return verdict.kind
    except Exception:
        # A broker that does not start fails this scenario, and the others go on.
        print(f"{name}: error\n{traceback.format_exc()}", flush=True)
        return "error"


def main():
    arguments = parse_arguments()
    seeds = range(arguments.seed, arguments.seed + arguments.runs)
    scenarios = [(file.stem, Scenario.load(file)) for file in arguments.files]
    scenarios = scenarios or [(f"seed-{seed}", generate(seed, arguments.features)) for seed in seeds]
    arguments.out.mkdir(parents=True, exist_ok=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="logs-", dir=arguments.out)).resolve()
    with contextlib.closing(Driver(folder)) as driver, ThreadPoolExecutor(arguments.jobs) as pool:
        kinds = collections.Counter(pool.map(lambda item: check(driver, *item, arguments), scenarios))
    print(f"{kinds['same']} same, {kinds['different']} different, {kinds['error']} errors, {kinds['unstable']} set aside; logs in {folder}")
    return 1 if kinds["different"] or kinds["error"] or not kinds["same"] else 0


if __name__ == "__main__":
    sys.exit(main())
