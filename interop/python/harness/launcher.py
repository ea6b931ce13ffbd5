"""Where the broker's binary and its launcher (`tools/testkit`) are."""

import os
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[3]
BINARY = os.environ.get("POSTROAD_BIN") or str(ROOT / "target" / "debug" / "postroad")
LAUNCHER = os.environ.get("POSTROAD_LAUNCHER") or str(pathlib.Path(BINARY).with_name("postroad-launch"))
# The launcher runs a cluster of three in place of each broker.
IS_CLUSTER = os.environ.get("POSTROAD_TEST_CLUSTER") == "1"

if not os.path.exists(LAUNCHER):
    raise FileNotFoundError(f"{LAUNCHER} does not exist: run `cargo build -p postroad-testkit`, or set POSTROAD_LAUNCHER")
