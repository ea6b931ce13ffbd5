"""Measures the time from a planned handover, and from a kill of the leader, until all clients of a cluster work again.

MQTT clients are spread over three members with TLS between them. A client works when it has logged in, and a publication with QoS 1
is acknowledged. After a failure it tries the next member. POSTROAD_BIN names the broker.
"""

import argparse
import asyncio
import contextlib
import functools
import itertools
import tempfile
import time
from collections.abc import Callable

from harness import Broker
from harness.packets import sized, text
from harness.storm import ACCEPTED, allow_many_sockets, connect_packet
from harness.tls_cluster import await_roles, start_tls_cluster

PUBLISH = b"\x32" + sized(text("probe") + b"\0\1")
PUBACK = b"\x40\2\0\1"
RETRY_S = 0.1
TIMEOUT_S = 300


def login_of(user: int) -> tuple[str, str]:
    return f"user-{user}", f"chosen-password-{user}"


class Device:
    def __init__(self, number: int, users: int, ports: list[int]) -> None:
        self.hello = connect_packet(f"device-{number}", *login_of(number % users))
        self.ports = itertools.islice(itertools.cycle(ports), number % len(ports), None)

    async def connect(self) -> None:
        for port in self.ports:
            with contextlib.suppress(OSError, asyncio.IncompleteReadError), contextlib.ExitStack() as on_failure:
                self.reader, self.writer = await asyncio.open_connection("127.0.0.1", port)
                on_failure.callback(self.writer.close)
                self.writer.write(self.hello + PUBLISH)
                if await self.reader.readexactly(8) == ACCEPTED + PUBACK:
                    on_failure.pop_all()
                    return
            await asyncio.sleep(RETRY_S)

    async def reconnect(self) -> None:
        with contextlib.suppress(OSError), contextlib.closing(self.writer):
            await self.reader.read()
        await self.connect()


async def recovery_time(devices: list[Device], fault: Callable[[], object]) -> float:
    began = time.monotonic()
    await asyncio.wait_for(asyncio.gather(asyncio.to_thread(fault), *(device.reconnect() for device in devices)), TIMEOUT_S)
    return time.monotonic() - began


async def measure(members: list[Broker], clients: int, users: int) -> None:
    first, second, _ = members
    devices = [Device(number, users, [member.mqtt_port for member in members]) for number in range(clients)]
    await asyncio.wait_for(asyncio.gather(*(device.connect() for device in devices)), TIMEOUT_S)
    await_roles(first, ["leader", "voter", "voter"])
    successor = first.api.must("GET", "members")["items"][1]["member"]
    handover = await recovery_time(devices, lambda: first.api.must("POST", "members", successor, "lead"))
    await_roles(second, ["voter", "leader", "voter"])
    kill = await recovery_time(devices, second.kill)
    print(f"| {clients} | {users} | {handover:.1f} s | {kill:.1f} s |", flush=True)
    for device in devices:
        device.writer.close()


def make_member(stack: contextlib.ExitStack, users: int) -> Broker:
    table = '[[user]]\nname = "{}"\ngroups = ["admin"]\npassword = "{}"\n'.format
    config = "".join(table(*login_of(number)) for number in range(users))
    member = Broker(stack.enter_context(tempfile.TemporaryDirectory()), config)
    stack.callback(member.end)
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=3000, help="the number of clients (3000)")
    parser.add_argument("--users", type=int, nargs="+", default=[1, 100], help="the number of users in each row (1 100)")
    arguments = parser.parse_args()
    allow_many_sockets()
    print("| clients | users | planned handover | kill |\n| --- | --- | --- | --- |")
    for users in arguments.users:
        with contextlib.ExitStack() as stack:
            members = start_tls_cluster(functools.partial(make_member, stack, users), login_of(0))
            asyncio.run(measure(members, arguments.clients, users))


if __name__ == "__main__":
    main()
