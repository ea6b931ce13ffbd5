"""Properties, other protocols' clients, topics and callbacks, under the Python binding."""

import queue as threads

import ibmmq
import pytest
from mq import IN, OUT, PATIENCE_MS, C, drain, get, put, reason

from harness.spec import proves

MANAGED = C.MQSO_CREATE | C.MQSO_MANAGED


def put_with(manager, queue, body, **properties):
    handle = ibmmq.MessageHandle(manager)
    for key, value in properties.items():
        typed = {"property_type": C.MQTYPE_INT32, "value_length": 4} if isinstance(value, int) else {}
        handle.properties.set(key, value, **typed)
    queue.put(body, ibmmq.MD(Format=C.MQFMT_STRING), ibmmq.PMO(Version=3, OriginalMsgHandle=handle.msg_handle))


def subscribe(manager, topic, options=MANAGED, name=None, to=None, **fields):
    descriptor = ibmmq.SD(Options=options, **fields)
    descriptor.set_vs("ObjectString", topic)
    if name:
        descriptor.set_vs("SubName", name)
    subscription = ibmmq.Subscription(manager)
    subscription.sub(sub_desc=descriptor, sub_queue=to)
    return subscription


def publish(manager, topic, body, options=0):
    opened = ibmmq.Topic(manager, topic_string=topic, open_opts=OUT)
    opened.pub(body, ibmmq.MD(Format=C.MQFMT_STRING), ibmmq.PMO(Options=options))
    opened.close()


def test_properties_arrive_in_a_handle_as_rfh2_or_not_at_all(manager, queue):
    for _ in range(3):
        put_with(manager, queue, b"body", colour="red", size=7)
    handle = ibmmq.MessageHandle(manager)
    options = ibmmq.GMO(Version=4, Options=C.MQGMO_PROPERTIES_IN_HANDLE, MsgHandle=handle.msg_handle)
    assert queue.get(100, ibmmq.MD(), options) == b"body"
    assert (handle.properties.get("colour"), handle.properties.get("size")) == ("red", 7)
    assert get(queue, C.MQGMO_NO_PROPERTIES)[0] == b"body"
    body, descriptor = get(queue, C.MQGMO_PROPERTIES_FORCE_MQRFH2)
    assert descriptor.Format == C.MQFMT_RF_HEADER_2
    assert b"<colour>red</colour>" in body and body.endswith(b"body")
    put(queue, body, Format=descriptor.Format)
    assert queue.get(100, ibmmq.MD(), options) == b"body"
    assert handle.properties.get("size") == 7
    proves("MQI-11")


def test_a_selection_string_filters(manager, queue, name):
    for size in [1, 9]:
        put_with(manager, queue, b"%d" % size, size=size)
    descriptor = ibmmq.OD(Version=4, ObjectName=name.encode())
    descriptor.set_vs("SelectionString", "size > 5")
    assert drain(ibmmq.Queue(manager, descriptor, IN), C.MQGMO_NO_PROPERTIES) == [b"9"]
    descriptor.set_vs("SelectionString", "size >")
    with reason(C.MQRC_SELECTOR_SYNTAX_ERROR):
        ibmmq.Queue(manager, descriptor, IN)


def test_amqp_clients_exchange_text_properties_and_ids(broker, manager, queue, name):
    put_with(manager, queue, "Grüße".encode(), size=7)
    client = broker.connect()
    receiver = client.receiver(name, credit=1)
    message = receiver.receive()
    message.accept()
    receiver.close()
    assert (message.body, message.properties["size"]) == ("Grüße", 7)
    broker.queues("ANSWERS")
    client.sender(name).send("ping", id="an id that is longer than twenty-four bytes", reply_to="ANSWERS")
    body, request = get(queue)
    assert (body, request.Format, request.MsgType) == (b"ping", C.MQFMT_STRING, C.MQMT_REQUEST)
    manager.put1(ibmmq.OD(ObjectName=request.ReplyToQ, ObjectQMgrName=request.ReplyToQMgr), b"pong", ibmmq.MD(CorrelId=request.MsgId))
    selector = "JMSCorrelationID = 'an id that is longer than twenty-four bytes'"
    assert bytes(client.receiver("ANSWERS", credit=1, selector=selector).receive().body) == b"pong"
    proves("MQI-9")


def test_wildcards_and_retained_publications(manager):
    publish(manager, "price/fruit/pear", b"old", C.MQPMO_RETAIN)
    everything = subscribe(manager, "price/#")
    new = subscribe(manager, "price/+/pear", MANAGED | C.MQSO_NEW_PUBLICATIONS_ONLY)
    publish(manager, "price/fruit/pear", b"pear")
    publish(manager, "price/fruit/plum", b"plum")
    assert drain(everything.get_sub_queue(), C.MQGMO_NO_PROPERTIES) == [b"old", b"pear", b"plum"]
    assert drain(new.get_sub_queue(), C.MQGMO_NO_PROPERTIES) == [b"pear"]
    proves("MQI-15", "AM-22")


