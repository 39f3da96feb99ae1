"""kafka_sender.py BOOTSTRAP TOPIC PRODUCERS BYTES: sends numbered messages through librdkafka.

Each line of standard input is the number of a message. Each line of the output has a number and its
outcome.
"""

import os
import select
import sys
from functools import partial

from confluent_kafka import Producer

bootstrap, topic, count, size = sys.argv[1:]
settings = {"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0}
producers = [Producer(settings) for _ in range(int(count))]


def report(number: int, error: object, _message: object) -> None:
    sys.stdout.write(f"{number} {'stored' if error is None else 'unknown'}\n")


def send(number: int) -> None:
    body = f"#{number}#".ljust(int(size), "x")
    try:
        producers[number % len(producers)].produce(topic, body, callback=partial(report, number))
    except BufferError:
        sys.stdout.write(f"{number} unsent\n")


rest = b""
while True:
    if select.select([0], [], [], 0.01)[0]:
        chunk = os.read(0, 65536)
        if not chunk:
            break
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            send(int(line))
    for producer in producers:
        producer.poll(0)
    sys.stdout.flush()
