"""This script is a test client that uses confluent-kafka. Each action prints its result."""

import json
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic


def settings(connection):
    """Converts the test's description of a connection into this client's settings."""
    common = {"bootstrap.servers": connection["servers"]}
    login = connection["login"]
    if login is not None:
        common.update(
            {
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": login["ca"],
                "sasl.mechanisms": "PLAIN",
                "sasl.username": login["user"],
                "sasl.password": login["password"],
            }
        )
    return common


def produce(connection, topic, codec, first, count, pause_ms):
    """Sends `line N` under key `N % 100`, idempotently; pauses after every hundred."""
    failed = []
    producer = Producer(
        {
            **settings(connection),
            "compression.type": codec,
            "enable.idempotence": True,
            "queue.buffering.max.messages": 1000000,
        }
    )
    for number in range(int(first), int(first) + int(count)):
        producer.produce(
            topic,
            key=str(number % 100),
            value=f"line {number}",
            on_delivery=lambda error, _: failed.append(error) if error else None,
        )
        if number % 100 == 99:
            producer.poll(int(pause_ms) / 1000)
    left = producer.flush(60)
    print("failed", len(failed) + left, *failed[:1])


def since(connection, topic, time_ms):
    """Prints the values of all messages from a given time onwards."""
    consumer = Consumer({**settings(connection), "group.id": "since", "enable.auto.commit": False})
    numbers = consumer.list_topics(topic, 30).topics[topic].partitions
    places = consumer.offsets_for_times(
        [TopicPartition(topic, number, int(time_ms)) for number in numbers], 30
    )
    left = 0
    for place in places:
        end = consumer.get_watermark_offsets(place, 30)[1]
        left += end - place.offset if place.offset >= 0 else 0
    consumer.assign(places)
    values = []
    while len(values) < left:
        message = consumer.poll(30)
        values.append(message.value().decode())
    consumer.close()
    print(json.dumps(sorted(values)))


def crowd(connection, topic, count):
    """Starts many members on a topic, stops one, and prints how long each rebalance took."""
    members = [
        Consumer({**settings(connection), "group.id": "crowd", "auto.offset.reset": "earliest"})
        for _ in range(int(count))
    ]
    partitions = len(members[0].list_topics(topic, 30).topics[topic].partitions)
    took = []

    def settle(begin):
        shares = []
        while sorted(shares) != list(range(partitions)):
            for member in members:
                member.poll(0)
            shares = [place.partition for member in members for place in member.assignment()]
        took.append(f"{len(members)} members: {time.monotonic() - begin:.1f} s")

    begin = time.monotonic()
    for member in members:
        member.subscribe([topic])
    settle(begin)
    begin = time.monotonic()
    members.pop().close()
    settle(begin)
    print(", ".join(took))
    for member in members:
        member.unsubscribe()


def administer(connection, topic):
    """Creates, alters and deletes a topic, and prints its state after each step."""
    admin = AdminClient(settings(connection))
    seen = []

    def done(futures):
        return [future.result(30) for future in futures.values()]

    def look():
        resource = ConfigResource("topic", topic)
        config = done(admin.describe_configs([resource]))[0]
        partitions = len(admin.list_topics(topic, 30).topics[topic].partitions)
        seen.append(f"{partitions} partitions, {config['retention.ms'].value} ms")

    done(admin.create_topics([NewTopic(topic, 3, 3, config={"retention.ms": "60000"})]))
    look()
    done(admin.alter_configs([ConfigResource("topic", topic, {"retention.ms": "120000"})]))
    done(admin.create_partitions([NewPartitions(topic, 5)]))
    look()
    done(admin.delete_topics([topic]))
    seen.append("deleted" if topic not in admin.list_topics(timeout=30).topics else "still there")
    print(", ".join(seen))


def move(connection):
    """Moves each message of `from` to `to` exactly once.

    It aborts every fourth transaction at first.
    """
    consumer = Consumer(
        {
            **settings(connection),
            "group.id": "movers",
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
        }
    )
    producer = Producer({**settings(connection), "transactional.id": "mover"})
    producer.init_transactions()
    consumer.subscribe(["from"])
    rounds = 0
    while True:
        messages = [one for one in consumer.consume(20, 0.2) if one.error() is None]
        if not messages:
            continue
        rounds += 1
        first, last = {}, {}
        for one in messages:
            first.setdefault(one.partition(), one.offset())
            last[one.partition()] = one.offset() + 1
        try:
            producer.begin_transaction()
            for one in messages:
                producer.produce("to", value=one.value(), key=one.value())
            offsets = [TopicPartition("from", *place) for place in last.items()]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            if rounds % 4 == 0:
                raise KafkaException(KafkaError(KafkaError._FAIL, "this one is aborted"))
            producer.commit_transaction()
            print("moved", len(messages), flush=True)
        except KafkaException as thrown:
            print("again after", thrown, flush=True)
            if thrown.args[0].fatal():
                raise
            producer.abort_transaction()
            for place in first.items():
                consumer.seek(TopicPartition("from", *place))


def commit(connection, topic, producers):
    """Commits transactions until the input ends. Prints each one's value, or the first error.

    Each line of the input sets the seconds for which transactions stay open.
    """
    ended = threading.Event()
    pause = 0.0

    def run(name):
        producer = Producer({**settings(connection), "transactional.id": name, "linger.ms": 0})
        number = 0
        try:
            producer.init_transactions(60)
            while not ended.is_set():
                number += 1
                value = f"{name}-{number}"
                producer.begin_transaction()
                producer.produce(topic, value=value, key=value)
                ended.wait(pause)
                producer.commit_transaction()
                sys.stdout.write(value + "\n")
                sys.stdout.flush()
        except KafkaException as thrown:
            sys.stdout.write(f"failed: {thrown}\n")

    for at in range(int(producers)):
        threading.Thread(target=run, args=(f"p{at}",)).start()
    for line in sys.stdin:
        pause = float(line)
    ended.set()


globals()[sys.argv[1]](json.loads(sys.argv[2]), *sys.argv[3:])
