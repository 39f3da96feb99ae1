/**
 * PURE. This module encodes state changes of jobs for the log. A change consists of its kind, its
 * distance from the previous change, the number of jobs, and any further fields that its kind
 * needs. Most changes take four bytes.
 */

import { TrilogError } from "../../../base/errors.ts";
import { VarintReader, writeVarlong } from "../../batch/varint.ts";

/** These codes are stored in logs, so a code must never be reused. */
const codes = {
  /** Waiting or new jobs are delivered. The log index of the entry identifies the delivery. */
  take: 1,
  /**
   * The jobs are finished. Any worker may report this change, even a worker whose lease has
   * expired.
   */
  finish: 2,
  /** The messages no longer exist, because retention deleted them or they expired. */
  lose: 3,
  /** Running jobs have failed and wait for another attempt. */
  retry: 4,
  /** Running jobs return to the waiting state, and the delivery does not count as an attempt. */
  release: 5,
  /** Running jobs become dead, which means that they are not retried. */
  reject: 6,
  /** Jobs are delayed. */
  defer: 7,
  /** Dead jobs return to the waiting state, as if they had never been delivered. */
  revive: 8,
  /** These offsets hold no messages, because an unclean recovery or a transaction left a gap. */
  pass: 9,
} as const;
export type ChangeKind = keyof typeof codes;
const kinds = new Map(Object.entries(codes).map(([kind, code]) => [code as number, kind]));

/** A state change of the jobs at the offsets [from, to). */
export interface Change {
  readonly kind: ChangeKind;
  readonly from: number;
  readonly to: number;
  /**
   * For `retry`, `release` and `reject`, the id of the delivery that the worker reports on. Jobs
   * that have since been delivered again are not changed. It is 0 for other kinds.
   */
  readonly delivery: number;
  /**
   * For `retry`, `release` and `defer`, the log append time from which the jobs may be delivered.
   * It is 0 for other kinds.
   */
  readonly untilMs: number;
}

/**
 * Collects the changes for one log entry by share partition, and merges equal changes of adjacent
 * jobs.
 */
export class JobChanges {
  readonly sharePartitions = new Map<number, (Change & { to: number })[]>();

  get isEmpty(): boolean {
    return this.sharePartitions.size === 0;
  }

  add(
    sharePartition: number,
    kind: ChangeKind,
    from: number,
    to: number,
    details: Partial<Change> = {},
  ): void {
    const { delivery = 0, untilMs = 0 } = details;
    let changes = this.sharePartitions.get(sharePartition);
    if (changes === undefined) this.sharePartitions.set(sharePartition, changes = []);
    const last = changes.at(-1);
    const isContiguous = last?.to === from && last.kind === kind &&
      last.delivery === delivery && last.untilMs === untilMs;
    if (isContiguous) last.to = to;
    else changes.push({ kind, from, to, delivery, untilMs });
  }

  encode() {
    return [...this.sharePartitions].map(([sharePartition, changes]) => ({
      sharePartition,
      changes: encodeChanges(changes),
    }));
  }
}

/** The maximum size of an encoded change, which is a code and four numbers. */
const MAX_CHANGE_BYTES = 41;

export function encodeChanges(changes: readonly Change[]): Uint8Array {
  const bytes = new Uint8Array(changes.length * MAX_CHANGE_BYTES);
  let at = 0;
  const previous = { to: 0, delivery: 0, untilMs: 0 };
  for (const { kind, from, to, delivery, untilMs } of changes) {
    bytes[at] = codes[kind];
    at = writeVarlong(bytes, at + 1, from - previous.to);
    at = writeVarlong(bytes, at, to - from);
    previous.to = to;
    if (hasDeliveryId(kind)) {
      at = writeVarlong(bytes, at, delivery - previous.delivery);
      previous.delivery = delivery;
    }
    if (hasTime(kind)) {
      at = writeVarlong(bytes, at, untilMs - previous.untilMs);
      previous.untilMs = untilMs;
    }
  }
  return bytes.slice(0, at);
}

/** Decodes changes. Throws `malformed` for anything that `encodeChanges` cannot produce. */
export function decodeChanges(bytes: Uint8Array): Change[] {
  const changes: Change[] = [];
  const reader = new VarintReader(bytes, 0, bytes.length);
  const previous = { to: 0, delivery: 0, untilMs: 0 };
  while (reader.at < bytes.length) {
    const kind = kinds.get(reader.byte()) as ChangeKind | undefined;
    if (kind === undefined) throw malformed("a kind is unknown");
    const from = previous.to + reader.varlong();
    const to = previous.to = from + reader.varlong();
    const delivery = hasDeliveryId(kind) ? previous.delivery += reader.varlong() : 0;
    const untilMs = hasTime(kind) ? previous.untilMs += reader.varlong() : 0;
    const isRange = from >= 0 && from < to && Number.isSafeInteger(to);
    if (!isRange || delivery < 0 || untilMs < 0) throw malformed("a number is out of range");
    changes.push({ kind, from, to, delivery, untilMs });
  }
  return changes;
}

function hasDeliveryId(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "reject";
}

function hasTime(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "defer";
}

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode changes of jobs: ${reason}`);
}
