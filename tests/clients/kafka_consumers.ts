/** Programs that speak Kafka's protocol, and which of them this machine has. */

import { join } from "@std/path";
import type { Harness, Running } from "../e2e/harness.ts";
import { findProgram, findPython } from "../programs.ts";

/** Prints `PARTITION OFFSET` for each message of topic `t`; the values follow in the arguments. */
const kafkaPython = `
import sys
from kafka import KafkaConsumer
_, servers, group = sys.argv
consumer = KafkaConsumer('t', bootstrap_servers=servers.split(','), group_id=group,
    auto_offset_reset='earliest', session_timeout_ms=6000, heartbeat_interval_ms=500,
    auto_commit_interval_ms=200, api_version_auto_timeout_ms=60000)
for message in consumer:
    print(message.partition, message.offset, flush=True)
`;

const confluentPython = `
import sys
from confluent_kafka import Consumer
_, servers, group = sys.argv
consumer = Consumer({'bootstrap.servers': servers, 'group.id': group,
    'auto.offset.reset': 'earliest', 'session.timeout.ms': 6000,
    'heartbeat.interval.ms': 500, 'auto.commit.interval.ms': 200})
consumer.subscribe(['t'])
while True:
    message = consumer.poll(1)
    if message is not None and message.error() is None:
        print(message.partition(), message.offset(), flush=True)
`;

/** By Debian's names of them; each gives the path of its program, or null where it is missing. */
const programs = {
  kcat: () => findProgram("kcat", ["kcat", "kafkacat"], ["-V"]),
  "python3-kafka": () => findPython("kafka"),
  "python3-confluent-kafka": () => findPython("confluent_kafka"),
} as const;

/** Foreign clients that this machine has, by name, with their programs; names the missing ones. */
export function presentClients(): Map<keyof typeof programs, string> {
  const names = Object.keys(programs) as (keyof typeof programs)[];
  const found = names.map((name) => [name, programs[name]()] as const);
  return new Map(found.filter((entry): entry is [typeof entry[0], string] => entry[1] !== null));
}

/** Words that consume as a member of a group, and print a line for each message. */
function consumerWords(client: string, servers: string, group: string): readonly string[] {
  const program = presentClients().get(client as keyof typeof programs);
  switch (client) {
    case "kcat":
      return [
        program!,
        ...["-b", servers, "-G", group, "-u", "-f", "%p %o\\n"],
        ...["-X", "auto.offset.reset=earliest", "-X", "session.timeout.ms=6000"],
        ...["-X", "heartbeat.interval.ms=500", "-X", "auto.commit.interval.ms=200", "t"],
      ];
    case "python3-kafka":
      return [program!, "-c", kafkaPython, servers, group];
    case "python3-confluent-kafka":
      return [program!, "-c", confluentPython, servers, group];
    default: {
      const own = join(import.meta.dirname!, "kafka/kafkajs_consumer.ts");
      return [Deno.execPath(), "run", "--quiet", "-A", "--no-check", own, servers, group];
    }
  }
}

/** A client that consumes topic `t` as a member of a group. */
export function startConsumer(
  harness: Harness,
  client: string,
  servers: string,
  group: string,
): Running {
  return harness.startCommand(...consumerWords(client, servers, group));
}
