"""Queued publish/subscribe as IBM's manual describes it: what a publisher's header says reaches the subscriber."""

import re
import struct

import pytest

from harness import eventually, proves
from harness.headers import rows

CONTROL, STREAM = "SYSTEM.BROKER.CONTROL.QUEUE", "SYSTEM.BROKER.DEFAULT.STREAM"
LATIN = struct.pack(">2I", 546, 819) + b"MQSTR   "


def rfh1(text, description=LATIN):
    text += b" " * (-len(text) % 4)
    return b"RFH " + struct.pack(">2I", 1, 32 + len(text)) + description + bytes(4) + text


def rfh2(*folders, description=LATIN):
    padded = [folder + b" " * (-len(folder) % 4) for folder in folders]
    rest = b"".join(struct.pack(">I", len(folder)) + folder for folder in padded)
    return b"RFH " + struct.pack(">2I", 2, 36 + len(rest)) + description + struct.pack(">2I", 0, 1208) + rest


class Program:
    """A queued program with a queue and a topic of one name. All its commands go to one queue, which keeps their order."""

    def __init__(self, broker, name):
        broker.api.must("PUT", "queues", name, body={})
        self.name, self.client = name.encode(), broker.connect()
        self.commands, self.queue = self.client.sender(CONTROL), self.client.receiver(name, credit=20)

    def put(self, body, **fields):
        self.commands.send(body, inferred=True, **{"durable": True, **fields})

    def command(self, name, more=b"", data=b"", **fields):
        self.put(rfh1(b"MQPSCommand %s MQPSTopic %s %s" % (name, self.name, more)) + data, **fields)

    def subscribe(self, more=b"", **fields):
        self.command(b"RegSub", b"MQPSQName %s %s" % (self.name, more), **fields)

    def publish(self, *folders, **fields):
        self.put(rfh2(b"<psc><Command>Publish</Command><Topic>%s</Topic></psc>" % self.name, *folders) + b"data", **fields)

    def listen(self, **options):
        return self.client.receiver(self.name.decode(), credit=20, capability="topic", **options)

    def body(self):
        return bytes(self.queue.receive().body)


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    return make_shared_broker()


@pytest.fixture
def program(shared, request):
    return Program(shared, request.node.name[5:45])


def test_fields_and_the_description_of_the_data_are_passed_on(program):
    program.subscribe()
    passed = b'MQPSStringData "3 : 1" MQPSIntData 3 MQPSStringData b MQPSSeqNum 7 MQPSPubTime 2026122620000000 Own yes'
    program.command(b"Publish", passed + b" MQPSPubOpts NoReg\0 MQPSTopic \xff", b"gr\xfc\xdf")
    assert program.body() == rfh1(b"MQPSCommand Publish MQPSTopic %s %s" % (program.name, passed)) + b"gr\xfc\xdf"
    program.command(b"Publish")
    assert re.search(rb"MQPSPubTime 20\d{14} *$", program.body())
    proves("QC-4", "QC-14")


def test_folders_reach_queued_subscribers_and_properties_all(program):
    topic = b"<Topic>%s</Topic>" % program.name
    folders = [b"<mcd><Msd>xml</Msd></mcd>", b'<usr><region>eu</region><amount dt="i4">150</amount></usr>']
    selecting = program.client.receiver(program.name.decode(), credit=1, capability="topic", selector="amount > 100")
    program.put(rfh2(b"<psc><Command>RegSub</Command>%s<QName>%s</QName></psc>" % (topic, program.name)))
    command = b"<psc><Command>Publish</Command>%s<PubTime>2026122620000000</PubTime></psc>" % topic
    program.put(rfh2(folders[0], command, description=LATIN[:8] + b"MQHRF2  ") + rfh2(folders[1]) + b"<a/>")
    assert program.body() == rfh2(command, *folders) + b"<a/>"
    message = selecting.receive()
    assert (bytes(message.body), message.properties) == (b"<a/>", {"region": "eu", "amount": 150})
    proves("QC-14")


def test_nil_is_a_null(program):
    reader = program.listen()
    for declared in (b"", b' xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'):
        program.publish(b"<usr%s><a>1</a><n xsi:nil='true'></n></usr>" % declared)
        assert reader.receive().properties == {"a": "1", "n": None}
    proves("QC-14")


