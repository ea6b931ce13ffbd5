"""Archives of brokers together with their configuration files, in which placeholders stand for the ports."""

import io
import pathlib
import tarfile

RELEASES = pathlib.Path(__file__).parent.parent / "releases"
# The release that has written the directories of `keep_migrations.py`.
MIGRATIONS = RELEASES / "568ce241" / "migrations"


def placeholders(brokers):
    """Each port of these brokers as a file has it, with its placeholder."""
    protocols = ["amqp", "http", "mqtt", "stomp"]
    return [(f':{getattr(broker, f"{it}_port")}"', f':{broker.name}_{it.upper()}"') for broker in brokers for it in protocols]


def without_ports(text, brokers):
    for port, placeholder in placeholders(brokers):
        text = text.replace(port, placeholder)
    return text


def with_ports(text, brokers):
    for port, placeholder in placeholders(brokers):
        text = text.replace(placeholder, port)
    return text


def pack(brokers, archive):
    """Write `NAME/data` and `NAME/broker.toml` of brokers that do not run."""
    with tarfile.open(archive, "x:gz") as packed:
        for broker in brokers:
            packed.add(broker.data, f"{broker.name}/data")
            text = without_ports(broker.config.read_text(), brokers).encode()
            entry = tarfile.TarInfo(f"{broker.name}/broker.toml")
            entry.size = len(text)
            packed.addfile(entry, io.BytesIO(text))


def unpack(archive, make_broker):
    """The brokers of an archive in the order of their names, on free ports, and not started."""
    with tarfile.open(archive) as packed:
        names = sorted({entry.partition("/")[0] for entry in packed.getnames()})
        brokers = [make_broker(name=name, start=False) for name in names]
        for broker in brokers:
            own = [entry for entry in packed.getmembers() if entry.name.startswith(f"{broker.name}/")]
            packed.extractall(broker.folder, [entry.replace(name=entry.name.partition("/")[2]) for entry in own])
            broker.config.write_text(with_ports(broker.config.read_text(), brokers))
    return brokers
