/** This module defines what the parts of the suite give to `run.ts`. */

export const STATES = ["passed", "failed", "skipped"] as const;

export interface Outcome {
  readonly state: typeof STATES[number];
  /** The lines to print below the name of the check: its differences, counts and failures. */
  readonly details: readonly string[];
}

/** A page, or a session of pytest. Each has its own network, so two can run at the same time. */
export interface Check {
  readonly name: string;
  run(): Promise<Outcome>;
}
