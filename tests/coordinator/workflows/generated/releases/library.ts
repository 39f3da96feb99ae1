/** This module declares what a history needs from the library of either language. */

import type { History, Release } from "./histories.ts";
import type { Report, StoredJob } from "./stored_job.ts";

/**
 * What a handler does, as its own code sees it. `version` has the value of `job.version`, and `call`
 * has the signals that a wait accepts. A step's function has `begun`, or has returned with its `effect`.
 */
export type Event =
  | [kind: "version", version: number]
  | [kind: "call", name: string, signals?: string[] | null]
  | [kind: "waive" | "begun" | "effect" | "read cursor" | "signal", name: string];

/** The coordinator and the judge of one delivery. */
export interface Observer {
  note(event: Event): void;
  /** Returns the response to a `StepCall`, or null if the worker has been killed. */
  write(call: object): object | null;
}

/** What `replayJobs` reports about one job. */
export interface Prediction {
  readonly outcome: string;
  readonly version: number;
  readonly uncalled: readonly string[];
}

export type Code = Release & Pick<History, "usesThreads">;

export interface Library {
  /** Runs a handler once, until nothing is left to happen. It resolves with null without a report. */
  run(code: Code, delivery: object, observer: Observer): Promise<Report | null>;
  /** Calls `replayJobs`. `note` receives what the handlers do meanwhile. */
  replay(
    code: Code,
    jobs: readonly StoredJob[],
    note: Observer["note"],
  ): Promise<{ hasFailed: boolean; jobs: readonly Prediction[] }>;
}
