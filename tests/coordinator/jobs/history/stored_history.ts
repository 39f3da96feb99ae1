/** This module reads the topic of a history as it is stored, with its duplicates. */

import { sleep } from "../../../../lib/base/time/clock.ts";
import { entryOf, gapOf } from "../../../../lib/protocol/jobs/job_history.ts";
import { readAll } from "../../../../lib/verify/sim/deployment/clients.ts";

export const text = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes);

export async function storedHistory(client, topic = "q.history") {
  await client.latestMetadata();
  const { values } = await readAll({ client, clock: client.clock }, topic, 0, (record) => record);
  const records = [...values.values()];
  return {
    entries: records.map(entryOf).filter((entry) => entry !== null),
    gaps: records.map(gapOf).filter((gap) => gap !== null),
  };
}

/** Reads a history until it satisfies a condition. */
export async function awaitHistory(client, isReached, topic?: string) {
  for (;; await sleep(client.clock, 250)) {
    const history = await storedHistory(client, topic);
    if (isReached(history)) return history;
  }
}
