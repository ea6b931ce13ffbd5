"""Properties, headers and link options of other brokers take effect on every listener."""

import proton

from harness import symbol
from harness.sites import YEAR_2100
from harness.stomp import Program
from test_queued_publications import Program as QueuedProgram


def test_a_stomp_message_gets_a_timestamp(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    Program(broker).send("/queue/jobs", "job")
    assert len(broker.connect().receiver("jobs", selector="JMSTimestamp > 0").drain()) == 1


def test_duplicate_ids_and_delivery_times_apply(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    sender = broker.connect().sender("jobs")
    sender.send_all(["first", "again"], properties={"_AMQ_DUPL_ID": "k"})
    for name in ["_AMQ_SCHED_DELIVERY", "AMQ_SCHEDULED_TIME"]:
        sender.send(name, properties={name: YEAR_2100})
    sender.send("delayed", properties={"AMQ_SCHEDULED_DELAY": 3_600_000})
    Program(broker).send("/queue/jobs", "stomp", AMQ_SCHEDULED_TIME=YEAR_2100)
    assert [message.body for message in broker.connect().receiver("jobs").drain()] == ["first"]
    assert broker.show("queues", "jobs")["scheduled"] == 4


def test_each_spelling_of_the_retain_property_applies(make_broker):
    client = make_broker().connect()
    asks = {"plain": {"JMS_IBM_Retain": 1}, "capital": {"retain_publication": "True"}, "activemq": {"ActiveMQ.Retain": True}}
    for name, properties in asks.items():
        client.sender(f"state/{name}", capability="topic").send(name, properties=properties)
    receiver = client.receiver("state/#", capability="topic")
    client.sender("state/end", capability="topic").send("end")
    assert sorted(iter(lambda: receiver.receive().body, "end")) == ["activemq", "capital", "plain"]


def test_a_group_property_sets_the_group_over_rest(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    broker.api.must("POST", "messages", body={"to": "jobs", "body": "job", "properties": {"JMSXGroupID": "g"}})
    assert broker.connect().receiver("jobs").receive().wire.group_id == "g"


def test_a_stomp_name_without_a_prefix_is_a_topic_if_only_a_topic_has_it(make_broker):
    broker = make_broker(auto_create=True)
    broker.connect().receiver("topic://orders")
    Program(broker).send("orders", "job", persistent="true")
    assert [message.body for message in broker.connect().receiver("queue://orders").drain()] == []


def test_stomp_headers_have_types_and_set_message_fields(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    program, client = Program(broker), broker.connect()
    program.send("/queue/jobs", "job", size="7", _AMQ_GROUP_ID="g", timestamp=YEAR_2100, **{"amq-msg-type": "TEXT"})
    selected = client.receiver("jobs", browse=True, selector="size > 5").drain()
    message = client.receiver("jobs").receive()
    program.send("/topic/state", "retained", retain="true")
    program.subscribe("/topic/state", **{"activemq.retroactive": "false"})
    program.send("/topic/state", "live")
    assert (len(selected), message.body, message.wire.group_id, message.wire.creation_time) == (1, "job", "g", YEAR_2100 / 1000)
    assert program.receive().body == "live"


def test_a_consumer_priority_applies_and_a_dynamic_queue_outlasts_a_detach(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    client = broker.connect()
    client.receiver("jobs", credit=9)
    preferred = client.receiver("jobs", credit=9, properties={symbol("rabbitmq:priority"): proton.int32(5)})
    sender = client.sender("jobs")
    for number in range(4):
        sender.send(number)
    dynamic = client.receiver(None, dynamic=True)
    name = dynamic.address.partition("@")[0]
    dynamic.detach()
    assert (len(preferred.drain()), broker.api.call("GET", "queues", name).status) == (4, 200)


def test_options_and_folders_of_queued_publications_apply(make_broker):
    program = QueuedProgram(make_broker(), "prices")
    listener = program.listen()
    program.subscribe(b"MQPSRegOpts NonPers")
    program.publish(b"<mcd><Type>quote</Type></mcd>")
    assert (program.queue.receive().wire.durable, listener.receive().wire.subject) == (False, "quote")


def test_a_delay_shifts_the_expiry_time(make_broker):
    broker = make_broker()
    broker.queues("later")
    program = Program(broker)
    expires = 4_000_000_000_000
    program.send("/queue/later", "reminder", expires=str(expires), AMQ_SCHEDULED_DELAY="50")
    program.subscribe("/queue/later")
    assert int(program.receive().headers["expires"]) - expires == 50
