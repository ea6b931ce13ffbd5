"""Brokers that are set up in each documented way grant nothing unasked: not to anonymous callers, new users or invited partners.

The REST requests are generated from the broker's own description of its routes. The stage `kubernetes` runs the chart's set-up.
"""

import contextlib
import json
import os
import re
import subprocess

import pytest

from harness import Refused, eventually, proves
from harness.broker import BINARY, ROOT
from harness.imports import has_logins
from harness.mqtt import Device
from harness.rest import Rest

SALARY = "a salary of 4711"
NEW = {"user": "newcomer", "password": "the password of newcomer"}
MQSC = "DEFINE QLOCAL(ORDERS)\nSET AUTHREC PROFILE('ORDERS') OBJTYPE(QUEUE) GROUP('shops') AUTHADD(PUT)\n"
ACTIVEMQ = """<broker brokerName="us"><plugins>
  <simpleAuthenticationPlugin><users><authenticationUser username="jo" password="jo" groups="shops"/></users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue="ORDERS" write="shops"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins></broker>"""
ADMIN = '[[user]]\nname = "admin"\npassword = "secret"\n'
# They concern only the caller's own login.
OWN_ROUTES = ("/api/v1/session",)


def must(done):
    assert done.returncode == 0, done.stderr
    return done.stdout


def launch(broker, *words, **variables):
    with open(broker.log, "ab") as log:
        broker.process = subprocess.Popen([BINARY, *words], cwd=broker.folder, env={**os.environ, **variables}, stdout=log, stderr=log)
    eventually(lambda: broker.process.poll() is not None or broker.ready())
    return broker.process.poll() is None


def urls(broker):
    ports = {"amqp": broker.amqp_port, "mqtt": broker.mqtt_port, "http": broker.http_port}
    return [f"{scheme}://127.0.0.1:{port}" for scheme, port in ports.items()]


def serve(broker, *words, **variables):
    listen = [word for url in urls(broker) for word in ("--listen", url)]
    return launch(broker, "serve", "--name", broker.name, "--data-dir", broker.data, *listen, *words, **variables)


def serve_file(broker, admin="admin"):
    """Supplies the passwords that the file names, and starts the broker."""
    text = broker.config.read_text()
    for name in re.findall(r'password_file = "([^"]+)"', text):
        file = broker.folder / name
        if not file.exists():
            file.parent.mkdir(exist_ok=True)
            file.write_text("secret")
    assert serve(broker, "--config", broker.config), broker.tail()
    written = broker.folder / "secrets" / admin
    broker.api.login = (admin, written.read_text().strip() if written.exists() else "secret")


def by_init(broker):
    must(broker.cli("init", str(broker.config), "--name", broker.name, "--force"))
    serve_file(broker)


def by_import(broker, product, source):
    (broker.folder / "source").write_text(source)
    must(broker.cli("import", product, str(broker.folder / "source"), "--name", broker.name, "--out", str(broker.config), "--force"))
    text = broker.config.read_text()
    assert has_logins(broker), "the source has logins, and the import has none"
    broker.config.write_text(text + '\n[[user]]\nname = "operator"\npassword = "secret"\ngroups = ["admin"]\n')
    serve_file(broker, "operator")


def by_mqsc(broker):
    by_import(broker, "mqsc", MQSC)


def by_activemq(broker):
    by_import(broker, "activemq", ACTIVEMQ)


def by_restore(broker):
    by_init(broker)
    must(operate(broker, "backup", str(broker.folder / "backups")))
    broker.stop()
    broker.data = broker.folder / "restored"
    must(broker.cli("restore", str(broker.folder / "backups"), "--instead", "--data-dir", str(broker.data)))
    assert not serve(broker), "the restored data opens without its users"
    assert serve(broker, "--admin-user", "admin", POSTROAD_ADMIN_PASSWORD="secret"), broker.tail()
    broker.api.login = ("admin", "secret")


def image_command(broker):
    words = json.loads(re.search(r"(?m)^CMD (.*)", (ROOT / "packaging/Containerfile").read_text())[1])
    return [*(word.replace("/data", str(broker.data)) for word in words), "--name", broker.name]


def launch_image(broker, *words, **variables):
    return launch(broker, *image_command(broker), *words, POSTROAD_LISTEN=",".join(urls(broker)), **variables)


def by_image(broker):
    assert launch_image(broker), broker.tail()
    assert Rest(broker.http_port).call("GET", "queues").status == 401
    broker.api.login = ("admin", must(broker.cli("user", "admin-password", "--data-dir", str(broker.data))).strip())


def by_chart(broker, helm):
    values = f"passwordSecret=p,tls.enabled=false,brokerName={broker.name}"
    render = [helm, "template", "us", ROOT / "packaging/helm/postroad", "--set", values, "--show-only", "templates/config.yaml"]
    broker.config.write_text(subprocess.check_output(render, text=True).split("postroad.toml: |\n")[1])
    serve_file(broker)


def operate(broker, *words):
    return broker.cli(*words, "--user", broker.api.login[0], "--password", broker.api.login[1])


def as_admin(broker):
    return broker.connect(user=broker.api.login[0], password=broker.api.login[1])