def test_jms_and_mcd_set_the_fields_of_the_publication(program):
    reader = program.listen(selector="JMSType = 'T'")
    mcd = b"<mcd><Msd>jms_text</Msd><Type>T</Type></mcd>"
    jms = b"<jms><Cid>c</Cid><Rto>%s</Rto><Gid>g</Gid><Seq dt='i4'>2</Seq><Tms>5000</Tms></jms>"
    for written, reply_to in ((b"queue:///R?targetClient=1", "R"), (b"queue://B/R", "R@B"), (b"topic://r/1", "topic://r/1")):
        program.publish(mcd, jms % written, reply_to=program.name.decode(), correlation_id="own")
        assert b"<Completion>ok<" in program.body()
        got = reader.receive().wire
        assert (got.correlation_id, got.reply_to, got.group_id, got.group_sequence, got.creation_time) == ("c", reply_to, "g", 2, 5)
        assert bytes(got.body) == b"data"
    program.publish(mcd, b"<jms><Cid>ID:414d5120</Cid></jms>", correlation_id=b"AMQ ")
    assert reader.receive().wire.correlation_id == b"AMQ "
    proves("QC-14")


def test_a_reply_to_in_the_folder_leads_back_over_a_link(make_network):
    net = make_network(["AB"])
    reader = Program(net["A"], "far").listen()
    sender = net["B"].connect().sender(f"{CONTROL}@A")
    body = rfh2(b"<psc><Command>Publish</Command><Topic>far</Topic></psc>", b"<jms><Rto>queue:///R</Rto><Dlv>2</Dlv></jms>")
    for own, expected in (("ACK", "R@B"), (None, None)):
        sender.send(body, inferred=True, durable=True, reply_to=own)
        assert reader.receive().wire.reply_to == expected
    eventually(lambda: re.findall(r"jms\.\w+(?= has no effect)", net["A"].tail(1_000)), ["jms.Rto"])


def test_dereg_all_keeps_to_its_stream(program, shared):
    for stream in (b"S1", b"S2"):
        shared.api.must("PUT", "streams", stream.decode(), body={})
        program.subscribe(b"MQPSStreamName " + stream)
    all_of = b"MQPSCommand DeregSub MQPSQName %s MQPSRegOpts DeregAll" % program.name
    program.put(rfh1(all_of + b" MQPSStreamName S2"))
    for stream in (b"S2", b"S1"):
        program.command(b"Publish", b"MQPSStreamName " + stream, stream)
    assert program.body().endswith(b"S1")
    program.put(rfh1(all_of))
    program.command(b"Publish", b"MQPSStreamName S1", b"late")
    program.subscribe()
    program.command(b"Publish", data=b"last")
    assert program.body().endswith(b"last")
    eventually(lambda: "DeregAll specifies no stream" in shared.tail(1_000))
    proves("QC-9")


def test_what_has_no_effect_is_accepted_with_one_warning(broker):
    program = Program(broker, "answers")

    def ask(command, fields, *folders):
        psc = f"<psc><Command>{command}</Command><Topic>{command}</Topic>{fields}</psc>"
        program.put(rfh2(psc.encode(), *folders), reply_to="answers")
        assert b"<Completion>ok<" in program.body()

    cases = {
        "QMgrName": ("RegSub", "<QMgrName>NOWHERE</QMgrName>"),
        "CorrelAsId": ("RegSub", "<RegOpt>CorrelAsId</RegOpt>"),
        "SubUserData": ("RegSub", "<SubUserData>a</SubUserData>"),
        "an additional persistence option": ("RegSub", "<RegOpt>Pers</RegOpt><RegOpt>NonPers</RegOpt>"),
        "RetainPub": ("RegSub", "<RegOpt>RetainPub</RegOpt>"),
        "QName": ("Publish", "<QName>a</QName>"),
        "a folder that is not valid XML": ("Publish", "", b"<usr><a></usr>"),
        "a damaged folder": ("Publish", "", b"<usr>\xff</usr>"),
        "a group in a folder": ("Publish", "", b"<usr><a><b>1</b></a></usr>"),
        "a broker command in a header": ("Publish", "", b"<usr><AMQ_SCHEDULED_DELAY>9</AMQ_SCHEDULED_DELAY></usr>"),
        "mcd.Msd": ("Publish", "", b"<mcd><Msd>jms_text</Msd></mcd>"),
        "an element outside usr": ("Publish", "", b"<mqext><Dly>5</Dly></mqext>"),
        "jms.Rto": ("Publish", "", b"<jms><Rto>queue:///</Rto></jms>"),
        "jms.Seq or jms.Tms": ("Publish", "", b"<jms><Seq>x</Seq></jms>"),
        "jms.Exp, jms.Pri or jms.Dlv": ("Publish", "", b"<jms><Pri>7</Pri></jms>"),
    }
    for case in [*cases.values()] * 2:
        ask(*case)
    ask("RegSub", "<RegOpt>Local</RegOpt><RegOpt>NewPubsOnly</RegOpt>")
    ask("Publish", "<SeqNum>1</SeqNum><UserId>last</UserId>")
    eventually(lambda: "UserId has no effect" in broker.tail(1_000))
    log = broker.tail(1_000)
    assert {part: log.count(f"{part} has no effect") for part in cases} == dict.fromkeys(cases, 1)
    assert log.count("has no effect") == len(cases) + 1
    proves("QC-8", "QC-14")


