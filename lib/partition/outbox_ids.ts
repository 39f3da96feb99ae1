/** MACHINE. A batch from an outbox lists the job ids of some of its messages. */

import type { OutboxIds } from "../protocol/jobs/job_steps.ts";
import type { LogMs } from "../base/time/time_kinds.ts";
import { decodeOffsets, type IdTable, keysOf } from "./id_table.ts";

export interface SentId {
  readonly key: string;
  /** The position of its message in the batch. */
  readonly at: number;
  readonly delayMs: number;
}

export function sentIdsOf(ids: OutboxIds | null): SentId[] {
  if (ids === null) return [];
  const [positions, delaysMs] = [ids.positions, ids.delaysMs].map(decodeOffsets);
  return keysOf(ids.hashes).map((key, at) => ({ key, at: positions[at], delayMs: delaysMs[at] }));
}

/** Returns the positions of the messages whose ids are in use. */
export function duplicatesAmong(ids: readonly SentId[], table: IdTable, timeMs: LogMs): number[] {
  return ids.filter(({ key }) => table.findKey(key, timeMs) !== null).map(({ at }) => at);
}
