/** What came of a run, for the verdict and the picture. */

import type { Operation } from "../check/history.ts";
import type { Failure } from "../failure/failure.ts";
import type { FaultName, WorkloadName } from "./settings.ts";

/** Times are milliseconds since the run's start. */
interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

export interface FaultSpan extends Span {
  readonly fault: FaultName;
  readonly what: string;
  readonly servers: readonly string[];
  /** Whether it had an effect. */
  readonly felt: boolean;
}

export interface LeaderSpan extends Span {
  /** What is led, such as `bank` or `t/0`. */
  readonly group: string;
  readonly server: string;
}

export interface RunReport {
  readonly workload: WorkloadName;
  readonly seed: number;
  readonly durationMs: number;
  readonly servers: readonly string[];
  /** Why the run failed; null: all that was promised was kept. */
  readonly failure: string | null;
  /** The failure as a picture; null: there is none of it. */
  readonly shown: Failure | null;
  /** One sentence. */
  readonly verdict: string;
  /** What was checked, a line each. */
  readonly proofs: readonly string[];
  readonly faults: readonly FaultSpan[];
  readonly leaders: readonly LeaderSpan[];
  readonly operations: readonly Operation[];
}
