"""Runs the consumers of a Python client. clients.ts describes the arguments and the output.

The name of the client, which is a key of CLIENTS, precedes the arguments.
"""

import asyncio
import functools
import os
import sys
import threading
import traceback

COMMIT_INTERVAL_MS = 2_000
FETCH_WAIT_MS = 2_000
HEARTBEAT_INTERVAL_MS = 30_000
SESSION_TIMEOUT_MS = 240_000
REQUEST_TIMEOUT_MS = 270_000
TOPICS = sys.argv[2].split(",")


def report(group, topic, partition, offset, value):
    # One write for each line keeps the lines of different threads apart.
    os.write(1, f"{group} {topic} {partition} {offset} {len(value or b'')}\n".encode())


def run_confluent_kafka(address, group, isolation):
    from confluent_kafka import Consumer

    consumer = Consumer(
        {
            "bootstrap.servers": address,
            "group.id": group,
            "isolation.level": isolation,
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": COMMIT_INTERVAL_MS,
            "fetch.wait.max.ms": FETCH_WAIT_MS,
            "heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
            "session.timeout.ms": SESSION_TIMEOUT_MS,
            "socket.timeout.ms": REQUEST_TIMEOUT_MS,
        }
    )
    consumer.subscribe(TOPICS)
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            # librdkafka retries by itself. If that fails, messages are missing in the end.
            print(message.error(), file=sys.stderr)
            continue
        report(group, message.topic(), message.partition(), message.offset(), message.value())


def settings_of(address, group, isolation):
    return {
        "bootstrap_servers": address,
        "group_id": group,
        "isolation_level": isolation,
        "auto_offset_reset": "earliest",
        "auto_commit_interval_ms": COMMIT_INTERVAL_MS,
        "fetch_max_wait_ms": FETCH_WAIT_MS,
        "heartbeat_interval_ms": HEARTBEAT_INTERVAL_MS,
        "session_timeout_ms": SESSION_TIMEOUT_MS,
        "request_timeout_ms": REQUEST_TIMEOUT_MS,
    }


def run_kafka(address, group, isolation, **more):
    from kafka import KafkaConsumer

    for message in KafkaConsumer(*TOPICS, **settings_of(address, group, isolation), **more):
        report(group, message.topic, message.partition, message.offset, message.value)


def run_aiokafka(address, group, isolation):
    from aiokafka import AIOKafkaConsumer

    async def consume():
        consumer = AIOKafkaConsumer(*TOPICS, **settings_of(address, group, isolation))
        await consumer.start()
        async for message in consumer:
            report(group, message.topic, message.partition, message.offset, message.value)

    asyncio.run(consume())


def exit_at_failure(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


CLIENTS = {
    "confluent_kafka": run_confluent_kafka,
    "kafka": run_kafka,
    "kafka-fetch-10": functools.partial(run_kafka, api_version=(2, 1)),
    "aiokafka": run_aiokafka,
}

threading.excepthook = exit_at_failure
# Threads that import a package at the same time can see it partly initialised.
__import__(sys.argv[1].split("-")[0])
threads = [
    threading.Thread(target=CLIENTS[sys.argv[1]], args=argument.split(","))
    for argument in sys.argv[3:]
]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
