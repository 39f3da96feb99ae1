/**
 * PURE. This module encodes state changes of jobs for the log. A change consists of its kind, the
 * number of offsets between the previous change and this one, the number of jobs, and any further
 * fields that its kind needs. Most changes take four bytes.
 */

import type { UnseenDeath } from "../failures/failure_batch.ts";
import { appended } from "../../../base/collections/short_lists.ts";
import { TrilogError } from "../../../base/errors.ts";
import { HIGHEST_LEVEL, LATE_SUCCESS_LEVEL } from "../../../base/levels.ts";
import {
  BACKDATED_STATE_LEVEL,
  DEBOUNCE_LEVEL,
  JOB_SCAN_LEVEL,
  KEY_CLAIMS_LEVEL,
} from "../../../base/stored_levels.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import { VarintReader, writeVarlong } from "../../../protocol/batch/varint.ts";
import { type JobPriority, PRIORITIES } from "../../../protocol/jobs/work.ts";
import { FailureBatch } from "../failures/failure_batch.ts";
import type { StoredOrphans } from "../failures/stored_orphans.ts";
import { ServedBatch } from "../requests/served_batch.ts";
import { ResultBatch } from "../results/result_batch.ts";
import { StepBatch } from "../../workflows/step_batch.ts";

/** These codes are stored in logs, so a code must never be reused. */
const codes = {
  /** Waiting or new jobs are delivered. The log index of the entry identifies the delivery. */
  lease: 1,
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
  /** Running jobs become dead. */
  reject: 6,
  /** Waiting jobs get a new due time. */
  defer: 7,
  /** Dead or copied jobs return to the waiting state, as if they had never been delivered. */
  revive: 8,
  /** These offsets hold no messages, because an unclean recovery or a transaction left a gap. */
  pass: 9,
  /**
   * Scanned messages become waiting jobs with a priority and a due time. This and the following
   * kinds require feature level 3.
   */
  admit: 10,
  /** Like `lease`, for jobs that their worker does not start at once. */
  prefetch: 11,
  /**
   * Running jobs have lost their lease or timed out, or their worker has abandoned them. They are
   * flagged as suspects.
   */
  suspect: 12,
  /** Waiting jobs of an ordered group wait for an earlier job with the same key. */
  block: 13,
  unblock: 14,
  /** Dead jobs have been copied to the dead-letter topic, and stay in the list of dead jobs. */
  copy: 15,
  /** Copied jobs are removed from the list of dead jobs. */
  drop: 16,
  /** Jobs in any state are cancelled. They count as finished, but not as completed. */
  cancel: 17,
  /** Waiting jobs are finished because their expiry time has passed. */
  expire: 18,
  /** Jobs that are due get one more attempt, and become invisible. */
  hide: 19,
  /** Invisible jobs get a new due time. */
  extend: 20,
  /** Jobs that are due become dead, because they have used up their attempts. */
  give_up: 21,
  /**
   * Waiting or blocked jobs are flagged as delivered, because they were released at feature level
   * 2. This and the following kinds require feature level 4.
   */
  mark_delivered: 22,
  /** All jobs that were released at feature level 2 have been flagged. The offsets are ignored. */
  end_marking: 23,
  /** Like `finish`, but only for the current delivery. Groups with steps use it. */
  complete: 24,
  /** Running jobs have stored a step, so their current attempt counts as their first. */
  advance: 25,
  /** Like `release`, for jobs that have begun a wait. Their due time is its deadline. */
  suspend: 26,
  /** Suspended jobs become due, because their waits have an answer. */
  wake: 27,
  /**
   * Like `lease`, for jobs that have never been delivered. The change names the id of the delivery,
   * because the jobs may have been sent before this entry was written.
   */
  early_lease: 28,
  /** Suspended jobs and their waits get a later deadline. It requires feature level 5. */
  prolong_wait: 40,
  /** A job that has not started is cancelled in favour of a later one. It requires feature level 5. */
  supersede: 45,
  /**
   * Like `finish`, in a group with steps, for jobs that have not begun. It names the delivery that has
   * reported the success, whose messages are sent. It requires feature level 10.
   */
  complete_late: 46,
} as const;
export type ChangeKind = keyof typeof codes;
const kinds = new Map(Object.entries(codes).map(([kind, code]) => [code as number, kind]));

/** A state change of the jobs at the offsets [from, to). */
export interface Change {
  readonly kind: ChangeKind;
  readonly from: number;
  readonly to: number;
  /**
   * For `early_lease` and the kinds that change running jobs, the id of their delivery. Jobs
   * that have since been delivered again are not changed. For `complete_late`, the id of a delivery
   * that has ended. For `hide`, `extend` and `give_up`, the number of attempts that the jobs must
   * have. It is 0 for other kinds.
   */
  readonly delivery: number;
  /**
   * For `retry`, `release`, `defer`, `admit`, `hide`, `extend` and `suspend`, the new due time of the jobs. It
   * is 0 for other kinds.
   */
  readonly untilMs: LogMs;
  /** The priority of the jobs. Only `admit` has one. */
  readonly priority?: JobPriority | undefined;
  /** The offset of the job that takes the place of this one. Only `supersede` has one. */
  readonly successor?: number | undefined;
}

