"""No right, no use: temporary queues, senders, ended logins, limits of users, and a folder that stays secured."""

import json
import os
import re
import shlex
import socket
import subprocess

import pytest

from harness import Refused, eventually, proves
from harness.broker import BINARY
from harness.mqtt import Device
from harness.stomp import Program


@pytest.fixture
def secure(make_broker):
    def make(config="", **rights):
        broker = make_broker('[[user]]\nname = "admin"\npassword = "admin"\n[[queue]]\nname = "q"\n' + config)
        broker.api.login = ("admin", "admin")
        for user, allow in rights.items():
            broker.api.must("PUT", "users", user, body={"password": user})
            if allow:
                broker.api.must("PUT", "authorities", user, body={"who": f"user:{user}", "queue": "q", "allow": allow})
        return broker

    return make


def login(broker, user):
    return broker.connect(user=user, password=user)


def test_the_name_of_a_temporary_queue_is_no_right(secure):
    broker = secure(app=["send"], spy=["send", "receive"], nobody=[])
    app, spy, nobody = (login(broker, user) for user in ("app", "spy", "nobody"))
    replies = app.receiver(None, dynamic=True)
    # A request that it sends to itself gives it no right either.
    spy.sender("q").send("own", reply_to=replies.address)
    assert spy.receiver("q").accept(1) == ["own"]
    own = nobody.receiver(None, dynamic=True)
    for attach, address in ((spy.sender, replies.address), (spy.receiver, replies.address), (nobody.sender, own.address)):
        with pytest.raises(Refused, match="temporary"):
            attach(address)
    app.sender(replies.address).send("own")
    app.sender("q").send("question", reply_to=replies.address)
    assert spy.receiver("q").accept(1) == ["question"]
    spy.sender(replies.address).send("answer")
    assert replies.accept(2) == ["own", "answer"]


def test_a_device_answers_a_request_and_a_retained_one_of_its_own_gives_no_right(secure):
    broker = secure('[[topic]]\nname = "ask"\n', app=[], press=[])
    for user in ("app", "press"):
        broker.api.must("PUT", "authorities", user, body={"who": f"user:{user}", "topic": "ask", "allow": ["send", "receive"]})
    app, press = login(broker, "app"), Device(broker.mqtt_port, "press", user="press", password="press")
    replies = app.receiver(None, dynamic=True)
    press.connect()
    press.publish("ask/old", "own", retain=True, ResponseTopic=f"$queue/{replies.address}")
    press.subscribe("ask/#")
    assert press.take(1) == ["own"]
    with pytest.raises(Refused, match="temporary"):
        login(broker, "press").sender(replies.address)
    app.sender("ask/new", capability="topic").send("question", reply_to=replies.address)
    press.publish(press.receive().properties.ResponseTopic, "answer")
    assert bytes(replies.receive().body) == b"answer"


def test_a_delivery_names_its_sender_and_a_false_user_id_is_refused(secure):
    broker = secure(shop=["send"])
    login(broker, "shop").sender("q").send("x", durable=True, annotations={"x-opt-postroad-sender": "admin"})
    login(broker, "admin").sender("q").send("x", durable=True, user_id=b"shop")
    broker.restart("stop")
    assert [it.annotations["x-opt-postroad-sender"] for it in login(broker, "admin").receiver("q").take(2)] == ["shop", "admin"]
    sender = login(broker, "shop").sender("q")
    sender.send("x", user_id=b"shop")
    sender.send("x")
    with pytest.raises(Refused, match="user-id"):
        sender.send("x", user_id=b"admin")
    with pytest.raises(Refused, match="user-id"):
        sender.send("x", user_id=b"shop", properties={"JMSXUserID": "admin"})
    for header in ("user-id", "JMSXUserID"):
        program = Program(broker, user="shop", password="shop")
        program.send("/queue/q", "x", **{header: "shop"})
        assert "authenticated user" in program.refusal("SEND", destination="/queue/q", **{header: "admin"})
    broker.config.write_text(broker.config.read_text().replace("[[listener]]", "[[listener]]\ncheck_user_id = true"))
    broker.restart("stop")
    with pytest.raises(Refused, match="user-id"):
        login(broker, "admin").sender("q").send("x", user_id=b"shop")
    proves("AU-17")


