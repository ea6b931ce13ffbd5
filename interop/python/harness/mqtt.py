"""Devices: clients of Paho that keep what they got."""

import queue
import socket
import time

import paho.mqtt.client as paho
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.subscribeoptions import SubscribeOptions

from harness.waiting import PATIENCE_S


class Patient(paho.Client):
    """Paho 2.1 publishes a message again that it has released, if an attempt to reconnect ends before its CONNACK: then it comes
    twice, and no broker can tell. This client remembers what it has released, and tries only when somebody listens."""

    made = []

    @classmethod
    def end_all(cls):
        """Stop all clients: else they would go on calling ports that later tests use."""
        while cls.made:
            cls.made.pop()._thread_terminate = True

    def _messages_reconnect_reset_out(self):
        with self._out_message_mutex:
            for message in self._out_messages.values():
                if message.state == paho.mqtt_ms_resend_pubrel:
                    message.state = paho.mqtt_ms_wait_for_pubcomp
            super()._messages_reconnect_reset_out()

    def reconnect(self):
        """Connect again, once that is possible."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            if self not in self.made:
                raise ConnectionAbortedError("its test is over")
            try:
                socket.create_connection((self._host, self._port), timeout=1).close()
                return super().reconnect()
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.02)


class Device:
    """One client id. `connect` and `drop` it as often as you like: it keeps its state, as a device does."""

    def __init__(self, port, client_id="", version=5, clean=True, expiry=0, user=None, password=None, will=None,
                 transport="tcp", keep_alive=60, receive_maximum=None):
        protocol = paho.MQTTv5 if version == 5 else paho.MQTTv311
        options = {} if version == 5 else {"clean_session": clean}
        self.paho = Patient(CallbackAPIVersion.VERSION2, client_id, protocol=protocol, transport=transport, **options)
        Patient.made.append(self.paho)
        if transport == "websockets":
            self.paho.ws_set_options(path="/ws/mqtt")
        if user is not None:
            self.paho.username_pw_set(user, password)
        if will is not None:
            self.paho.will_set(**will)
        self.paho.reconnect_delay_set(0.05, 0.2)
        self.port, self.clean, self.keep_alive = port, clean, keep_alive
        self.properties = None
        if version == 5:
            self.properties = properties(PacketTypes.CONNECT, SessionExpiryInterval=expiry)
            if receive_maximum:
                self.properties.ReceiveMaximum = receive_maximum
        self.version = version
        self.messages, self.connected, self.ended, self.answers = (queue.Queue() for _ in range(4))
        self.paho.on_connect = lambda _, __, flags, reason, more: self.connected.put((flags.session_present, reason, more))
        self.paho.on_disconnect = lambda _, __, flags, reason, more: self.ended.put(reason)
        self.paho.on_message = lambda _, __, message: self.messages.put(message)
        self.paho.on_subscribe = lambda _, __, number, reasons, ___: self.answers.put((number, reasons))
        self.paho.on_unsubscribe = lambda _, __, number, reasons, ___: self.answers.put((number, reasons))

    def connect(self):
        """Connect and wait for the answer: whether there was a session."""
        present, reason, _ = self.try_connect()
        assert not reason.is_failure, reason
        return present

    def try_connect(self):
        """The answer to a CONNECT, whatever it is."""
        options = {"clean_start": self.clean, "properties": self.properties} if self.version == 5 else {}
        self.paho.connect("127.0.0.1", self.port, self.keep_alive, **options)
        self.paho.loop_start()
        return self.connected.get(timeout=PATIENCE_S)

    def drop(self):
        """Cut the connection without a word."""
        self.paho._sock_close()
        self.paho.loop_stop()

    def leave(self):
        """Disconnect in order."""
        self.paho.disconnect()
        self.paho.loop_stop()

    def publish(self, topic, payload, qos=2, retain=False, wait=True, **more):
        """Publish, and wait until it is finished."""
        sent = self.paho.publish(
            topic, payload, qos, retain, properties=properties(PacketTypes.PUBLISH, **more) if more else None
        )
        if wait:
            sent.wait_for_publish(PATIENCE_S)
            assert sent.is_published(), f"{topic} was not taken"
        return sent

    def subscribe(self, *filters, qos=2, subscription_id=None, **options):
        """Subscribe, and wait for the answer: the reason codes."""
        if self.version == 5:
            wanted = [(each, SubscribeOptions(qos=qos, **options)) for each in filters]
            more = properties(PacketTypes.SUBSCRIBE, SubscriptionIdentifier=subscription_id) if subscription_id else None
            self.paho.subscribe(wanted, properties=more)
        else:
            self.paho.subscribe([(each, qos) for each in filters])
        return [reason.value for reason in self.answers.get(timeout=PATIENCE_S)[1]]

    def unsubscribe(self, *filters):
        """End subscriptions, and wait for the answer."""
        self.paho.unsubscribe(list(filters))
        return self.answers.get(timeout=PATIENCE_S)[1]

    def receive(self, patience=PATIENCE_S):
        """The next message."""
        return self.messages.get(timeout=patience)

    def take(self, count):
        """The payloads of the next messages, as text."""
        return [self.receive().payload.decode() for _ in range(count)]

    def is_quiet(self, patience=0.3):
        """Whether nothing more comes."""
        try:
            self.messages.get(timeout=patience)
        except queue.Empty:
            return True
        return False


def properties(packet, **values):
    """Properties of a packet of version 5."""
    made = Properties(packet)
    for name, value in values.items():
        setattr(made, name, value)
    return made
