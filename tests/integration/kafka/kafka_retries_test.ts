/**
 * These tests check that real idempotent producers retry their oldest batch first, on which a
 * forgotten producer's order depends (`lib/broker/DESIGN.md`).
 */

import { join } from "@std/path";
import { findProgram, findPython, outputOf } from "../../../tools/harness/programs.ts";
import { kafkaOf } from "./kafkajs_client.ts";
import { checkRetries, type Produce } from "./retries.ts";

const SCRIPT = join(import.meta.dirname!, "idempotent_producer.py");
/** kafka-python has an idempotent producer since version 2.2. */
const HAS_IDEMPOTENCE = "import kafka; kafka.KafkaProducer.DEFAULT_CONFIG['enable_idempotence']";

function withPython(library: string, python = findPython(library)): Produce | null {
  if (python === null) return null;
  return (...args) => outputOf([python, SCRIPT, library, ...args.map(String)]);
}

async function withKafkaJs(servers: string, count: number): Promise<void> {
  const retry = { initialRetryTime: 10, retries: 100 };
  const producer = kafkaOf(servers).producer({ idempotent: true, retry });
  await producer.connect();
  try {
    for (let number = 0; number < count; number += 1) {
      await producer.send({ topic: "g", messages: [{ value: String(number) }] });
    }
  } finally {
    await producer.disconnect();
  }
}

const CLIENTS = {
  librdkafka: withPython("confluent_kafka"),
  "kafka-python": withPython(
    "kafka",
    findProgram("python3 with kafka-python 2.2", ["python3"], ["-c", HAS_IDEMPOTENCE]),
  ),
  aiokafka: withPython("aiokafka"),
  kafkajs: withKafkaJs,
};

for (const [name, produce] of Object.entries(CLIENTS)) {
  Deno.test({
    name: `${name} loses nothing if it is forgotten and its next batch is refused`,
    ignore: produce === null,
    fn: () => checkRetries(produce!),
  });
}
