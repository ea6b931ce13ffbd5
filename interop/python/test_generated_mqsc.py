"""Generated IBM MQ networks are imported and started. Each message must arrive where the model of IBM MQ puts it.

`POSTROAD_CASES_FACTOR` multiplies the number of networks.
"""

import collections
import os
import random

import pytest

from harness import Refused, await_idle, eventually, proves
from harness.imports import add_users, connect, import_into, start_all
from harness.mq_cluster_model import LOCAL_QUEUES, OUTSIDE, MqClusters, PutFails
from harness.mqsc_model import DEAD, TOPICS, USER, MqNetwork, Unresolved

SEEDS = range(3 * int(os.environ.get("POSTROAD_CASES_FACTOR", "1")))


def sends(network, at):
    """Each address that an application at a queue manager can name, with the call of the model for it."""
    for queue in [*network.managers[at].queues, "MISSING", *network.managers[at].names]:
        yield f"queue:///{queue}", network.put, (at, queue)
    for far, manager in network.managers.items():
        for queue in [*manager.queues, "MISSING", *(name for name in manager.names if name[0] in "AR")]:
            for written in ["HERE", far] if far == at else [far, f"VIA.{far}"]:
                yield f"queue://{written}/{queue}", network.put, (at, queue, written)
    yield "queue://GONE/Q1", network.put, (at, "Q1", "GONE")
    for string in TOPICS:
        yield f"topic://{string}", network.publish, (at, string)
    for name, topic in network.topics.items():
        yield f"topic-object://{name}", network.publish, (at, topic.string)
        yield f"topic-object://{name}/eu", network.publish, (at, f"{topic.string}/eu")


def refused(client, addresses, sender_name):
    """Send a message to each address; the bodies of those that are refused."""
    sender = client.sender(None)
    deliveries = {}
    for address in addresses:
        body = f"{address} from {sender_name}"
        deliveries[body] = sender.start(body, address=address)
    client.wait(lambda: all(delivery.remote_state for delivery in deliveries.values()), "the outcomes")
    return [body for body, delivery in deliveries.items() if delivery.remote_state != delivery.ACCEPTED]


def await_probes(network, clients):
    """Wait until a new publication of each broker has reached every member of its hierarchy."""
    for at, client in clients.items():
        sender, body = client.sender("topic://probe"), f"probe {client.link_name()} of {at}"
        for member in network.hierarchy(at):
            await_probe(sender, clients[member].receiver("PROBE"), body)


def await_probe(sender, receiver, body):
    eventually(lambda: bool(sender.send(body)) and body in taken(receiver))
    receiver.close()


def taken(receiver):
    messages = receiver.drain()
    for message in messages:
        message.accept()
    return [message.body for message in messages]


@pytest.mark.parametrize("seed", [SEEDS[0], *(pytest.param(seed, marks=pytest.mark.long) for seed in SEEDS[1:])])
def test_every_name_of_an_imported_network_leads_where_it_did(make_broker, seed):
    network = MqNetwork(seed)
    brokers = {name: make_broker(name=name, start=False) for name in network.managers}
    ports = {name: broker.amqp_port for name, broker in brokers.items()}
    for name, broker in brokers.items():
        children = [word for child in network.children(name) for word in ("--child", child)]
        report = import_into(broker, "mqsc", network.script(name, ports), *children)
        assert ": no counterpart" not in report
        add_users(broker, USER)
    start_all(brokers.values())
    for broker in brokers.values():
        eventually(lambda broker=broker: {link["state"] for link in broker.api.must("GET", "links")["items"]}, {"running"})
    clients = {name: connect(broker, USER) for name, broker in brokers.items()}
    await_probes(network, clients)

    expected, arrived = collections.Counter(), collections.Counter()
    for at, client in clients.items():
        for address, model, arguments in sends(network, at):
            body = f"{address} from {at}"
            try:
                expected.update((body, *place) for place in model(*arguments))
            except Unresolved:
                expected[body, "refused"] += 1
        arrived.update((body, "refused") for body in refused(client, [address for address, *_ in sends(network, at)], at))
    places = [(at, queue) for at, manager in network.managers.items() for queue in [*manager.queues, DEAD]]
    receivers = {(at, queue): clients[at].receiver(f"queue:///{queue}") for at, queue in places}

    def differences():
        for place, receiver in receivers.items():
            arrived.update((body, *place) for body in taken(receiver) if not body.startswith("probe"))
        return {"missing": sorted(expected - arrived), "unexpected": sorted(arrived - expected)}

    eventually(differences, {"missing": [], "unexpected": []})
    await_probes(network, clients)
    assert differences() == {"missing": [], "unexpected": []}
    proves("IMP-2")


# Up to four instances get equal shares.
PUTS = 12


