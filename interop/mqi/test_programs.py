"""Programs in C, COBOL and Java, and the samples that come with the Node.js binding."""

import functools
import random
import re
import ssl
import subprocess
import warnings
from concurrent.futures import ThreadPoolExecutor

import ibmmq
import mq
import pytest
from mq import IN, INSTALLATION, OUT, C, build, drain, environment, mqsc, put

from harness.broker import BINARY
from harness.issuer import Issuer
from harness.machines import Machines
from harness.ports import free_ports
from harness.spec import proves
from harness.waiting import eventually

NODE_PACKAGE = INSTALLATION.parent / "node_modules" / "ibmmq"


def run(broker, *words):
    variables = {**environment(broker), "NODE_PATH": NODE_PACKAGE.parent}
    done = subprocess.run(words, env=variables, cwd=broker.folder, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_sample(broker, name, *arguments):
    output = run(broker, "node", NODE_PACKAGE / "samples" / f"{name}.js", *arguments)
    assert "MQ call failed" not in output and re.search("MQCONN.* successful", output), output
    return output


def test_bad_arguments_give_reason_codes_and_no_memory_error(make_broker, tmp_path):
    # The checker is slow.
    broker = make_broker('[limits]\nlogin_timeout = "2m"\n')
    broker.queues("Q")
    leaks = ["--leak-check=full", "--show-leak-kinds=definite", "--errors-for-leak-kinds=definite"]
    run(broker, "valgrind", "-q", "--error-exitcode=9", "--read-inline-info=no", *leaks, build("arguments.c", tmp_path))
    proves("MQI-18")


def test_a_connection_takes_less_than_a_mebibyte(broker, tmp_path):
    broker.queues("Q")
    size = int(run(broker, build("speed.c", tmp_path), "50"))
    print(f"\n{size} KiB for each connection")
    assert size < 1024


def test_the_generated_constants_are_those_of_the_python_binding():
    text = "".join((INSTALLATION / "inc" / name).read_text() for name in ["cmqc.h", "cmqcfc.h"])
    ours = {name: int(value) % 2**32 for name, value in re.findall(r"#define (\w+) \(?(-?\d+)\)?\n", text)}
    ours |= {name: ord(value) for name, value in re.findall(r"#define (\w+) '(.)'\n", text)}
    theirs = {name: value for part in [C, ibmmq.CMQCFC, ibmmq.CMQXC] for name, value in vars(part).items() if isinstance(value, int)}
    # Some grow with each release of the interface, and some are for z/OS.
    stable = [name for name in theirs if name.startswith("MQ") and not re.search("CURRENT|LAST_USED|^MQ(CDC|TMC|XP|XC|XWD)_", name)]
    assert len(stable) > 4000
    assert {name: ours.get(name) for name in stable} == {name: theirs[name] % 2**32 for name in stable}
    proves("MQI-1")


def test_every_copybook_has_the_length_of_its_structure(tmp_path):
    lengths = dict(re.findall(r"#define (\w+)_CURRENT_LENGTH (\d+)", (INSTALLATION / "inc" / "cmqc.h").read_text()))
    names = [name for name in lengths if (INSTALLATION / "inc" / "cobcpy64" / f"C{name}V").exists()]
    lines = ["IDENTIFICATION DIVISION.", "PROGRAM-ID. SIZES.", "DATA DIVISION.", "WORKING-STORAGE SECTION."]
    lines += [f"01 ALL-{name}. COPY C{name}V." for name in [*names, "MQCF", "MQX", "MQCFH"]]
    lines += ["PROCEDURE DIVISION.", *(f"    DISPLAY LENGTH OF ALL-{name}." for name in names)]
    (tmp_path / "sizes.cbl").write_text("".join(f"       {line}\n" for line in lines))
    shown = subprocess.check_output([build(str(tmp_path / "sizes.cbl"), tmp_path)], text=True).split()
    assert len(names) > 30
    assert dict(zip(names, shown, strict=True)) == {name: lengths[name] for name in names}
    proves("MQI-1")


def test_a_request_from_c_triggers_a_cobol_server_at_a_linked_broker(broker, make_broker, tmp_path):
    far = make_broker(name="QM2")
    assert mqsc(far, "DEFINE QL(INIT)\nDEFINE QL(SERVICE) TRIGGER TRIGTYPE(FIRST) INITQ(INIT) PROCESS(UPPER)").returncode == 0
    broker.link(far)
    assert mqsc(broker, "DEFINE QREMOTE(UPPER) RNAME(SERVICE) RQMNAME(QM2)").returncode == 0
    commands = tmp_path / "triggers.toml"
    commands.write_text(f'[[command]]\nprocess = "UPPER"\nmqtmc2 = true\nrun = ["{build("server.cbl", tmp_path)}"]\n')
    variables = {**environment(far), "POSTROAD_URL": f"http://127.0.0.1:{far.http_port}"}
    monitor = subprocess.Popen([BINARY, "trigger-monitor", "INIT", "--commands", commands], env=variables)
    try:
        requester = build("requester.c", tmp_path)
        for text in ["first", "second"]:
            assert run(broker, requester, "UPPER", text) == f"MQSTR   {text.upper()}\n"
            eventually(lambda: far.show("queues", "SERVICE")["consumers"], 0)
    finally:
        monitor.kill()
        monitor.wait()
    proves("MQI-1", "MQI-13")


def test_jms_gets_text_and_answers_a_request(broker, name, tmp_path):
    with ThreadPoolExecutor() as pool:
        server = pool.submit(run, broker, *mq.jms(tmp_path), str(broker.amqp_port), name)
        assert run(broker, build("requester.c", tmp_path), name, "Grüße") == "MQSTR   Re: Grüße\n"
        server.result()
    proves("MQI-9")


def test_a_spring_boot_application_asks_an_mqi_service_and_books_with_xa(make_broker, connect, tmp_path):
    [port] = free_ports(1)
    broker = make_broker(f'[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n')
    broker.queues("PRICES", "BOOKINGS")
    manager = connect(broker)
    urls = [f"--shop.url={broker.url}", f"--shop.xa-url=tcp://127.0.0.1:{port}"]
    with ThreadPoolExecutor() as pool:
        shop = pool.submit(run, broker, *mq.jms(tmp_path, "Shop.java"), *urls)
        eventually(lambda: shop.done() and shop.result() or broker.depth("PRICES", "queues"), 1, within=120)
        data, request = mq.get(ibmmq.Queue(manager, "PRICES", IN))
        assert (data, request.Format) == (b"pear", C.MQFMT_STRING)
        reply = ibmmq.MD(Format=C.MQFMT_STRING, MsgType=C.MQMT_REPLY, CorrelId=request.MsgId)
        manager.put1(ibmmq.OD(ObjectName=request.ReplyToQ, ObjectQMgrName=request.ReplyToQMgr), b"3 euros", reply)
        shop.result()
    assert drain(ibmmq.Queue(manager, "BOOKINGS", IN), C.MQGMO_NO_PROPERTIES) == [b"3 euros, committed"]
    proves("MQI-9", "MQI-11")


@pytest.mark.parametrize("standard", ["c89", "c99", "c11", "c17", "c23", "c++98", "c++23"])
def test_the_headers_compile_in_old_and_new_standards(standard):
    includes = "".join(f"#include <{header.name}>\n" for header in sorted((INSTALLATION / "inc").glob("*.h")))
    source = includes + "MQMD md = {MQMD_DEFAULT};\nMQOD od = {MQOD_DEFAULT};\nMQCD cd = {MQCD_CLIENT_CONN_DEFAULT};\n"
    language = "c++" if "++" in standard else "c"
    words = ["cc", f"-x{language}", f"-std={standard}", "-Wall", "-Werror", "-fsyntax-only", f"-I{INSTALLATION}/inc", "-"]
    subprocess.run(words, input=source, text=True, check=True)


def test_the_headers_have_what_other_bindings_need(broker, tmp_path):
    run(broker, build("bindings.c", tmp_path))
    proves("MQI-1")


@pytest.mark.parametrize("count", [600, pytest.param(10_000, marks=pytest.mark.long)])
def test_a_worker_loses_and_repeats_nothing_through_kills(make_broker, connect, tmp_path, count):
    broker, program, chance = make_broker(), build("worker.c", tmp_path), random.Random(66)
    assert mqsc(broker, "DEFINE QL(IN) MAXDEPTH(10000)\nDEFINE QL(OUT) MAXDEPTH(20000)").returncode == 0
    manager = connect(broker)
    queue = ibmmq.Queue(manager, "IN", OUT)
    bodies = [b"%d" % number for number in range(count)]
    for body in bodies:
        put(queue, body, C.MQPMO_SYNCPOINT, Persistence=1)
    manager.commit()
    for victim in ["broker", "worker"] * 5 + [None]:
        with subprocess.Popen([program], env=environment(broker), stdout=subprocess.PIPE, bufsize=0) as worker:
            try:
                for _ in range(chance.randint(count // 60, count // 30) if victim else 0):
                    assert worker.stdout.read(1) == b"."
                if victim == "broker":
                    broker.kill()
                    assert worker.wait(timeout=30) == 1
                    broker.start()
                if victim is None:
                    eventually(lambda: broker.depth("IN", "queues"), 0, within=300)
            finally:
                worker.kill()
    assert drain(ibmmq.Queue(connect(broker), "OUT", IN), C.MQGMO_SYNCPOINT | C.MQGMO_NO_PROPERTIES) == bodies
    proves("MQI-7")


def test_the_samples_of_the_node_binding(broker, manager):
    sample = functools.partial(run_sample, broker)

    def in_queue(name, steps):
        broker.queues(name)
        for step, expected in steps:
            # These samples get while their own put is under way, so it may take a further run to find a message.
            runs = 4 if step in ("amqsprop", "amqsdlh") else 1
            assert any(expected in sample(step, name, "QM1") for _ in range(runs)), step

    def publish():
        subscription = ibmmq.Subscription(manager)
        subscription.sub(topic_string="news", sub_opts=C.MQSO_CREATE | C.MQSO_MANAGED)
        sample("amqspub", "news", "QM1")
        assert hello.encode() in mq.get(subscription.get_sub_queue(), wait=mq.PATIENCE_MS)[0]

    hello = "Hello from Node"
    stories = [
        [("amqsput", "MQPUT successful"), ("amqsbra", hello), ("amqsget", hello)],
        [("amqsputp", "MQPUT successful"), ("amqsgeta", hello)],
        [("amqsput", "MQPUT successful"), ("amqsgetac", hello)],
        [("amqsprop", "helloStringProperty")],
        [("amqsdlh", "DEST.QUEUE"), ("amqsset", "MQSET")],
    ]
    # The subscriber waits only for seconds, so its publication is there before it.
    retained = ibmmq.Topic(manager, topic_string="kept", open_opts=OUT)
    retained.pub(b"retained text", ibmmq.MD(Format=C.MQFMT_STRING), ibmmq.PMO(Options=C.MQPMO_RETAIN))
    with ThreadPoolExecutor(8) as pool:
        running = [pool.submit(in_queue, f"NODE.{number}", steps) for number, steps in enumerate(stories)]
        running.append(pool.submit(publish))
        assert "retained text" in sample("amqssub", "kept", "QM1")
        assert "QM1" in sample("amqsinq", "QM1")
        for each in running:
            each.result()
    proves("MQI-1", "MQI-17")


@pytest.fixture
def own_network(monkeypatch):
    """Whether the test runs in a network namespace, where every port is its own."""
    monkeypatch.setenv("no_proxy", "*")
    machines = Machines()
    yield not machines.missing
    machines.end()


def test_the_node_samples_that_log_in(broker, make_broker, own_network, tmp_path):
    assert broker.shell(f"cd {tmp_path}; postroad init").returncode == 0
    issuer, dispenser, [tls_port] = Issuer(tmp_path), Issuer(tmp_path / "tls"), free_ports(1)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "tls/broker.pem", tmp_path / "tls/broker.key")
    dispenser.server.socket = context.wrap_socket(dispenser.server.socket, server_side=True)
    dispenser.pages["token"] = {"access_token": issuer.token("ops")}
    listener = '[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{}"\n'.format
    secure = make_broker(
        f'{listener(1414) if own_network else ""}{listener(tls_port)}tls = true\n{issuer.table}'
        f'[tls]\ncertificate = "{tmp_path}/tls/broker.pem"\nkey = "{tmp_path}/tls/broker.key"\n'
        '[[user]]\nname = "mqguest"\ngroups = ["admin"]\npassword = "passw0rd!Passw0rd"\n'
    )
    (secure.folder / "mykey.pem").write_text((tmp_path / "tls/ca.pem").read_text())
    run_sample(secure, "amqsconntls", "QM1", f"localhost({tls_port})")
    token_server = ["-host", "127.0.0.1", "-port", str(dispenser.server.server_port), "-clientSecret", "secret"]
    run_sample(secure, "amqsjwt", "-connection", f"127.0.0.1({secure.amqp_port})", *token_server)
    if own_network:
        run_sample(secure, "amqsconn")
    else:
        warnings.warn("amqsconn was not run: it connects to port 1414, which is ours only in a network namespace", stacklevel=1)
    issuer.end()
    dispenser.end()
    proves("MQI-3")
