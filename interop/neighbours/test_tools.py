"""ActiveMQ's management interfaces, on Postroad and on ActiveMQ with Jolokia."""

import json
import pathlib
import subprocess
import time

import pytest
from harness import proves
from harness.ports import free_ports
from harness.tools import BROKER, DEFAULTS, SETTINGS, Tools, queue, topic
from sites import JAVA, ActiveMq, Jvm, Postroad, class_path, leave, until

HERE = pathlib.Path(__file__).parent
# The long test checks that ActiveMQ prints the same.
OVER_OPENWIRE = """\
one queue: [[request, localhost, queue://s.a, 2, 2, 0, 0, 0, 1, 1]]
wildcard: [[request, null, null], [request, queue://s.a, 2], [request, queue://s.b c, 1]]
no queue: []
subscription: [s.a, colour = 'red', 1000]]
types of Destination.s.a: LLILDL
types of Broker: LLILD-
jobs: [first queue://jobs 1000000, second queue://jobs 2000000, third topic://alarms 9000000]
early jobs: [first queue://jobs 1000000, second queue://jobs 2000000]
after REMOVE: [second queue://jobs 2000000, third topic://alarms 9000000]
after a limited REMOVEALL: [third topic://alarms 9000000]
destroy with a consumer: refused
destroy with a subscription: refused
destroy: [done, done]
left: [[request, queue://s.b c]]
producer: [topic://ActiveMQ.Advisory.Producer.Queue.a.bad ProducerInfo 1, topic://ActiveMQ.Advisory.Producer.Queue.a.bad RemoveInfo 0]
dead letter: topic://ActiveMQ.Advisory.MessageDLQd.Queue.a.bad ActiveMQTextMessage poison null
expired: topic://ActiveMQ.Advisory.Expired.Queue.a.old ActiveMQTextMessage old null
left connection: true
jobs at the end: []"""
WITH_PERMISSIONS = """\
statistics: [[request, queue://pay.in]]
statistics without view: denied
broker: denied
reply to a foreign queue: denied
jobs: [[pay.in queue://pay.in 1000000], denied]
foreign job: denied
after REMOVEALL: [hr.in queue://hr.in 1000000]
destroy: [denied, denied, done]
dead letters: [topic://ActiveMQ.Advisory.MessageDLQd.Queue.pay.bad null null, \
topic://ActiveMQ.Advisory.MessageDLQd.Queue.pay.bad ActiveMQTextMessage poison null]
connections: [pay, pay]"""
GRANTS = {"pay": ["view", "send", "receive", "browse", "manage"], "watcher": ["view"], "blind": ["send"]}
EXPIRES_SOON = """<managementContext><managementContext createConnector="false"/></managementContext>
<destinationPolicy><policyMap><policyEntries>
<policyEntry queue=">" expireMessagesPeriod="200"/></policyEntries></policyMap></destinationPolicy>"""
COUNTS = [
    "Name",
    "QueueSize",
    "EnqueueCount",
    "DequeueCount",
    "DispatchCount",
    "InFlightCount",
    "ExpiredCount",
    "ConsumerCount",
    "ProducerCount",
]
OF_SUBSCRIPTIONS = [
    "ClientId",
    "SubscriptionName",
    "DestinationName",
    "Selector",
    "Active",
    "PendingQueueSize",
    "DispatchedQueueSize",
    "DispatchedCounter",
    "EnqueueCounter",
    "DequeueCounter",
]
TOTALS = ["BrokerName", "TotalMessageCount", "TotalEnqueueCount", "TotalDequeueCount", "TotalConsumerCount", "CurrentConnectionsCount"]
LISTS = ["Queues", "Topics", "DurableTopicSubscribers", "InactiveDurableTopicSubscribers"]
HEADERS = ["Text", "JMSDestination", "JMSCorrelationID", "JMSType", "JMSPriority", "JMSDeliveryMode"]


def postroad(stack, folder, config=""):
    broker = Postroad(folder, "A", DEFAULTS + config, SETTINGS)
    stack.callback(broker.end)
    return broker.start()


def activemq(stack, folder, attributes):
    broker = ActiveMq("localhost", EXPIRES_SOON, "<plugins><statisticsBrokerPlugin/></plugins>", attributes=attributes, jmx=True)
    (broker.http_port,) = free_ports(1)
    agent = f"-javaagent:{class_path('tools')}=host=127.0.0.1,port={broker.http_port},agentContext=/api/jolokia,discoveryEnabled=false"
    jvm = Jvm(folder, broker, options=[agent])
    stack.callback(jvm.kill)
    jvm.start().await_ready()
    return broker


