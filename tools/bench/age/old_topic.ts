/** This module creates the topic that `generate.ts` fills, and checks its messages through a client. */

import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import type { Client } from "../../../lib/client/mod.ts";
import { fetchMethod } from "../../../lib/protocol/mod.ts";
import { CYCLE_MESSAGES, type OffsetRange, TOPIC } from "./generate.ts";

export const PATIENCE_MS = 120_000;

export async function createOldTopic(client: Client): Promise<void> {
  await client.createTopic(TOPIC, { retentionBytes: 0, retentionMs: 0 });
  // A transaction raises the new partition to the cluster's feature level at once.
  await client.transaction((one) => one.produce(TOPIC, { value: new Uint8Array(1) }));
}

/** Checks the generated messages at 200 places of a range. Returns their number. */
export async function checkRange(
  client: Client,
  { from, to }: OffsetRange,
): Promise<number> {
  let count = 0;
  const stride = Math.floor((to - from) / 200);
  for (let next = from; next < to; next += stride) {
    const start = next;
    for (const batch of await fetchOld(client, start, 2 ** 14)) {
      for (const { offset, value } of recordsOf(batch)) {
        if (offset < start || offset >= to) continue;
        if ((next - from) % CYCLE_MESSAGES === 0) next += 1;
        if (offset !== next || value![0] !== (offset - from) % CYCLE_MESSAGES) {
          throw new Error(`Cannot find message ${next}: read ${value} at offset ${offset}`);
        }
        next += 1;
        count += 1;
      }
    }
    if (next === start) throw new Error(`Cannot find message ${next}: the read is empty`);
  }
  return count;
}

export async function fetchOld(
  client: Client,
  offset: number,
  maxBytes: number,
): Promise<readonly Uint8Array[]> {
  const request = {
    offset,
    maxBytes,
    minBytes: 1,
    maxWaitMs: 0,
    isolation: "linearizable",
  } as const;
  const options = { deadlineMs: PATIENCE_MS };
  return (await client.partitionRequest(TOPIC, 0, fetchMethod, request, options)).batches;
}
