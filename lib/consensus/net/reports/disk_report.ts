/** This module defines the state of its disk and its memory that a process reports in its pings. */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { TableReport } from "../../../base/load/memory_budget.ts";

export interface DiskReport {
  /** Whether the broker has no space for new messages and keys. */
  readonly isFull: boolean;
  /** The bytes that cleanup can still write, or `Infinity` if that is unknown. */
  readonly roomBytes: number;
  /** It is absent for a manager. */
  readonly memory?: MemoryReport | undefined;
  /** It is absent if there is nothing to report. */
  readonly margin?: MarginReport | undefined;
}

export interface MarginReport {
  /** How many classes of writers the broker refuses in order to keep its margin. */
  readonly refused: number;
  /** Whether its replicas hold work groups or keys, for which every broker keeps a margin. */
  readonly hasWork: boolean;
}

export interface MemoryReport {
  readonly budgetBytes: number;
  /** The shares of the budget that are used up. A later release may add names. */
  readonly usedUp: readonly string[];
  readonly tables: readonly TableReport[];
}

/** The name in {@link MemoryReport.usedUp} that stands for the memory of the whole process. */
export const WHOLE_PROCESS = "process";

/** The state that is assumed of a peer that reports nothing. */
export const NO_DISK_REPORT: DiskReport = { isFull: false, roomBytes: Infinity };

/**
 * A peer is a better leader than a full process only if it has this much more room. Disks that fill
 * up together count as full in turns, and their leaders would all move to one of them.
 */
export const SIGNIFICANT_ROOM_BYTES = 1024 * 1024;

export function encodeDiskReport({ isFull, roomBytes, memory, margin }: DiskReport): Packable {
  const disk = [isFull, Number.isSafeInteger(roomBytes) ? roomBytes : null];
  const last = margin === undefined ? [] : [margin.refused, margin.hasWork];
  if (memory === undefined) {
    return margin === undefined ? disk : [...disk, null, null, null, ...last];
  }
  const tables = memory.tables.map((
    one,
  ) => [one.partition, one.epoch, one.appliedIndex].concat(one.sizes));
  return [...disk, memory.budgetBytes, memory.usedUp, tables, ...last];
}

export function decodeDiskReport(packed: Packable | undefined): DiskReport {
  if (!Array.isArray(packed)) return NO_DISK_REPORT;
  const [isFull, roomBytes, budgetBytes, names, tables, refused, hasWork] = packed;
  const hasMemory = Number.isSafeInteger(budgetBytes) && budgetBytes > 0 && Array.isArray(names);
  return {
    isFull: isFull === true,
    roomBytes: typeof roomBytes === "number" ? roomBytes : Infinity,
    ...hasMemory &&
      { memory: { budgetBytes, usedUp: names.map(String), tables: decodeTables(tables) } },
    ...Number.isSafeInteger(refused) && { margin: { refused, hasWork: hasWork === true } },
  };
}

function decodeTables(packed: Packable | undefined): TableReport[] {
  if (!Array.isArray(packed)) return [];
  return packed.filter((row) => Array.isArray(row) && row.length >= 3 && row.every(Number.isFinite))
    .map((row) => ({
      partition: row[0],
      epoch: row[1],
      appliedIndex: row[2],
      sizes: row.slice(3),
    }));
}
