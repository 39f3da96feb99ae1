/** This module works out which values an attribute of a queue may have had at a given time. */

import type { Call, History } from "../../history.ts";
import type { Attributes } from "./records.ts";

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

export function valuesOf(
  history: History,
  queue: string,
  attribute: keyof Attributes,
): AttributeValue[] {
  const writes = history.possibleCalls(WRITERS, queue)
    .filter(({ details }) => details?.[attribute] !== undefined);
  // A restore or a recovery may bring back any earlier value.
  const isRewound = history.losses.some(({ excuse }) => excuse !== "deleted_topic");
  return writes.map((write) => {
    const endsMs = writes
      .filter(({ outcome, startMs }) => outcome === "done" && startMs > write.effectUntilMs)
      .map((change) => appliedMs(history, change));
    const toMs = isRewound ? Infinity : Math.min(...endsMs);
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
