/** This module finds the Kafka clients that are installed on this machine. */

import type { Harness } from "../../../tools/harness/harness.ts";
import { installedClients } from "./kafka_consumers.ts";
import { type Connection, type KafkaClient, kcatClient, pythonClient } from "./client.ts";
import { kafkaJsClient } from "./kafkajs_client.ts";

const PYTHON_PROGRAMS = {
  "python3-kafka": "python_client.py",
  "python3-confluent-kafka": "confluent_client.py",
} as const;

/** Returns the installed clients by name, and prints the names of the missing clients. */
export async function kafkaClients(
  harness: Harness,
  connection: Connection,
): Promise<Map<string, KafkaClient>> {
  const clients = new Map<string, KafkaClient>();
  for (const [name, program] of installedClients()) {
    const client = name === "kcat"
      ? kcatClient(harness, connection, program)
      : await pythonClient(harness, connection, program, PYTHON_PROGRAMS[name]);
    clients.set(name, client);
  }
  return clients.set("kafkajs", kafkaJsClient(connection));
}
