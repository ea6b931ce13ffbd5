"""Brokers that are set up only by `postroad import`."""

import re

import pytest

PASSWORD = "secret"
JO = {"user": "jo", "password": PASSWORD}
# Whether imports without authentication get it, and those with authentication lose it. See the fixture `switched_logins`.
SWITCHED = False


@pytest.fixture(scope="module", autouse=True)
def switched_logins():
    """A file that imports this fixture runs its tests of imports in the other mode."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(globals(), "SWITCHED", True)
        yield


def import_into(broker, product, source, *flags):
    """Replace the configuration of a stopped broker with the import of `source`, and return the import report.

    The test supplies what belongs to the machine: the listeners, the password files, and the administrator `root` if there are logins.
    """
    written = broker.folder / "source"
    written.write_text(source)
    done = broker.cli("import", product, str(written), "--name", broker.name, "--out", str(broker.config), "--force", *flags)
    assert done.returncode == 0, done.stderr
    tables = [table for table in broker.config.read_text().split("\n\n") if not re.search(r"^\[\[listener\]\]", table, re.M)]
    for protocol, port in [("amqp", broker.amqp_port), ("http", broker.http_port)]:
        tables.append(f'[[listener]]\nprotocol = "{protocol}"\naddress = "127.0.0.1:{port}"')
    tables.append('[storage]\nsegment_size = "8MiB"')
    text = "\n\n".join(tables) + "\n"
    for name in re.findall(r'password_file = "([^"]+)"', text):
        file = broker.folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(PASSWORD)
        file.chmod(0o600)
    broker.config.write_text(text)
    if has_logins(broker) != SWITCHED:
        add_root(broker)
    elif SWITCHED:
        remove_logins(broker)
    return done.stderr


def has_logins(broker):
    return bool(re.search(r'^\[\[user\]\]|^mode = "secure"', broker.config.read_text(), re.M))


def add_root(broker):
    """Add the administrator that the test uses for REST."""
    with open(broker.config, "a") as config:
        config.write(f'\n[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "{PASSWORD}"\n')
    broker.api.login = ("root", PASSWORD)


def remove_logins(broker):
    """Remove the users, and the credentials of links."""
    tables = [it for it in broker.config.read_text().split("\n\n") if not re.search(r"^\[(\[user\]|security)\]", it, re.M)]
    broker.config.write_text(re.sub(r"auth = .*\n?", "", "\n\n".join(tables)))
    broker.api.login = None


def switch_activemq(broker, xml):
    """An activemq.xml without authentication, in the mode of this run. The broker's clients get the credentials for it."""
    broker.credentials = JO if SWITCHED else {}
    return with_logins(xml) if SWITCHED else xml


def with_logins(xml):
    """An activemq.xml whose clients and network connectors must log in as `JO`. It has no authorization, so that user may do everything."""
    plugin = f'<simpleAuthenticationPlugin><users><authenticationUser username="jo" password="{PASSWORD}" groups="staff"/></users>'
    if "<plugins>" not in xml:
        xml = xml.replace("</broker>", "<plugins></plugins></broker>")
    xml = xml.replace("<plugins>", f"<plugins>{plugin}</simpleAuthenticationPlugin>")
    return xml.replace("<networkConnector ", f'<networkConnector userName="jo" password="{PASSWORD}" ')


def admit_peers(broker):
    """Follows the report's advice for the user with which peers log in."""
    text = broker.config.read_text()
    if "\nlink = true" not in text:
        broker.config.write_text(text.replace('\nname = "jo"\n', '\nname = "jo"\nlink = true\nbrokers = ["*"]\n'))


def add_users(broker, *names):
    """Add users without groups to the configuration. Unlike those of REST, their logins need no slow password hash."""
    if SWITCHED and not has_logins(broker):
        return
    with open(broker.config, "a") as config:
        config.writelines(f'\n[[user]]\nname = "{name}"\npassword = "{PASSWORD}"\ngroups = []\n' for name in names)


def start_all(brokers):
    """Start brokers at the same time, and wait until all are ready."""
    for broker in brokers:
        broker.launch()
    for broker in brokers:
        broker.await_ready()


def connect(broker, user="root", **options):
    """A client of an imported broker, with a login if the broker has users."""
    return broker.connect(user=user, password=PASSWORD, **options) if broker.api.login else broker.connect(**options)
