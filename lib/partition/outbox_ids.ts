/** MACHINE. The ids of an outbox's batch are checked against the partition's table before it is appended. */

import type { OutboxIds } from "../protocol/batch/outbox_ids.ts";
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
