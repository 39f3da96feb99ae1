/** This module reads what the tests of steps assert. */

import { assertEquals } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { PartitionReads, recordsFrom } from "../../../lib/client/consumer/partition_reads.ts";

/** Returns the values of all messages of a topic as text, by partition and offset. */
export async function messagesIn(client, topic: string): Promise<string[]> {
  const values = [];
  for (const { partition } of (await client.topic(topic)).partitions) {
    const reads = new PartitionReads(client, { topic, partition }, () => ({ deadlineMs: 10_000 }));
    const end = await client.offset(topic, partition, "latest");
    for (let offset = await client.offset(topic, partition, "earliest"); offset < end;) {
      const records = recordsFrom(await reads.fetch(offset, 1_000_000), offset);
      values.push(...records.map(({ value }) => displayText(value)));
      offset = records.length === 0 ? end : records.at(-1).offset + 1;
    }
  }
  return values;
}

export async function untilState(job, wanted: string): Promise<void> {
  let last;
  for await (const { state } of job.watch({ timeoutMs: 120_000 })) {
    if ((last = state) === wanted) return;
  }
  assertEquals(last, wanted);
}

/** Returns copies of the outcomes of children, which counts as reading their states. */
export function checked<Outcome extends object>(outcomes: readonly Outcome[]): Outcome[] {
  return outcomes.map((outcome) => ({ ...outcome }));
}
