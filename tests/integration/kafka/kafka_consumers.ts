/** This module runs third-party Kafka consumers and finds out which of them are installed. */

import { join } from "@std/path";
import type { Harness, RunningProcess } from "../../../tools/harness/harness.ts";
import { findProgram, findPython } from "../../../tools/harness/programs.ts";
import { kcatFlags } from "./kcat.ts";

/**
 * A script that prints `PARTITION OFFSET` for each message of topic `t`. It takes its settings as
 * arguments.
 */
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

/**
 * For each Debian package name, a function that returns the program's path, or null if it is
 * missing.
 */
const programs = {
  kcat: () => findProgram("kcat", ["kcat", "kafkacat"], ["-V"]),
  "python3-kafka": () => findPython("kafka"),
  "python3-confluent-kafka": () => findPython("confluent_kafka"),
} as const;

/**
 * Returns the programs of the installed clients by name, and prints the names of the missing
 * clients.
 */
export function installedClients(): Map<keyof typeof programs, string> {
  const names = Object.keys(programs) as (keyof typeof programs)[];
  const found = names.map((name) => [name, programs[name]()] as const);
  return new Map(found.filter((entry): entry is [typeof entry[0], string] => entry[1] !== null));
}

/** Returns a command that consumes as a member of a group and prints a line for each message. */
function consumerCommand(client: string, servers: string, group: string): readonly string[] {
  const program = installedClients().get(client as keyof typeof programs);
  switch (client) {
    case "kcat":
      return [
        program!,
        ...kcatFlags(servers),
        ...["-G", group, "-u", "-f", "%p %o\\n"],
        ...["-X", "auto.offset.reset=earliest", "-X", "session.timeout.ms=6000"],
        ...["-X", "heartbeat.interval.ms=500", "-X", "auto.commit.interval.ms=200", "t"],
      ];
    case "python3-kafka":
      return [program!, "-c", kafkaPython, servers, group];
    case "python3-confluent-kafka":
      return [program!, "-c", confluentPython, servers, group];
    default: {
      const own = join(import.meta.dirname!, "kafkajs_consumer.ts");
      return [Deno.execPath(), "run", "--quiet", "-A", "--no-check", own, servers, group];
    }
  }
}

/** Starts a client that consumes topic `t` as a member of a group. */
export function startConsumer(
  harness: Harness,
  client: string,
  servers: string,
  group: string,
): RunningProcess {
  return harness.startCommand(...consumerCommand(client, servers, group));
}