def put_batch(client, address, label, opens):
    """Send `PUTS` messages over so many handles; whether they were accepted."""
    try:
        for handle in range(opens):
            sender = client.sender(f"queue:///{address}")
            sender.send_all([f"{label}|{handle}"] * (PUTS // opens), durable=True)
            sender.close()
    except Refused:
        return False
    return True


@pytest.mark.parametrize("seed", SEEDS[::3])
@pytest.mark.long
def test_imported_clusters_choose_instances_as_ibm_mq_does(make_broker, tmp_path, seed):
    model = MqClusters(seed)
    brokers = {name: make_broker(name=name, start=False) for name in [OUTSIDE, *model.clusters]}
    for name in brokers:
        (tmp_path / name).write_text(model.script(name, {name: broker.amqp_port for name, broker in brokers.items()}))
    for name, broker in brokers.items():
        members = [f"--member={it}={tmp_path / it}" for it in model.clusters if name != OUTSIDE]
        import_into(broker, "mqsc", (tmp_path / name).read_text(), *members)
    start_all(brokers.values())
    expected, bound, balanced = {}, set(), set()

    def put_everywhere(phase):
        running = {name: broker for name, broker in brokers.items() if name not in model.stopped}
        await_idle(*running.values(), within=60)
        for at, broker in running.items():
            client = connect(broker)
            for address in model.addresses(at):
                label, opens = f"{phase}: {address} at {at}", 1
                try:
                    expected[label] = model.put(at, address)
                except PutFails:
                    assert not put_batch(client, address, label, 1), label
                    continue
                if model.binds_on_open(address):
                    bound.add(label)
                    opens = 1 if at == OUTSIDE else len(expected[label])
                # The channel from outside counts as one handle at the gateway.
                if not (at == OUTSIDE and label in bound):
                    balanced.add(label)
                assert put_batch(client, address, label, opens), label
            await_idle(*running.values(), within=60)

    put_everywhere("imported")
    for name in LOCAL_QUEUES:
        member = model.chance.choice([member for member, objects in model.objects.items() if name in objects])
        model.objects[member][name].put ^= True
        brokers[member].api.must("PATCH", "queues", name, body={"put": model.objects[member][name].put})
    stopped = model.chance.choice("ABCD")
    await_idle(*brokers.values(), within=60)
    brokers[stopped].stop()
    model.stopped.add(stopped)
    put_everywhere("in maintenance")
    brokers[stopped].start()
    await_idle(*brokers.values(), within=60)

    arrived, of_handle = collections.defaultdict(collections.Counter), collections.defaultdict(set)
    for member, objects in model.objects.items():
        client = connect(brokers[member])
        for queue in ["DLQ", *(name for name, it in objects.items() if it.kind == "QLOCAL")]:
            for message in client.receiver(queue).drain(5000):
                arrived[message.body.split("|")[0]][member, queue] += 1
                of_handle[message.body].add((member, queue))
    assert set(arrived) == set(expected)
    for label, places in expected.items():
        assert arrived[label].total() == PUTS and set(arrived[label]) <= places, label
        assert label not in balanced or arrived[label] == dict.fromkeys(places, PUTS // len(places)), label
    assert [body for body, places in of_handle.items() if body.split("|")[0] in bound and len(places) > 1] == []
    proves("IMP-11", "RES-L15", "RES-L16")


def cluster_script(name, ports, repositories, hosts):
    """A member's script. Each has a private queue, the hosts share WORK, and the first host has the only instance of ONE."""
    peer = next(other for other in repositories if other != name)
    lines = [
        f"DEFINE CHANNEL(TO.{to}) CHLTYPE({kind}) CONNAME('127.0.0.1({ports[to]})') CLUSTER(C)"
        for to, kind in [(name, "CLUSRCVR"), (peer, "CLUSSDR")]
    ]
    lines += ["DEFINE QLOCAL(PRIVATE)", f"DEFINE QLOCAL(PRIVATE.{name})"]
    lines += ["ALTER QMGR REPOS(C)"] * (name in repositories)
    lines += ["DEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)"] * (name in hosts)
    lines += ["DEFINE QLOCAL(ONE) CLUSTER(C)"] * (name == hosts[0])
    return "\n".join(lines) + "\n"


@pytest.mark.parametrize("seed", SEEDS[::2])
def test_an_imported_cluster_spreads_work_and_outlasts_a_member(make_broker, tmp_path, seed):
    chance = random.Random(seed)
    gate, stopped, *hosts = names = chance.sample(["QA", "QB", "QC", "QD"], 4)
    repositories = [stopped, chance.choice([gate, *hosts])]
    brokers = {name: make_broker(name=name, start=False) for name in names}
    ports = {name: broker.amqp_port for name, broker in brokers.items()}
    for name in names:
        (tmp_path / name).write_text(cluster_script(name, ports, repositories, hosts))
    for name, broker in brokers.items():
        members = [word for other in names for word in ("--member", f"{other}={tmp_path / other}")]
        assert ": no counterpart" not in import_into(broker, "mqsc", (tmp_path / name).read_text(), *members)
    start_all(brokers.values())
    for broker in brokers.values():
        eventually(lambda broker=broker: [link["state"] for link in broker.api.must("GET", "links")["items"]], ["running"] * 3)
    await_idle(*brokers.values())
    clients = {name: connect(brokers[name]) for name in [gate, *hosts]}
    workers = {host: clients[host].receiver("WORK") for host in hosts}
    sender, sent, arrived = clients[gate].sender("WORK"), [], []

    def busy_workers():
        for _ in range(10):
            sent.append(str(len(sent)))
            sender.send(sent[-1])
        busy = set()

        def collected():
            for host, worker in workers.items():
                bodies = taken(worker)
                arrived.extend(bodies)
                busy.update([host] * len(bodies))
            return sorted(arrived)

        eventually(collected, sorted(sent))
        return busy

    eventually(busy_workers, set(hosts))
    brokers[stopped].stop()
    eventually(busy_workers, set(hosts))

    foreign = clients[hosts[0]].receiver("PRIVATE")
    assert refused(clients[gate], ["PRIVATE", "ONE", f"PRIVATE.{hosts[0]}"], gate) == [f"PRIVATE.{hosts[0]} from {gate}"]
    eventually(lambda: brokers[hosts[0]].depth("ONE", "queues"), 1)
    assert (taken(foreign), brokers[gate].depth("PRIVATE", "queues")) == ([], 1)
    proves("IMP-11")


def test_the_user_of_a_cluster_receiver_limits_both_ends_of_a_link(make_broker, tmp_path):
    brokers = {name: make_broker(name=name, start=False) for name in "AB"}
    for name, broker in brokers.items():
        (tmp_path / name).write_text(
            f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CONNAME('127.0.0.1({broker.amqp_port})') CLUSTER(C) MCAUSER('clus')\n"
            "DEFINE QLOCAL(SECRET)\nDEFINE QLOCAL(OPEN)\nDEFINE QLOCAL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)\n"
            + "".join(f"SET AUTHREC PROFILE({queue}) OBJTYPE(QUEUE) PRINCIPAL('clus') AUTHADD(PUT)\n" for queue in ("OPEN", "WORK"))
        )
    for name, broker in brokers.items():
        import_into(broker, "mqsc", (tmp_path / name).read_text(), *(f"--member={it}={tmp_path / it}" for it in brokers))
    start_all(brokers.values())
    for near, far in [brokers.values(), reversed(brokers.values())]:
        client, worker = connect(near), connect(far)
        for queue in ("SECRET", "OPEN"):
            client.sender(f"{queue}@{far.name}").send(queue, durable=True)
        eventually(lambda far=far: [far.depth(queue, "queues") for queue in ("SECRET", "OPEN")], [0, 1])
        near.api.must("PATCH", "queues", "WORK", body={"put": False})
        far.api.must("PATCH", "queues", "WORK", body={"put": True})
        await_idle(near, far)
        client.sender("WORK").send("job")
        receiver = worker.receiver("WORK")
        assert receiver.accept(1) == ["job"]
        receiver.detach()
    assert [broker.depth("SECRET", "queues") for broker in brokers.values()] == [0, 0]
    proves("IMP-11", "IMP-13")


@pytest.mark.parametrize("profile", ["WORK", "'**'"])
def test_a_member_without_an_instance_can_only_send_to_a_spread_queue(make_broker, tmp_path, profile):
    broker, *hosts = brokers = [make_broker(name=name, start=False) for name in ("QA", "Q1", "Q2")]
    ports = {it.name: it.amqp_port for it in brokers}
    scripts = {name: cluster_script(name, ports, ["Q1", "Q2"], ["Q1", "Q2"]) for name in ports}
    for name, script in scripts.items():
        (tmp_path / name).write_text(script)
    record = f"SET AUTHREC PROFILE({profile}) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(ALLMQI)\n"
    import_into(broker, "mqsc", scripts["QA"] + record, *(f"--member={it}={tmp_path / it}" for it in scripts))
    add_users(broker, "app")
    for host in hosts:
        import_into(host, "mqsc", scripts[host.name], *(f"--member={it}={tmp_path / it}" for it in scripts))
    start_all(brokers)
    await_idle(*brokers)
    client = connect(broker, "app")
    client.sender("WORK").send("job")
    for browse in (False, True):
        with pytest.raises(Refused, match="QUEUE_NOT_FOUND"):
            client.receiver("WORK", browse=browse)
    proves("IMP-11")