/**
 * Collects the changes for one log entry by share partition, and merges equal changes of adjacent
 * jobs.
 */
export class JobChanges {
  readonly sharePartitions = new Map<number, (Change & { to: number })[]>();
  /** The errors of the attempts that these changes end. */
  readonly failures = new FailureBatch();
  /** The ids of the jobs that these changes admit, and the values of those that they complete. */
  readonly results = new ResultBatch();
  readonly steps = new StepBatch();
  readonly served = new ServedBatch();
  /** The jobs that these changes make dead without a running worker. They are not part of the entry. */
  readonly unseenDeaths: UnseenDeath[] = [];
  /** The new list of stored orphans, or null if it stays the same. */
  orphans: StoredOrphans | null = null;
  /** The number of changes after merging. */
  size = 0;

  get isEmpty(): boolean {
    return this.sharePartitions.size === 0 && this.steps.isEmpty && this.orphans === null;
  }

  add(
    sharePartition: number,
    kind: ChangeKind,
    from: number,
    to: number,
    details: Partial<Change> = {},
  ): void {
    const { delivery = 0, untilMs = 0, priority, successor } = details;
    let changes = this.sharePartitions.get(sharePartition);
    if (changes === undefined) this.sharePartitions.set(sharePartition, changes = []);
    const last = changes.at(-1);
    const isContiguous = last?.to === from && last.kind === kind && successor === undefined &&
      last.delivery === delivery && last.untilMs === untilMs && last.priority === priority;
    if (isContiguous) {
      last.to = to;
      return;
    }
    const change = { kind, from, to, delivery, untilMs, priority };
    changes.push(successor === undefined ? change : { ...change, successor });
    this.size += 1;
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
  for (const { kind, from, to, delivery, untilMs, priority = "normal", successor } of changes) {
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
    if (kind === "admit") bytes[at++] = PRIORITIES.indexOf(priority);
    if (kind === "supersede") at = writeVarlong(bytes, at, successor! - to);
  }
  return bytes.slice(0, at);
}

/**
 * Decodes changes. Throws `malformed` for anything that `encodeChanges` cannot produce, and for
 * kinds that the feature level does not have.
 */
export function decodeChanges(bytes: Uint8Array, level: number = HIGHEST_LEVEL): Change[] {
  let changes: Change[] = [];
  const reader = new VarintReader(bytes, 0, bytes.length);
  const previous = { to: 0, delivery: 0, untilMs: 0 };
  while (reader.at < bytes.length) {
    const kind = kinds.get(reader.byte()) as ChangeKind | undefined;
    if (kind === undefined || level < levelOfKind(kind)) {
      throw malformed("a kind is unknown");
    }
    const from = previous.to + reader.varlong();
    const to = previous.to = from + reader.varlong();
    const delivery = hasDeliveryId(kind) ? previous.delivery += reader.varlong() : 0;
    const untilMs = hasTime(kind) ? previous.untilMs += reader.varlong() : 0;
    const isRange = from >= 0 && from < to && Number.isSafeInteger(to);
    if (!isRange || delivery < 0 || untilMs < 0) throw malformed("a number is out of range");
    if (kind === "supersede") {
      changes.push({
        kind,
        from,
        to,
        delivery,
        untilMs,
        successor: readSuccessor(reader, from, to),
      });
    } else if (kind === "admit") {
      const priority = readPriority(reader);
      changes = appended(changes, { kind, from, to, delivery, untilMs, priority });
    } else changes = appended(changes, { kind, from, to, delivery, untilMs });
  }
  return changes;
}

function levelOfKind(kind: ChangeKind): number {
  if (kind === "prolong_wait") return BACKDATED_STATE_LEVEL;
  if (kind === "supersede") return DEBOUNCE_LEVEL;
  if (kind === "complete_late") return LATE_SUCCESS_LEVEL;
  if (codes[kind] >= codes.mark_delivered) return KEY_CLAIMS_LEVEL;
  return codes[kind] >= codes.admit ? JOB_SCAN_LEVEL : 0;
}

function readPriority(reader: VarintReader): JobPriority {
  const priority = PRIORITIES.at(reader.byte());
  if (priority === undefined) throw malformed("a priority is unknown");
  return priority;
}

function readSuccessor(reader: VarintReader, from: number, to: number): number {
  const successor = to + reader.varlong();
  if (to === from + 1 && successor >= to && Number.isSafeInteger(successor)) return successor;
  throw malformed("a successor is out of range");
}

function hasDeliveryId(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "reject" || kind === "suspect" ||
    kind === "hide" || kind === "extend" || kind === "give_up" || kind === "complete" ||
    kind === "advance" || kind === "suspend" || kind === "early_lease" || kind === "complete_late";
}

function hasTime(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "defer" || kind === "admit" ||
    kind === "hide" || kind === "extend" || kind === "suspend" || kind === "prolong_wait";
}

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode changes of jobs: ${reason}`);
}
