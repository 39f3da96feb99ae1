/** This module works out which values an attribute of a queue may have had at a given time. */

import type { Call, History } from "../../history.ts";
import type { Attributes } from "./records.ts";
import type { MixWorld } from "../../world.ts";

/**
 * The time within which every server follows a change, which the manual calls "within moments". A
 * coordinator that is cut off from the managers needs six seconds to notice that.
 */
const PROPAGATION_MS = { set_queue_attributes: 3_000, set_retention: 8_000 } as const;
const WRITERS = ["create_queue", "set_queue_attributes", "set_retention"];
/** The time after a fault for which connections between servers may still be stalled. */
const RECOVERY_MS = 10_000;
/** The kinds of periods that delay no response between two servers. */
const HARMLESS = /_program$|^clock$|^account$/;

export interface AttributeValue {
  readonly value: number;
  readonly fromMs: number;
  /** The time from which a later change has certainly replaced it. */
  readonly toMs: number;
}

/** Returns whether a fault may have delayed the traffic between servers between two times. */
export function mayBeCutOff(history: History, fromMs: number, toMs: number): boolean {
  return history.periodsBetween(null, fromMs - RECOVERY_MS, toMs)
    .some(({ kind }) => !HARMLESS.test(kind));
}

function appliedMs(history: History, { kind, endMs }: Call): number {
  const delayMs = PROPAGATION_MS[kind as keyof typeof PROPAGATION_MS] ?? Infinity;
  return history.afterRunning(endMs, delayMs);
}

/** Returns the calls that may have set an attribute, in the order of their starts. */
export function writesOf(history: History, queue: string, attribute: keyof Attributes): Call[] {
  return history.possibleCalls(WRITERS, queue)
    .filter(({ details }) => details?.[attribute] !== undefined);
}

/**
 * `storedMs` has the time at which the managers were first seen with a value. Such a value replaces
 * the earlier ones even if its call has failed, as it does when the coordinator is cut off.
 */
export function valuesOf(
  { history, judge }: MixWorld,
  queue: string,
  attribute: keyof Attributes,
  storedMs: ReadonlyMap<number, number> = new Map(),
): AttributeValue[] {
  const writes = writesOf(history, queue, attribute);
  const changes = writes.filter(({ outcome }) => outcome === "done")
    .map((change) => ({ startMs: change.startMs, appliedMs: appliedMs(history, change) }));
  for (const [value, seenMs] of storedMs) {
    const { startMs = Infinity } = writes.find(({ details }) => details![attribute] === value) ??
      {};
    if (startMs > seenMs) continue;
    const appliedMs = history.afterRunning(seenMs, PROPAGATION_MS.set_retention);
    changes.push({ startMs, appliedMs });
  }
  // A restore or a recovery may bring back any earlier value.
  const rewind = history.losses.find(({ excuse }) => excuse !== "deleted_topic");
  return writes.map((write) => {
    const endsMs = changes.filter(({ startMs }) => startMs > write.effectUntilMs)
      .map(({ appliedMs }) => appliedMs);
    const toMs = endsMs.length > 0 && judge.accepts(rewind?.excuse)
      ? Infinity
      : Math.min(...endsMs);
    return { value: write.details![attribute] as number, fromMs: write.startMs, toMs };
  });
}

export function valuesBetween(
  values: readonly AttributeValue[],
  fromMs: number,
  toMs: number,
): number[] {
  return values.filter((one) => one.fromMs <= toMs && one.toMs >= fromMs).map(({ value }) => value);
}
