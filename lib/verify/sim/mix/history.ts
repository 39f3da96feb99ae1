/**
 * This module records what the clients and the operator have called, which faults were active, and
 * which acknowledged data may have been lost. Judges consult it to learn what else happened while
 * their workload ran. All times are those of the scheduler.
 */

import type { TrilogError } from "../../../base/errors.ts";
import type { LostRange } from "../../../queue/protocol/topics/epoch_offsets.ts";
import type { Permission } from "../../../queue/protocol/users.ts";
import type { ExcuseName } from "./excuses.ts";
import type { FrontEnd } from "./plan.ts";

export interface CallDescription {
  /** The operation, such as `delete_topic`. The same operation has one kind in all front ends. */
  readonly kind: string;
  /** The topic, group or key on which it acts. */
  readonly subject: string;
  readonly via?: FrontEnd;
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
  /** The call that causes the loss. Later writes are safe, and so are all if it is refused. */
  readonly cause: Pick<Call, "startMs" | "effectUntilMs" | "outcome">;
}

export class History {
  readonly calls: Call[] = [];
  readonly periods: Period[] = [];
  readonly losses: Loss[] = [];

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

  /** Records that no request is held any longer, so that no earlier call can still take effect. */
  settle(nowMs: number, isRunning: (call: Call) => boolean): void {
    for (const call of this.calls) {
      if (!isRunning(call)) call.effectUntilMs = Math.min(call.effectUntilMs, nowMs);
    }
  }
}
