"""The client that must not suffer. It runs in a process of its own, so that the attacker's work does not delay it."""

import multiprocessing
import time

import amqp
import mqtt

PAUSE_S = 0.01


def over_queue(broker):
    """Rounds of one persistent message: sent, confirmed, received."""
    peer = amqp.Peer(amqp.connect(broker.amqp_port), "innocent").send_to("queue://innocent")
    peer.receiver("queue://innocent", credit=2**30)
    while True:
        assert peer.send([amqp.message(durable=True)]) == 0
        while peer.received < peer.sent:
            peer.next()
        peer.accept(peer.sent - 1, peer.sent - 1)
        yield


def over_topic(broker):
    """The same over MQTT, on a topic of its own."""
    device = mqtt.Device(amqp.connect(broker.mqtt_port), "innocent")
    assert device.ask_for("innocent/topic").granted() == 1
    while True:
        device.publish(["innocent/topic"])
        assert {device.next()[0], device.next()[0]} == {mqtt.PUBACK, mqtt.PUBLISH}
        yield


class Innocent:
    """Does rounds until it is ended."""

    def __init__(self, rounds):
        context = multiprocessing.get_context("fork")
        self.has_begun, self.is_over, self.longest = context.Event(), context.Event(), context.Value("d", 0.0)
        self.process = context.Process(target=self._run, args=(rounds,), daemon=True)
        self.process.start()
        assert self.has_begun.wait(amqp.PATIENCE_S), "the innocent client got no answer before the attack"

    def _run(self, rounds):
        next(rounds)
        self.has_begun.set()
        while not self.is_over.wait(PAUSE_S):
            began = time.monotonic()
            next(rounds)
            self.longest.value = max(self.longest.value, time.monotonic() - began)

    def end(self):
        """Its longest round in milliseconds, when the last one is over."""
        self.is_over.set()
        self.process.join()
        assert self.process.exitcode == 0, "the innocent client was refused, cut off, or got no answer"
        return self.longest.value * 1_000
