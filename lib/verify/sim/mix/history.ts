/**
 * This module records what the clients and the operator have called, which faults were active, and
 * which acknowledged data may have been lost. Judges consult it to learn what else happened while
 * their workload ran. All times are those of the scheduler.
 */

import { limits } from "../../../base/limits.ts";
import type { TrilogError } from "../../../base/errors.ts";
import { coordinatorPartitionOf } from "../../../client/connection/coordinators.ts";
import { COORDINATOR_TOPIC, valuePartitionOf } from "../../../protocol/mod.ts";
import type { LostRange } from "../../../protocol/topics/epoch_offsets.ts";
import type { Permission } from "../../../protocol/users.ts";
import type { ExcuseName } from "./excuses.ts";
import type { FrontEnd } from "./plan.ts";

export interface CallDescription {
  /** The operation, such as `delete_topic`. The same operation has one kind in all front ends. */
  readonly kind: string;
  /** The topic, group or key on which it acts. */
  readonly subject: string;
  readonly via?: FrontEnd;
  /** Whether a judge checks its value, so that its failure skips a check. */
  readonly isRead?: boolean;
  /** The arguments that other judges need, such as the new value of a setting. */
  readonly details?: Readonly<Record<string, unknown>>;
  /** The permissions without which it must not take effect, each with its topic. */
  readonly needs?: readonly (readonly [Permission, string])[];
}

export interface Call<Value = unknown> extends CallDescription {
  readonly user: string;
  /** The password with which the caller has logged in. */
  readonly password: string;
  readonly startMs: number;
  /** The time of the response or the error. It is infinite until then, and if the caller died. */
  endMs: number;
  /**
   * The latest time at which the call may take effect. For an unknown outcome it is infinite until
   * the faults have healed, because a copy of the request may still be held.
   */
  effectUntilMs: number;
  /** A `refused` call has no effect, and an `unknown` one may have. A running call is `unknown`. */
  outcome: "done" | "refused" | "unknown";
  /** Whether a judge has seen its effect, which matters if the outcome is not `done`. */
  isEffectSeen?: boolean;
  value?: Value;
  error?: TrilogError;
}

/** The time during which a call may take effect. */
type Span = Pick<Call, "startMs" | "effectUntilMs">;

/** The time during which a fault or a state of the cluster was active. */
export interface Period {
  readonly kind: string;
  /** The machine or the program that it concerned, or "" if it concerned several. */
  readonly subject: string;
  readonly fromMs: number;
  toMs: number;
}

/** An event that may undo acknowledged writes, such as a deletion or an unclean recovery. */
export interface Loss {
  readonly excuse: ExcuseName;
  /** The topic, or null for all data of the cluster. The internal topic holds groups and the store. */
  readonly topic: string | null;
  /** The partition, or null for all. */
  readonly partition: number | null;
  /** Writes that took effect from this time on may be undone. */
  readonly fromMs: number;
  /** The offsets that may be lost, if the operator was told them. Other messages are safe. */
  readonly offsets?: readonly LostRange[];
  /** Whether the ids of the jobs from before `fromMs` are safe. */
  keepsIds?: boolean;
  /** The call that has deleted the topic. Its old partitions may accept writes after it has ended. */
  readonly deletion?: Pick<Call, "effectUntilMs">;
  /** The call that causes the loss. Later writes are safe, and so are all if it is refused. */
  readonly cause: Pick<Call, "startMs" | "effectUntilMs" | "outcome">;
}

/** Returns whether a loss concerns the topic of this name, or the group of this name. */
export function hits({ topic, partition }: Loss, name: string): boolean {
  if (topic !== COORDINATOR_TOPIC) return (topic ?? name) === name;
  return partition === null || partition === coordinatorPartitionOf(name);
}

export class History {
  readonly calls: Call[] = [];
  readonly periods: Period[] = [];
  readonly losses: Loss[] = [];
  /** The losses of value partitions are kept apart, because they excuse nothing but lost values. */
  readonly valueLosses: Loss[] = [];

  /**
   * Returns the calls of some kinds that may have taken effect between two times. A subject of null
   * matches every call.
   */
  possibleCalls(
    kinds: readonly string[],
    subject: string | null,
    fromMs = 0,
    toMs = Infinity,
  ): Call[] {
    return this.calls.filter((call) =>
      kinds.includes(call.kind) && call.subject === (subject ?? call.subject) &&
      call.outcome !== "refused" && call.startMs <= toMs && call.effectUntilMs >= fromMs
    );
  }

  /** Returns the periods that overlap two times. A list of null matches every kind. */
  periodsBetween(kinds: readonly string[] | null, fromMs: number, toMs: number): Period[] {
    return this.periods.filter((period) =>
      (kinds?.includes(period.kind) ?? true) && period.fromMs <= toMs && period.toMs >= fromMs
    );
  }

  /** Returns the periods between two times that concern the servers or the network. */
  faultsBetween(fromMs: number, toMs: number): Period[] {
    return this.periodsBetween(null, fromMs, toMs).filter(({ kind }) => !kind.endsWith("_program"));
  }