def probe(broker, mode):
    command = [*JAVA, "-cp", class_path(), str(HERE / "Tools.java"), f"tcp://127.0.0.1:{broker.port}", mode]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    return [line[2:] for line in done.stdout.splitlines() if line.startswith("= ")]


def test_clients_manage_the_broker_over_openwire(stack, tmp_path):
    broker = postroad(stack, tmp_path)
    assert probe(broker, "all") == OVER_OPENWIRE.splitlines()
    assert not [it["name"] for it in broker.api.must("GET", "queues")["items"] if it["name"].startswith("ActiveMQ.S")]
    proves("AMT-5", "AMT-6", "AMT-7")


def test_permissions_and_the_audit_log_apply_over_openwire(stack, tmp_path):
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n'
    for name, allowed in GRANTS.items():
        users += f'[[user]]\nname = "{name}"\npassword = "p"\ngroups = ["{name}"]\n'
        users += f'[[authority]]\nwho = "group:{name}"\nqueue = "pay.>"\nallow = {allowed}\n'
    # A user with no right to send or receive anywhere gets no replies (AU-16).
    users += '[[authority]]\nwho = "group:watcher"\nqueue = "own"\nallow = ["receive"]\n'
    broker = postroad(stack, tmp_path, users)
    assert probe(broker, "permissions") == WITH_PERMISSIONS.splitlines()
    changes = [json.loads(line) for line in (broker.data / "audit.jsonl").read_text().splitlines()]
    assert [(it["user"], it["protocol"], it["resource"], it["count"]) for it in changes] == [
        ("pay", "openwire", "queue://pay.in", 1),
        ("pay", "openwire", "queue://pay.in", None),
    ]
    proves("AMT-8")


@pytest.mark.long
def test_activemq_answers_the_same_over_openwire(stack, tmp_path):
    assert probe(activemq(stack, tmp_path, 'schedulerSupport="true"'), "all") == OVER_OPENWIRE.splitlines()


def make_history(at, broker):
    """Sends, consumes, expires and subscribes, and leaves one connection with unacknowledged messages."""
    tools = Tools(broker.http_port)
    # In Postroad a publication alone creates no topic (TT-3).
    tools.run(BROKER, "addTopic", "unheard")
    offline = at(broker, **{"client-id": "offline"})
    offline.subscribe("/topic/prices", selector="n = '1'", **{"activemq.subscriptionName": "some"})
    leave(offline)
    program = at(broker, **{"client-id": "app:1"})
    program.subscribe("/topic/prices", ack="client-individual", **{"activemq.subscriptionName": "all"})
    for number in range(5):
        for name in ["/topic/prices", "/topic/unheard", "/queue/idle", "/queue/a:b", "/queue/work"]:
            headers = {"n": str(number), "correlation-id": "c", "type": "t", "priority": "4"}
            program.send(name, f"text {number}", persistent="true", **headers)
    publications = [program.receive() for _ in range(5)]
    program.subscribe("/queue/work", ack="client-individual")
    for frame in publications[:2] + [program.receive() for _ in range(5)][:3]:
        program.do("ACK", id=frame.headers["ack"])
    program.send("/queue/stale", "x", persistent="true", expires=str(int(time.time() * 1000) + 2000))
    until(lambda: tools.read(queue("stale"), "ExpiredCount", "QueueSize"), {"ExpiredCount": 1, "QueueSize": 0})
    return tools


def comparable(response):
    """A response without its time, its texts of errors, and the order of its lists."""

    def ordered(value):
        if isinstance(value, dict):
            return {key: ordered(item) for key, item in value.items()}
        if isinstance(value, str):
            # ActiveMQ marks the selectors of STOMP so.
            return value.removeprefix("convert_string_expressions:")
        return sorted(map(ordered, value), key=json.dumps) if isinstance(value, list) else value

    return {**ordered(response), **{key: type(response[key]) for key in ["timestamp", "error"] if key in response}}


def readings(tools):
    reads = [
        (queue("*"), COUNTS),
        (topic("*"), COUNTS),
        (queue("a_b"), "QueueSize"),
        (queue("w?rk"), ["Name", "Unknown"]),
        (BROKER, TOTALS),
        (BROKER, LISTS),
        (f"{topic('prices')},endpoint=Consumer,*", OF_SUBSCRIPTIONS),
        (topic("prices"), "Subscriptions"),
        (queue("none"), "Name"),
        (queue("none*"), "Name"),
        (queue("work"), "Unknown"),
        (queue("w*"), "Unknown"),
    ]
    bulk = [{"type": "read", "mbean": bean, "attribute": names} for bean, names in reads]
    bulk.append({"type": "search", "mbean": "org.apache.activemq:destinationName=*,destinationType=*,brokerName=*,type=Broker"})
    urls = [f"read/{queue('work')}/QueueSize", f"read/{queue('w*')}/Name?canonicalNaming=false", "read/nonsense/Name"]
    urls.append(f"read/{queue('work')}/Name,Unknown?ignoreErrors=true")
    return [comparable(it) for it in [*tools.post(bulk), *map(tools.get, urls)]]


