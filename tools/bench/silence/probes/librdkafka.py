"""The probes of librdkafka, with its defaults and with the settings that the arguments give."""

import os
import sys
import threading
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Message, Producer
from notes import in_thread, note, ticks

CONNECTION = {
    "bootstrap.servers": os.environ["TRILOG_BOOTSTRAP"],
    "security.protocol": "SASL_SSL",
    "ssl.ca.location": os.environ["TRILOG_TLS_CA"],
    # SCRAM would cost each new connection CPU time that the other probes need.
    "sasl.mechanism": "PLAIN",
    "sasl.username": os.environ["TRILOG_USER"],
    "sasl.password": Path(os.environ["TRILOG_PASSWORD_FILE"]).read_text().strip(),
}


class Probe:
    """All probes share one topic, and each recognises its messages by their key."""

    def __init__(self, name: str, settings: dict[str, str]) -> None:
        self._name = name
        self._producer = Producer({**settings, "enable.idempotence": True})
        self._consumer = Consumer({**settings, "group.id": name, "auto.offset.reset": "earliest"})
        self.has_read = threading.Event()
        in_thread(self._confirm)
        in_thread(self._read)
        self.send(0)

    def send(self, tick: int) -> None:
        for partition in range(3):
            value = f"{tick}.{partition}"
            note(f"{self._name} write", value, "begin")
            note(f"{self._name} read", value, "begin")
            self._producer.produce("stream", value, self._name, partition, self._on_delivery)

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        note(f"{self._name} write", message.value().decode(), error or "end")

    def _confirm(self) -> None:
        while True:
            self._producer.poll(1)

    def _read(self) -> None:
        self._consumer.subscribe(["stream"])
        while True:
            if (message := self._consumer.poll(1)) is None:
                continue
            if message.error():
                note(f"{self._name} read", "poll", message.error())
            elif message.key() == self._name.encode():
                note(f"{self._name} read", message.value().decode(), "end")
                self.has_read.set()


given = dict(word.split("=") for word in sys.argv[1:])
probes = [Probe("librdkafka-defaults", CONNECTION), Probe("librdkafka-manual", CONNECTION | given)]
for probe in probes:
    # A client that never reads shows in the table.
    probe.has_read.wait(15)
for tick, _ in ticks():
    for probe in probes:
        probe.send(tick)