  /** Returns those writes of one setting whose values it may still have had at `atMs` or later. */
  currentAmong(writes: readonly Call[], atMs: number): Call[] {
    const done = writes.filter(({ outcome, endMs }) => outcome === "done" && endMs < atMs);
    const replacedMs = Math.max(...done.map(({ startMs }) => startMs));
    return writes.filter(({ effectUntilMs }) => effectUntilMs >= replacedMs);
  }

  /** Returns the first matching loss that had not ended at `sinceMs`. DeleteRecords undoes no state. */
  lossSince(sinceMs: number, matches: (loss: Loss) => boolean = () => true): Loss | null {
    return this.losses.find((loss) =>
      loss.excuse !== "deleted_records" && loss.cause.outcome !== "refused" &&
      loss.cause.effectUntilMs >= sinceMs && matches(loss)
    ) ?? null;
  }

  /** Returns the reason why the state of some topics and groups may have vanished or gone back. */
  excuseForState(names: readonly string[], sinceMs = 0): ExcuseName | null {
    return this.lossSince(sinceMs, (loss) => names.some((name) => hits(loss, name)))?.excuse ??
      null;
  }

  /**
   * Returns the reason why a job of a group may refer to a large value that is gone. A coordinator that
   * has gone back has the references of jobs that had ended. A restore loses no value.
   */
  excuseForLostValues(group: string): ExcuseName | null {
    const own = coordinatorPartitionOf(group);
    return [...this.losses, ...this.valueLosses].find(({ topic, partition, cause }) =>
      topic === COORDINATOR_TOPIC && cause.outcome !== "refused" &&
      (partition === own || partition === valuePartitionOf(own))
    )?.excuse ?? null;
  }

  /**
   * Returns the reason why a topic may not recognise at `toMs` an id that a call has stored, apart
   * from its expiry. This holds for the ids of jobs, events, requests and SQS messages alike.
   */
  excuseForForgottenId(
    topic: string,
    { startMs, effectUntilMs }: Span,
    toMs = Infinity,
  ): ExcuseName | null {
    // A client or a server may learn of an added partition long after the operator.
    if (this.possibleCalls(["add_partition"], topic, 0, toMs).length > 0) return "added_partition";
    if (this.possibleCalls(["purge"], topic, startMs, toMs).length > 0) return "purged_ids";
    const forgets = (loss: Loss) =>
      (loss.topic ?? topic) === topic && loss.cause.startMs <= toMs &&
      !(loss.keepsIds && effectUntilMs < loss.fromMs);
    const excuse = this.lossSince(startMs, forgets)?.excuse ?? null;
    return excuse === "deleted_topic" ? "new_topic" : excuse;
  }

  /**
   * Returns the loss that may have undone a write by the time `seenMs`, or null if there is none. The
   * write took effect between `fromMs` and `toMs`, in a partition and at an offset that are null if
   * they are not known.
   */
  lossOf(
    topic: string,
    partition: number | null,
    [fromMs, toMs]: readonly [number, number],
    seenMs = Infinity,
    offset: number | null = null,
  ): Loss | null {
    return this.losses.find(({ cause, ...loss }) =>
      (loss.topic ?? topic) === topic &&
      (loss.partition === null || (partition ?? loss.partition) === loss.partition) &&
      (offset === null || (loss.offsets?.some(({ from, to }) => from <= offset && offset < to) ??
        true)) &&
      cause.outcome !== "refused" && cause.startMs <= seenMs &&
      toMs >= loss.fromMs && fromMs <= cause.effectUntilMs
    ) ?? null;
  }

  /** Returns the time at which the machines have run for `forMs` since `fromMs`, apart from sleeps. */
  afterRunning(fromMs: number, forMs: number): number {
    return this.periodsBetween(["sleep"], fromMs, Infinity).reduce(
      (endMs, sleep) => sleep.fromMs <= endMs ? endMs + sleep.toMs - sleep.fromMs : endMs,
      fromMs + forMs,
    );
  }

  /** Returns the last time at which a delayed request of a call may have arrived. */
  private lastArrivalMs({ startMs, effectUntilMs }: Span): number {
    const holds = this.periodsBetween(["hold"], startMs, effectUntilMs);
    return Math.max(effectUntilMs, ...holds.map(({ toMs }) => toMs));
  }

  /** Returns whether a request of a call may have arrived only after a sleep or a long pause. */
  mayBeHeldThroughSleep(call: Span): boolean {
    return this.periodsBetween(["sleep", "pause"], call.startMs, this.lastArrivalMs(call))
      .some(({ kind, fromMs, toMs }) => kind === "sleep" || toMs - fromMs > limits.requestMemoryMs);
  }

  /** Records that no request is held any longer, so that no earlier call can still take effect. */
  settle(nowMs: number, isRunning: (call: Call) => boolean): void {
    for (const call of this.calls) {
      if (!isRunning(call)) call.effectUntilMs = Math.min(call.effectUntilMs, nowMs);
    }
  }
}
