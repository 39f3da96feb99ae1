/** PURE. This module defines the output of a diagnosis, of one Raft group or of a whole queue. */

import type { Severity } from "./definition.ts";

/** The severities in ascending order. A warning is last in a list, so it is never the headline. */
const SEVERITIES: readonly Severity[] = ["warning", "fine", "busy", "suspect", "trouble"];

/** One statement about the cluster, with the observation that supports it. */
export interface FindingOf<Code extends string> {
  readonly code: Code;
  readonly level: Severity;
  /** A server name, `TOPIC/PARTITION`, or `cluster`. */
  readonly subject: string;
  readonly text: string;
  /** The observation that supports the statement, including which server made it. */
  readonly fact: string;
  /** The age of the observation, in milliseconds. */
  readonly ageMs: number;
  /** The recommended action, or null if none is needed. */
  readonly advice: string | null;
  /** A command that performs the recommended action, or null if there is none. */
  readonly command: string | null;
}

/** Sorts findings with the most severe first. Findings of equal severity keep their order. */
export function bySeverity<Finding extends FindingOf<string>>(
  findings: readonly Finding[],
): Finding[] {
  return findings.toSorted((left, right) =>
    SEVERITIES.indexOf(right.level) - SEVERITIES.indexOf(left.level)
  );
}
