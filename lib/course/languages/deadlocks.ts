/** This module describes a guest that has stopped making progress. */

import { GuestError, type Wait } from "./guest.ts";

export const UNLOCK_HINT = "check that every path releases the lock, also an early return";
const GOROUTINE_HINT = "start whatever loops or waits in a goroutine, as in `go rf.ticker()`";
const MAX_PLACES = 5;
/** Earlier kinds of waits are likelier to cause a deadlock. */
const DESCRIPTIONS: Readonly<Record<Wait["kind"], string>> = {
  send: "sending on a channel",
  group: "waiting for a WaitGroup",
  lock: "waiting for a lock",
  receive: "waiting for a channel or a timer",
  signal: "waiting for a signal",
  call: "waiting for a response",
  sleep: "sleeping",
};

/**
 * Returns an error that lists where the guest is blocked, beginning with the likeliest cause. The
 * `suspects` come first if they are still blocked. `hint` says what to change.
 */
export function deadlockError(
  symptom: string,
  waits: readonly Wait[],
  suspects: readonly Wait[],
  folder: string,
  hint: string | null,
): GuestError {
  // Nothing is served before `Make` returns, so every other symptom follows from that.
  const inMake = waits.find(({ isInMake, kind }) => isInMake && kind !== "lock");
  if (inMake !== undefined) {
    const message = `Make does not return: ${placesOf([inMake])}; ${GOROUTINE_HINT}`;
    return new GuestError("deadlock", message, inMake.frames, folder);
  }
  const rank = ({ kind }: Wait) => Object.keys(DESCRIPTIONS).indexOf(kind);
  const current = new Set(waits.map(textOf));
  const ordered = [
    ...suspects.filter((wait) => current.has(textOf(wait))),
    ...waits.toSorted((left, right) => rank(left) - rank(right)),
  ];
  const details = [placesOf(ordered), hint].filter(Boolean).join("; ") || UNLOCK_HINT;
  return new GuestError("deadlock", `${symptom}: ${details}`, ordered[0]?.frames ?? [], folder);
}

/** Returns a clause such as `the server is sleeping at raft.go:9`, or null if nothing waits. */
export function placesOf(waits: readonly Wait[]): string | null {
  const places = [...new Set(waits.map(textOf))].slice(0, MAX_PLACES);
  return places.length === 0 ? null : `the server is ${places.join(", and ")}`;
}

function textOf({ kind, frames: [{ file, line }] }: Wait): string {
  return `${DESCRIPTIONS[kind]} at ${file}:${line}`;
}
