"""Short forms of the Python binding's calls, and the compilers for the programs in `programs/`."""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

import ibmmq
import pytest
from ibmmq import CMQC as C

from harness import Broker
from harness.broker import BINARY

INSTALLATION = pathlib.Path(os.environ["MQ_FILE_PATH"])
PROGRAMS = pathlib.Path(__file__).parent / "programs"
IN, OUT, BROWSE = C.MQOO_INPUT_SHARED, C.MQOO_OUTPUT, C.MQOO_BROWSE
PATIENCE_MS = 20_000
WAIT: dict[str, int] = {"Options": C.MQGMO_WAIT, "WaitInterval": PATIENCE_MS}
MODEL = "SYSTEM.DEFAULT.MODEL.QUEUE"


def connect(broker: Broker, options: int = 0, port: int | None = None, host: str = "127.0.0.1", **more: Any) -> Any:
    """A connection that is not bound to its thread, so a test can have several."""
    channel = ibmmq.CD(ChannelName=b"APP", ConnectionName=f"{host}({port or broker.amqp_port})".encode())
    channel.SSLCipherSpec = more.pop("cipher", b"")
    manager = ibmmq.QueueManager(None)
    manager.connect_with_options(broker.name, cd=channel, opts=C.MQCNO_HANDLE_SHARE_BLOCK | options, **more)
    return manager


def environment(broker: Broker) -> dict[str, str]:
    """The environment of a program that is to use this broker."""
    return {**os.environ, "MQSERVER": f"APP/TCP/127.0.0.1({broker.amqp_port})"}


@contextlib.contextmanager
def reason(expected: int) -> Iterator[None]:
    """The call ends with this reason code."""
    with pytest.raises(ibmmq.MQMIError) as raised:
        yield
    assert raised.value.reason == expected, raised.value


def put(queue: Any, body: bytes, options: int = 0, **fields: Any) -> Any:
    """Put a text; its descriptor."""
    descriptor = ibmmq.MD(**{"Format": C.MQFMT_STRING, **fields})
    queue.put(body, descriptor, ibmmq.PMO(Options=options))
    return descriptor


def get(queue: Any, options: int = 0, wait: int = 0, **fields: Any) -> tuple[bytes, Any]:
    """Get a message and its descriptor."""
    descriptor = ibmmq.MD(**fields)
    gmo = ibmmq.GMO(Options=options | (C.MQGMO_WAIT if wait else 0), WaitInterval=wait)
    return queue.get(65536, descriptor, gmo), descriptor


def drain(queue: Any, options: int = 0) -> list[bytes]:
    """The bodies up to reason 2033."""
    bodies = []
    with reason(C.MQRC_NO_MSG_AVAILABLE):
        while True:
            bodies.append(get(queue, options)[0])
    return bodies


def mqsc(broker: Broker, script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run `postroad mqsc`."""
    variables = {**os.environ, "POSTROAD_URL": f"http://127.0.0.1:{broker.http_port}"}
    return subprocess.run([BINARY, "mqsc", *arguments], input=script, env=variables, capture_output=True, text=True, timeout=60)


def build(source: str, folder: pathlib.Path) -> str:
    """Compile a program as the manual says."""
    program = str(folder / pathlib.Path(source).stem)
    if source.endswith(".cbl"):
        # GnuCOBOL 3.1 declares called programs without their parameters, which C23 forbids.
        options = ["-x", "-fstatic-call", "-fbinary-byteorder=native", "-A", "-std=gnu17"]
        words = ["cobc", *options, f"-I{INSTALLATION}/inc/cobcpy64", "-lmqmcb"]
    else:
        words = ["cc", "-std=c23", "-g", "-Wall", "-Werror", f"-I{INSTALLATION}/inc", "-lmqm_r"]
    subprocess.run([words[0], str(PROGRAMS / source), "-o", program, f"-L{INSTALLATION}/lib64", *words[1:]], check=True)
    return program


def jms(folder: pathlib.Path, source: str = "Jms.java") -> list[str]:
    """The command that runs a Java program with the client of the Java suite."""
    listing = folder / "classpath"
    maven = ["mvn", "--batch-mode", "--quiet", "--projects", "jakarta", "dependency:build-classpath", f"-Dmdep.outputFile={listing}"]
    subprocess.run(maven, cwd=PROGRAMS.parents[1] / "java", check=True)
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", listing.read_text(), str(PROGRAMS / source)]
