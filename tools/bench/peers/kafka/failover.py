"""failover.py BOOTSTRAP TOPIC: sends single messages through librdkafka, and kills the leader.

Each line of standard input has the brokers' process ids by their ports, as JSON, and asks for one
kill (-9). The answer is a line with the port of the victim and the longest time without a
confirmation.
"""

import json
import os
import signal
import sys
import time

from confluent_kafka import Producer

bootstrap, topic = sys.argv[1:]
settings = {
    "bootstrap.servers": bootstrap,
    "linger.ms": 0,
    "enable.idempotence": True,
    "log_level": 0,
}


def send(producer: Producer) -> float:
    began, answers = time.perf_counter(), []
    producer.produce(topic, b"x" * 100, callback=lambda error, _: answers.append(error))
    while not answers:
        producer.poll(0.05)
    if answers[0] is not None:
        sys.exit(f"Cannot send: {answers[0]}")
    return (time.perf_counter() - began) * 1000


def leader_port(producer: Producer) -> int:
    """Waits until all three replicas are in sync."""
    while True:
        for _ in range(100):
            send(producer)
        view = producer.list_topics(topic, timeout=10)
        partition = view.topics[topic].partitions[0]
        if len(partition.isrs) == 3 and partition.leader in view.brokers:
            return view.brokers[partition.leader].port


for line in sys.stdin:
    # Use a new producer for each kill, because the reconnect backoff of an old one keeps growing.
    client = Producer(settings)
    port = leader_port(client)
    os.kill(json.loads(line)[str(port)], signal.SIGKILL)
    print(json.dumps({"port": port, "gapMs": max(send(client) for _ in range(100))}), flush=True)
