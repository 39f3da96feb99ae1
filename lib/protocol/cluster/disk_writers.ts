/** PURE. This module defines the order in which a filling disk stops its writers. */

/**
 * Pings count the refused writers from the start of this list, so its order is part of the protocol.
 *
 * - `streams`: messages that no work group reads, including histories and job logs.
 * - `jobs`: messages that a work group reads, signals, keys, and the deferred entries of histories.
 * - `steps`: steps and completions that send messages.
 * - `transit`: data that was accepted earlier, such as outbox appends, dead letters and backups.
 */
export const WRITERS = ["streams", "jobs", "steps", "transit"] as const;
export type Writer = typeof WRITERS[number];

/** The share of the margin that each writer must leave free. */
export const KEPT_MARGIN: Readonly<Record<Writer, number>> = {
  // The journal and the messages in flight take space after a refusal, and must leave the margin too.
  streams: 9 / 8,
  jobs: 1 / 2,
  steps: 1 / 4,
  transit: 0,
};

export function isAmongFirst(count: number, writer: Writer): boolean {
  return count > 0 && WRITERS.indexOf(writer) < count;
}
