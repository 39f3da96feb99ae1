"""Sends the numbers below COUNT to the topic g with an idempotent producer, and fails if one is not
delivered. It waits for all deliveries after every ROUND messages. Run it as
`idempotent_producer.py LIBRARY SERVERS COUNT ROUND`."""

import asyncio
import sys

_, library, servers, count, size = sys.argv
values = [str(number).encode() for number in range(int(count))]
rounds = [values[first : first + int(size)] for first in range(0, int(count), int(size))]


def with_confluent_kafka():
    from confluent_kafka import Producer

    producer = Producer(
        {
            "bootstrap.servers": servers,
            "enable.idempotence": True,
            "linger.ms": 0,
            "batch.num.messages": 2,
            "retry.backoff.ms": 10,
        }
    )
    errors = []
    for round_values in rounds:
        for value in round_values:
            producer.produce("g", value, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
    assert errors == [None] * len(values), errors


def with_kafka():
    from kafka import KafkaProducer

    producer = KafkaProducer(
        bootstrap_servers=servers,
        enable_idempotence=True,
        linger_ms=0,
        batch_size=80,
        retry_backoff_ms=10,
    )
    for round_values in rounds:
        for result in [producer.send("g", value) for value in round_values]:
            result.get()


async def with_aiokafka():
    from aiokafka import AIOKafkaProducer

    async with AIOKafkaProducer(
        bootstrap_servers=servers, enable_idempotence=True, max_batch_size=80, retry_backoff_ms=10
    ) as producer:
        for round_values in rounds:
            await asyncio.gather(*[await producer.send("g", value) for value in round_values])


{
    "confluent_kafka": with_confluent_kafka,
    "kafka": with_kafka,
    "aiokafka": lambda: asyncio.run(with_aiokafka()),
}[library]()