def test_binary_correlation_ids_tell_subscribers_apart(program):
    first, second = b"\xff" + b"A" * 23, b"\0" * 23 + b"\1"
    for identity in (first, second):
        program.subscribe(b"MQPSRegOpts CorrelAsId", correlation_id=identity)
    program.command(b"Publish", data=b"1")
    assert {bytes(message.wire.correlation_id) for message in program.queue.take(2)} == {first, second}
    program.put(rfh1(b"MQPSCommand DeregSub MQPSQName %s MQPSRegOpts CorrelAsId MQPSRegOpts DeregAll" % program.name), correlation_id=first)
    for data in (b"2", b"3"):
        program.command(b"Publish", data=data)
    assert [(bytes(each.wire.correlation_id), bytes(each.body)[-1:]) for each in program.queue.take(2)] == [(second, b"2"), (second, b"3")]
    proves("QC-9")


def test_a_binary_correlation_id_that_is_too_long_gets_a_warning(program, shared):
    for identity in (b"\xff" * 257, b"\xfe" * 257):
        program.subscribe(b"MQPSRegOpts CorrelAsId", correlation_id=identity)
    for data in (b"1", b"2"):
        program.command(b"Publish", data=data)
    assert [program.body()[-1:] for _ in range(2)] == [b"1", b"2"]
    eventually(lambda: bool(re.search(f"CorrelAsId has no effect.*256 bytes.*{program.name.decode()}", shared.tail(1_000))))


def test_only_retained_publications_are_marked_and_persistence_is_chosen(program):
    program.command(b"Publish", b"MQPSPubOpts RetainPub MQPSStringData old", durable=False)
    program.subscribe(b"MQPSRegOpts InformIfRet MQPSRegOpts Pers")
    old = program.queue.receive()
    assert old.wire.durable and b"MQPSPubOpts IsRetainedPub MQPSStringData old" in bytes(old.body)
    program.command(b"Publish", b"MQPSPubOpts RetainPub")
    assert b"IsRetainedPub" not in program.body()
    proves("QC-8")


def test_report_options_choose_the_answers(program):
    def ask(options, number, report):
        fields = {"reply_to": program.name.decode(), "id": f"id{number}", "correlation_id": f"own{number}"}
        program.command(b"Publish", options, properties={"postroad_report": report}, **fields)

    ask(b"", 1, "nan")
    ask(b"MQPSPubOpts Wrong", 2, "nan")
    ask(b"MQPSPubOpts Wrong", 3, "pan")
    ask(b"", 4, "pan, pass-correl-id")
    answers = [(each.wire.correlation_id, re.search(rb"MQPSReason (\d+)", bytes(each.body))[1]) for each in program.queue.take(2)]
    assert answers == [("id2", b"3084"), ("own4", b"0")]
    proves("QC-11")


@pytest.mark.parametrize("verdict", ["works", "warning", "refused"])
def test_the_options_of_the_manual_are_taken_or_refused(shared, verdict):
    program = Program(shared, verdict)
    for number, row in enumerate(rows("IBM MQ: queued commands", verdict)):
        name, value = row.split(":")
        command, reason = {"PubOpt": ("Publish", "3084"), "DelOpt": ("DeletePub", "3087")}.get(name, ("RegSub", "3083"))
        folder = f"<psc><Command>{command}</Command><Topic>row/{number}</Topic><{name}>{value}</{name}></psc>"
        program.put(rfh2(folder.encode()), reply_to=verdict, correlation_id="own")
        expected = "<Completion>ok<" if verdict != "refused" else f"<Reason>{reason}<"
        assert expected.encode() in program.body(), row
        if verdict == "warning":
            part = value if name == "RegOpt" else name
            eventually(lambda part=part: f"{part} has no effect" in shared.tail(1_000))
