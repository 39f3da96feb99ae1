"""Sends each line of its input to the topic events with librdkafka's idempotent producer, and
prints its outcome. Run it as `staged_producer.py SERVERS`."""

import sys
import threading

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "linger.ms": 0})


def report(error, message):
    outcome = "delivered" if error is None else f"failed: {error}"
    print(message.value().decode(), outcome, flush=True)


def poll():
    while True:
        try:
            producer.poll(0.05)
        except Exception as error:
            print("fatal:", error, flush=True)


threading.Thread(target=poll, daemon=True).start()
for line in sys.stdin:
    producer.produce("events", line.strip(), on_delivery=report)