def test_a_new_password_ends_logins_and_a_new_user_is_warned_of_old_entries(secure):
    broker = secure(shop=["send"])
    thief = login(broker, "shop")
    broker.api.must("PATCH", "users", "shop", body={"groups": ["shops"]})
    thief.sender("q").send("still in")
    broker.api.must("PATCH", "users", "shop", body={"password": None})
    with pytest.raises(Refused, match="new password"):
        thief.wait(lambda: False, "the end")
    broker.api.must("DELETE", "users", "shop")
    broker.api.must("PUT", "authorities", "shop", body={"who": "user:shop", "queue": "q", "allow": ["send"]})
    assert "'shop'. Delete them" in broker.api.must("PUT", "users", "shop", body={})["warnings"][0]


@pytest.mark.parametrize("limit, value, use", [
    ("connections", 3, lambda broker, client: login(broker, "shop")),
    ("links", 3, lambda broker, client: client.sender("q")),
    ("client_memory", '"8KiB"', lambda broker, client: client.sender("q")),
    ("stored_bytes", '"4KiB"', lambda broker, client: client.sender("q").send("x" * 1000)),
    ("messages_per_second", 1, lambda broker, client: client.sender("q").send("x")),
])
def test_a_limit_holds_for_its_user_alone_and_its_refusal_names_it(secure, limit, value, use):
    broker = secure(f'[[user_limits]]\nwho = "anyone"\n{limit} = {value}\n', shop=["send"])
    client = login(broker, "shop")
    use(broker, client)
    with pytest.raises(Refused, match=rf"{limit} under \[\[user_limits\]\]"):
        for _ in range(6):
            use(broker, client)
    for _ in range(6):
        login(broker, "admin").sender("q").send("x" * 1000)
    if limit == "stored_bytes":
        broker.api.must("POST", "queues", "q", "purge", body={})
        sender = client.sender("q")
        eventually(lambda: sender.outcome("x" * 1000).remote_state == sender.start("").ACCEPTED, True)
    proves("AU-18")


def test_no_user_takes_the_last_of_a_shared_limit(secure):
    broker = secure('[limits]\nmax_connections = 12\nclient_memory = "1MiB"\n', leaky=[])
    held = []
    with pytest.raises(Refused, match="max_connections"):
        for _ in range(12):
            held.append(login(broker, "leaky"))
    for client in held[:6]:
        with pytest.raises(Refused, match="client_memory"):
            for _ in range(200):
                client.sender(None)
    login(broker, "admin").sender("q").send("x")
    proves("AU-19")


def test_a_secured_folder_is_not_opened_without_its_file(secure):
    broker = secure()
    broker.stop()
    serve = [BINARY, "serve", "--data-dir", str(broker.data), "--listen", f"http://127.0.0.1:{broker.http_port}"]
    refused = subprocess.run(serve, capture_output=True, text=True, timeout=60)
    assert refused.returncode == 1 and f"--config {broker.config}" in refused.stderr
    # A folder without the mark is known by the usual file beside it.
    (broker.data / "secured").rename(broker.folder / "mark")
    broker.config.rename(broker.folder / "postroad.toml")
    assert "postroad.toml" in subprocess.run(serve, capture_output=True, text=True, timeout=60).stderr
    (broker.folder / "mark").rename(broker.data / "secured")
    broker.process, broker.api.login = subprocess.Popen([*serve, "--without-logins"], stderr=subprocess.DEVNULL), None
    assert broker.await_ready().api.call("GET", "queues", "q").status == 200
    proves("AU-20")


def test_no_command_panics_with_every_global_flag_and_variable(tmp_path):
    def run(*arguments, env=None):
        environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), **(env or {})}
        return subprocess.run([BINARY, *arguments], cwd=tmp_path, env=environment, input="", capture_output=True, text=True, timeout=60)

    def leaves(path):
        text = run(*path, "--help").stdout
        # The first page has its commands in groups.
        listed = re.search(r"(?ms)^Commands:\n(.*?)^$" if path else r"(?ms)^Usage:(.*?)^Options:", text)
        below = [name for name in re.findall(r"(?m)^  ([a-z][\w-]*)", listed[1] if listed else "") if name != "help"]
        if not below:
            yield path, text
        for name in below:
            # These start brokers, and have none of the flags.
            if name not in ("serve", "dev", "demo"):
                yield from leaves([*path, name])

    assert run("init").returncode == run("certificate", "issue", "a/b").returncode == 0
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        values = {
            "url": f"https://127.0.0.1:{closed.getsockname()[1]}", "user": "u", "password": "p",
            "ca": "tls/ca.pem", "tls-cert": "a%2Fb.pem", "tls-key": "a%2Fb.key",
        }
        env = {"POSTROAD_" + name.upper().replace("-", "_"): value for name, value in values.items()}
        env.update(POSTROAD_CONFIG="postroad.toml", POSTROAD_LOG="debug")
        commands, asked = list(leaves([])), 0
        for path, text in commands:
            usage = re.search(r"Usage: (.*)", text)[1].split()[len(path) + 1:]
            needed = ["1" if word.startswith("<") else word for word in usage if word.startswith(("<", "--"))]
            flags = [f"--{name}={value}" for name, value in {**values, "at": "b"}.items() if f"  --{name} <" in text]
            done = run(*path, *needed, *flags, *(["--json"] if "  --json" in text else []), env=env)
            assert done.returncode in (0, 1, 2, 3) and "panicked" not in done.stderr, (path, done.stderr)
            asked += done.returncode == 3
    assert len(commands) > 100 and asked > len(commands) / 2, (len(commands), asked)


