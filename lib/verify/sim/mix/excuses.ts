/**
 * This module lists every case in which the judges accept behaviour that a strict reading of the
 * guarantees would forbid. Each needs a sentence of the manual that allows it, and a test checks
 * that the page still has that sentence.
 */

interface Excuse {
  /** The path of a page, from the folder docs. */
  readonly page: string;
  readonly sentence: string;
}

export const EXCUSES = {
  retention: {
    page: "guarantees.md",
    sentence: "Retention limits and compaction delete messages on purpose.",
  },
  deleted_topic: {
    page: "guarantees.md",
    sentence: "Messages for a deleted topic are dropped",
  },
} as const satisfies Readonly<Record<string, Excuse>>;

export type ExcuseName = keyof typeof EXCUSES;