def operations(tools):
    idle, dead = queue("idle"), queue("ActiveMQ.DLQ")
    shown = tools.run(idle, "browse()")
    return [
        [[it["StringProperties"]["n"], *(it[name] for name in HEADERS)] for it in shown],
        tools.run(idle, "removeMessage", shown[0]["JMSMessageID"]),
        tools.run(idle, "removeMessage", shown[0]["JMSMessageID"]),
        tools.run(idle, "moveMessageTo", shown[1]["JMSMessageID"], "moved"),
        tools.run(idle, "moveMatchingMessagesTo(java.lang.String,java.lang.String)", "n = '2'", "moved"),
        tools.run(idle, "removeMatchingMessages(java.lang.String)", "n = '3'"),
        tools.run(dead, "retryMessages"),
        [tools.run(BROKER, *call) for call in [("addTopic", "new"), ("removeTopic", "unheard"), ("removeQueue", "none")]],
        comparable(tools.get(f"exec/{queue('a_b')}/purge")),
        [comparable(tools.get(f"exec/{idle}/{call}")) for call in ["unknown", "removeMatchingMessages(java.lang.String)/n=="]],
    ]


def json_types(tools, bean):
    return {name: type(value) for name, value in tools.value(type="read", mbean=bean).items() if value is not None}


@pytest.fixture
def both(stack, at, tmp_path):
    """The same history on ActiveMQ and on Postroad. ActiveMQ would count its advisories among its topics and totals."""
    brokers = [activemq(stack, tmp_path, 'advisorySupport="false"'), postroad(stack, tmp_path)]
    return [make_history(at, broker) for broker in brokers]


@pytest.mark.long
def test_jolokia_gives_the_same_structure_and_counts(both):
    theirs, ours = both
    until(lambda: readings(theirs)[4]["value"]["CurrentConnectionsCount"], 1)
    assert readings(ours) == readings(theirs)
    (subscription,) = ours.read(BROKER, "DurableTopicSubscribers")
    for bean in [BROKER, f"{BROKER},service=Health", queue("work"), topic("prices"), subscription["objectName"]]:
        own = json_types(ours, bean)
        assert own == {name: kind for name, kind in json_types(theirs, bean).items() if name in own}
    assert operations(ours) == operations(theirs)
    assert readings(ours) == readings(theirs)
    proves("AMT-2", "AMT-3")


@pytest.mark.long
def test_both_inputs_of_telegraf_read_the_same(both, tmp_path):
    program = tmp_path / "telegraf"
    subprocess.run(["go", "build", "-o", program, "."], cwd=HERE.parent / "tools" / "telegraf", check=True)

    def gather(plugin, tools):
        done = subprocess.run([program, plugin, f"http://127.0.0.1:{tools.port}"], capture_output=True, text=True, check=True, timeout=60)
        metrics = [json.loads(line) for line in done.stdout.splitlines()]
        for metric in metrics:
            metric["tags"] = {name: value for name, value in metric["tags"].items() if name not in ("jolokia_agent_url", "port", "source")}
        return sorted(metrics, key=lambda it: json.dumps(it, sort_keys=True))

    theirs, ours = both
    assert gather("jolokia2_agent", ours) == gather("jolokia2_agent", theirs) != []
    # ActiveMQ's XML pages need its web console. They show these attributes of its MBeans.
    pages = gather("activemq", ours)
    fields = {"size": "QueueSize", "consumer_count": "ConsumerCount", "enqueue_count": "EnqueueCount", "dequeue_count": "DequeueCount"}
    for name, pattern in [("activemq_queues", queue("*")), ("activemq_topics", topic("*"))]:
        beans = theirs.read(pattern, *COUNTS).values()
        expected = {it["Name"]: {field: it[attribute] for field, attribute in fields.items()} for it in beans}
        assert {it["tags"]["name"]: it["fields"] for it in pages if it["name"] == name} == expected
    subscribers = {
        it["tags"]["client_id"]: (it["tags"]["active"], it["fields"]["pending_queue_size"]) for it in pages if "client_id" in it["tags"]
    }
    assert subscribers == {"app:1": ("yes", 0), "offline": ("no", 1)}