def test_the_last_of_the_disk_is_kept_for_administrators(secure):
    broker = secure('[limits]\nadmin_disk = "1000000GiB"\n', shop=["send"])
    eventually(lambda: "only administrators can store messages" in broker.tail())
    sender = login(broker, "shop").sender("q")
    sender.send(b"x" * (2 << 20), durable=True)
    with pytest.raises(Refused, match="admin_disk"):
        sender.send("x", durable=True)
    program = Program(broker, user="shop", password="shop")
    program.client.send("/queue/q", "no dead letter", headers={"persistent": "true"})
    eventually(program.client.is_connected, False)
    assert [queue["name"] for queue in broker.api.must("GET", "queues")["items"] if queue["depth"]] == ["q"]
    login(broker, "admin").sender("q").send("x", durable=True)
    broker.api.must("PUT", "authorities", "rest", body={"who": "user:shop", "allow": ["manage"]})
    broker.api.login = ("shop", "shop")
    assert broker.api.call("POST", "messages", body={"to": "q", "body": "x"}).code == "DISK_FULL"
    proves("AU-19")


def test_mqtt_5_shows_the_sender_of_retained_messages_wills_and_messages_over_rest(secure):
    broker = secure('[mqtt]\nshow_sender = true\n[[authority]]\nwho = "user:shop"\nallow = ["send", "manage"]\n', shop=[])
    shop = Device(broker.mqtt_port, user="shop", password="shop", will={"topic": "t/will", "payload": "gone"})
    shop.connect()
    shop.publish("t/kept", "x", retain=True, UserProperty=[("postroad-sender", "admin"), ("own", "1")])
    admin = Device(broker.mqtt_port, user="admin", password="admin")
    admin.connect()
    admin.subscribe("t/#")
    assert admin.receive().properties.UserProperty == [("own", "1"), ("postroad-sender", "shop")]
    shop.drop()
    broker.api.login = ("shop", "shop")
    broker.api.must("POST", "messages", body={"to": "topic://t/rest", "body": "x"})
    assert [admin.receive().properties.UserProperty for _ in range(2)] == [[("postroad-sender", "shop")]] * 2
    proves("AU-17")


def test_any_name_of_a_user_works_in_urls_logins_and_file_names(secure):
    broker = secure()
    assert broker.shell("postroad init init.toml").returncode == 0
    for name in ["..", "../up", "a/b", "a%2Fb", "a:b", "o'n \"x\"", "?#&=+", "ü😀", "*"]:
        made = broker.cli("user", "create", "--user", "admin", "--password", "admin", "--groups", "admin", "--json", "--", name)
        password = json.loads(made.stdout)["password"]
        broker.connect(user=name, password=password).sender("q").send("x")
        assert login(broker, "admin").receiver("q").receive().annotations["x-opt-postroad-sender"] == name
        broker.drop_clients()
        broker.api.must("POST", "queues", "q", "purge", body={})
        before = set(broker.folder.glob("*.pem"))
        issued = broker.shell(f"postroad certificate issue -- {shlex.quote(name)}")
        assert len(set(broker.folder.glob("*.pem")) - before) == 1, issued.stderr
        for command in (["explain", "right", name, "q"], ["user", "show", name], ["user", "delete", name]):
            done = broker.cli(*command, f"--user={name}", f"--password={password}")
            assert done.returncode == 0, (command, done.stderr)
        assert broker.api.call("GET", "users", name).status == 404