@pytest.mark.parametrize("topic", ["news", "news/#"])
def test_a_durable_subscription_outlives_its_connection(connect, topic):
    first, second = connect(), connect()
    # The binding closes a subscription that is not referenced.
    subscription = subscribe(first, topic, MANAGED | C.MQSO_DURABLE, "READER")
    resume = C.MQSO_RESUME | C.MQSO_MANAGED | C.MQSO_DURABLE
    with reason(C.MQRC_SUBSCRIPTION_IN_USE):
        subscribe(second, topic, resume, "READER")
    subscription.close(close_sub_queue=True)
    first.disconnect()
    publish(second, "news", b"missed")
    with reason(C.MQRC_SUB_ALREADY_EXISTS):
        subscribe(second, topic, MANAGED | C.MQSO_DURABLE, "READER")
    subscription = subscribe(second, topic, resume, "READER")
    assert drain(subscription.get_sub_queue(), C.MQGMO_NO_PROPERTIES) == [b"missed"]
    subscription.close(C.MQCO_REMOVE_SUB, close_sub_queue=True)
    with reason(C.MQRC_NO_SUBSCRIPTION):
        subscribe(second, topic, resume, "READER")
    proves("MQI-15")


def test_a_subscription_delivers_to_the_applications_queue(manager, queue):
    subscription = subscribe(manager, "own", C.MQSO_CREATE | C.MQSO_DURABLE, "OWN", queue)
    publish(manager, "own", b"one")
    assert get(queue, C.MQGMO_NO_PROPERTIES, PATIENCE_MS)[0] == b"one"
    subscription.close(C.MQCO_REMOVE_SUB)
    publish(manager, "own", b"two")
    assert drain(queue) == []


def test_a_subscription_may_have_the_default_level_of_pymqi(manager):
    subscription = subscribe(manager, "level", SubLevel=0)
    publish(manager, "level", b"one")
    assert get(subscription.get_sub_queue(), C.MQGMO_NO_PROPERTIES, PATIENCE_MS)[0] == b"one"


def test_a_callback_gets_messages_until_it_is_stopped(manager, queue, connect, name):
    seen = threads.Queue()

    def callback(msg, cbc, **_):
        if cbc.CallType == C.MQCBCT_MSG_REMOVED:
            manager.commit()
            seen.put(bytes(msg))

    options = ibmmq.GMO(Options=C.MQGMO_SYNCPOINT | C.MQGMO_WAIT, WaitInterval=C.MQWI_UNLIMITED)
    queue.cb(operation=C.MQOP_REGISTER, cbd=ibmmq.CBD(CallbackFunction=callback), md=ibmmq.MD(), gmo=options)
    manager.ctl(C.MQOP_START, ibmmq.CTLO())
    sender = ibmmq.Queue(connect(), name, OUT)
    for body in [b"a", b"b"]:
        put(sender, body)
        assert seen.get(timeout=20) == body
    with reason(C.MQRC_HCONN_ASYNC_ACTIVE):
        put(queue, b"")
    manager.ctl(C.MQOP_STOP, ibmmq.CTLO())
    put(sender, b"c")
    manager.backout()
    assert drain(ibmmq.Queue(connect(), name, IN)) == [b"c"]
    proves("MQI-17", "MQI-14")


def test_a_closed_subscription_keeps_its_backlog_for_the_queue_handle(manager):
    subscription = subscribe(manager, "last")
    publish(manager, "last", b"before")
    subscription.close()
    assert drain(subscription.get_sub_queue(), C.MQGMO_NO_PROPERTIES) == [b"before"]
    publish(manager, "last", b"after")
    assert drain(subscription.get_sub_queue()) == []


def test_a_callback_waits_while_gets_are_inhibited(broker, manager, queue, connect, name):
    seen = threads.Queue()
    descriptor = ibmmq.CBD(CallbackFunction=lambda cbc, **_: seen.put(cbc.Reason))
    options = ibmmq.GMO(Options=C.MQGMO_WAIT, WaitInterval=C.MQWI_UNLIMITED)
    queue.cb(operation=C.MQOP_REGISTER, cbd=descriptor, md=ibmmq.MD(), gmo=options)
    manager.ctl(C.MQOP_START, ibmmq.CTLO())
    other = ibmmq.Queue(connect(), name, OUT | C.MQOO_SET)
    put(other, b"")
    assert seen.get(timeout=20) == C.MQRC_NONE
    other.set({C.MQIA_INHIBIT_GET: 1})
    assert seen.get(timeout=20) == C.MQRC_GET_INHIBITED
    put(other, b"")
    other.set({C.MQIA_INHIBIT_GET: 0})
    assert seen.get(timeout=20) == C.MQRC_NONE
    proves("MQI-17", "AM-22")


def test_a_message_that_is_not_valid_amqp_does_not_block_its_queue(broker, queue, name):
    invalid_text = b"\x00\x53\x77\xa1\x02\xff\xfe"
    sender = broker.connect().sender(name)
    sender.start(raw=invalid_text)
    sender.send("next")
    assert drain(queue, C.MQGMO_NO_PROPERTIES) == [invalid_text, b"next"]
