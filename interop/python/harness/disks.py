"""Disks for one broker that are small, slow or failing."""

import contextlib
import pathlib
import shutil
import subprocess

from harness.machines import Machine

HANGS_MS = 600_000
SMALL_SEGMENTS = '"4MiB"\ncheckpoint_every = "8MiB"\nspare_segments = 2'


def with_faulty_disk(broker):
    """Prepare a broker that is not started for `set_fault`."""
    library = broker.folder / "faulty_disk.so"
    source = pathlib.Path(__file__).with_name("faulty_disk.c")
    subprocess.run(["cc", "-std=c23", "-Wall", "-Werror", "-shared", "-fPIC", source, "-o", library], check=True)
    broker.machine = Machine(prefix=("env", f"LD_PRELOAD={library}", f"FAULTY_DISK={broker.folder}"))
    return broker


def set_fault(broker, **faults):
    """Set `sync_ms`, `read_ms` or `read_errors`."""
    for name, value in faults.items():
        (broker.folder / name).write_text(str(value))


@contextlib.contextmanager
def small_disk(broker, mebibytes):
    """Give a broker that is not started a file system of its own, with small segments. Yields a function for the part in use."""
    broker.data.mkdir()
    broker.config.write_text(broker.config.read_text().replace('"8MiB"', SMALL_SEGMENTS))
    # The mount lasts until this process reads the end of its input.
    script = f'mount -t tmpfs -o size={mebibytes}m,mode=700 disk "$0" && echo mounted && exec cat'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, broker.data]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"mounted\n"
        broker.machine = Machine(prefix=("nsenter", f"--target={holder.pid}", "--user", "--mount", "--preserve-credentials"))
        yield lambda: shutil.disk_usage(f"/proc/{holder.pid}/root{broker.data}").used / (mebibytes << 20)
