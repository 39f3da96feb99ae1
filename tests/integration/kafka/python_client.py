"""This script is a test client that uses kafka-python. Each action prints its result."""

import json
import sys
import time

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition, codec
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic


def codecs(_):
    """Prints the compression codecs whose packages are installed."""
    present = {"gzip": codec.has_gzip, "snappy": codec.has_snappy, "lz4": codec.has_lz4}
    print(json.dumps(["none"] + [name for name, has in present.items() if has()]))


def settings(connection):
    """Converts the test's description of a connection into this client's settings."""
    # By default, the client fails if its first response takes two seconds.
    common = {
        "bootstrap_servers": connection["servers"].split(","),
        "api_version_auto_timeout_ms": 60000,
    }
    login = connection["login"]
    if login is not None:
        common.update(
            security_protocol="SASL_SSL",
            ssl_cafile=login["ca"],
            sasl_mechanism="PLAIN",
            sasl_plain_username=login["user"],
            sasl_plain_password=login["password"],
        )
    return common


def produce(connection, topic, compression, first, count, pause_ms):
    """Sends `line N` under key `N % 100`. This client is not idempotent."""
    producer = KafkaProducer(
        **settings(connection),
        acks="all",
        compression_type=None if compression == "none" else compression,
        linger_ms=5,
        batch_size=65536,
        retries=100,
        max_in_flight_requests_per_connection=1,
    )
    sent = []
    for number in range(int(first), int(first) + int(count)):
        sent.append(producer.send(topic, key=b"%d" % (number % 100), value=b"line %d" % number))
        if number % 100 == 99:
            time.sleep(int(pause_ms) / 1000)
    producer.flush()
    failed = [future.exception for future in sent if not future.succeeded()]
    print("failed", len(failed), *failed[:1])


def since(connection, topic, time_ms):
    """Prints the values of all messages from a given time onwards."""
    consumer = KafkaConsumer(**settings(connection))
    places = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
    ends = consumer.end_offsets(places)
    begins = consumer.offsets_for_times({place: int(time_ms) for place in places})
    consumer.assign(places)
    left = 0
    for place in places:
        begin = ends[place] if begins[place] is None else begins[place].offset
        consumer.seek(place, begin)
        left += ends[place] - begin
    values = [next(consumer).value.decode() for _ in range(left)]
    consumer.close()
    print(json.dumps(sorted(values)))


def administer(connection, topic):
    """Creates, alters and deletes a topic, and prints its state after each step."""
    admin = KafkaAdminClient(**settings(connection))
    seen = []

    def look():
        resource = ConfigResource(ConfigResourceType.TOPIC, topic)
        resources = admin.describe_configs([resource])[0].resources
        configs = {config[0]: config[1] for config in resources[0][4]}
        partitions = len(admin.describe_topics([topic])[0]["partitions"])
        seen.append(f"{partitions} partitions, {configs['retention.ms']} ms")

    admin.create_topics([NewTopic(topic, 3, 3, topic_configs={"retention.ms": "60000"})])
    look()
    admin.alter_configs(
        [ConfigResource(ConfigResourceType.TOPIC, topic, {"retention.ms": "120000"})]
    )
    admin.create_partitions({topic: NewPartitions(5)})
    look()
    admin.delete_topics([topic])
    seen.append("deleted" if topic not in admin.list_topics() else "still there")
    print(", ".join(seen))


def remove_group(connection, group):
    """Prints the state and the offsets of a consumer group, and deletes it."""
    admin = KafkaAdminClient(**settings(connection))
    state = admin.describe_consumer_groups([group])[0].state
    offsets = sum(place.offset for place in admin.list_consumer_group_offsets(group).values())
    admin.delete_consumer_groups([group])
    left = [name for name, _ in admin.list_consumer_groups()]
    print(f"{state} at {offsets}, {'still there' if group in left else 'deleted'}")


globals()[sys.argv[1]](json.loads(sys.argv[2]), *sys.argv[3:])