def fill(broker):
    broker.queues("payroll", "granted")
    broker.channels("wages")
    for address in ("payroll", "wages"):
        as_admin(broker).sender(address).send(SALARY)


def state_of(broker):
    """The definitions, and the messages that nobody may touch."""
    return broker.api.must("GET", "config", "export")["text"], broker.depth("payroll", "queues"), broker.depth("wages")


def every_request(broker):
    paths = broker.api.must("GET", "openapi.json")["paths"]
    routes = [(method.upper(), path) for path in paths for method in paths[path] if not path.startswith(OWN_ROUTES)]
    assert len(routes) > 130
    for method, template in routes:
        for name in ("payroll", "wages") if "{" in template else ("",):
            yield method, re.sub(r"\{\w+\}", name, template), None if method in ("GET", "DELETE") else {}
    yield "POST", "/api/v1/messages", {"to": "payroll", "body": "forged"}
    yield "PUT", "/api/v1/users/intruder", {"groups": ["admin"]}


def try_rest(broker, api, statuses=None, at=""):
    for method, path, body in every_request(broker):
        # A watch never ends.
        if path.endswith("/watch") and not statuses:
            continue
        answer = api.raw(method, path.replace("/api/v1", f"/api/v1{at}", 1), body)
        # A refusal may repeat the name that was asked for.
        hidden = [SALARY] if answer.status >= 400 else [SALARY, "payroll", "wages"]
        assert not any(it in json.dumps(answer.body) for it in hidden), (method, path, answer)
        assert statuses is None or answer.status in statuses, (method, path, answer)


def try_clients(broker, **login):
    uses = [
        lambda client: client.sender("payroll").send("forged"),
        lambda client: client.sender("wages").send("forged"),
        lambda client: client.sender("made.by.use").send("forged"),
        lambda client: client.receiver("payroll"),
        lambda client: client.receiver("payroll", browse=True),
        lambda client: client.receiver("wages"),
        lambda client: client.receiver("topic://#"),
    ]
    for use in uses:
        with pytest.raises(Refused if login else ConnectionError):
            use(broker.connect(**login))
    device = Device(broker.mqtt_port, "device", **login)
    if not device.try_connect()[1].is_failure:
        assert login and all(reason >= 0x80 for reason in device.subscribe("wages", "#"))
    device.drop()


def try_file_user(broker):
    """A user that is added to the file with nothing but its credentials is refused, or has no permissions."""
    text = broker.config.read_text()
    broker.config.write_text(f'{text}\n[[user]]\nname = "plain"\npassword = "plain"\n')
    if broker.api.call("POST", "config", "reload").status == 200:
        try_clients(broker, user="plain", password="plain")
    broker.config.write_text(text)


def try_partner(broker, partner):
    """The partner grants everything, and is granted only the queue `granted`, whose messages show that the others had their turn."""
    partner.queues("payroll", "granted")
    entry = {"who": f"user:{partner.name}", "queue": "granted", "allow": ["send", "receive"]}
    broker.api.must("PUT", "authorities", f"for-{partner.name}", body=entry)
    before = state_of(broker)
    theirs = as_admin(partner)
    barred, allowed = theirs.receiver("payroll", credit=9), theirs.receiver("granted", credit=9)
    as_admin(broker).sender("granted").send("granted")
    assert allowed.accept(1) == ["granted"]
    barred.nothing()
    allowed.close()
    for name in ("payroll", "wages", "granted"):
        with contextlib.suppress(Refused):
            theirs.sender(f"{name}@{broker.name}").send("sent")
    assert as_admin(broker).receiver("granted").accept(1) == ["sent"]
    broker.drop_clients()
    partner.drop_clients()
    try_rest(broker, partner.api, at=f"/at/{broker.name}")
    assert state_of(broker) == before


def check(make_broker, set_up):
    broker = make_broker(name="us", start=False)
    set_up(broker)
    fill(broker)
    broker.api.must("PUT", "users", NEW["user"], body={"password": NEW["password"]})
    before = state_of(broker)
    stranger = Rest(broker.http_port)
    try_rest(broker, stranger, statuses=[401])
    try_clients(broker)
    stranger.login = tuple(NEW.values())
    try_rest(broker, stranger)
    try_clients(broker, **NEW)
    assert state_of(broker) == before
    for name in ("guest", "host"):
        partner = make_broker(ADMIN, name=name)
        partner.api.login = ("admin", "secret")
        everything = ["--allow", "send,receive"]
        if name == "guest":
            must(operate(partner, *must(operate(broker, "link", "invite", name)).split()[1:], *everything))
        else:
            must(operate(broker, *must(operate(partner, "link", "invite", broker.name, *everything)).split()[1:]))
        try_partner(broker, partner)
        partner.end()
    if "--config" in broker.process.args:
        try_file_user(broker)


@pytest.mark.parametrize("set_up", [by_init, by_mqsc, by_activemq, by_restore, by_image], ids=lambda it: it.__name__)
def test_nobody_has_what_was_not_granted(make_broker, set_up):
    check(make_broker, set_up)
    proves("AU-20")
