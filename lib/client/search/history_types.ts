/** This module declares what an application learns about one job from its history. */

import type { JobLogLine } from "../logs/log_types.ts";
import type { JobTimeline } from "../workflows/step_types.ts";
import type { FoundJob } from "./search_types.ts";

/** All that is stored about a job, whether it has finished or not. */
export interface JobHistory<Input = unknown, Result = unknown>
  extends FoundJob<Input, Result>, JobTimeline {
  /**
   * Whether `errors` and `steps` are complete.
   * - `kept` means that they are.
   * - `shortened` means that some errors, or the values of some steps, were too many or too large.
   * - `missing` means that a finished job has no steps and at most its last error. Its queue has no
   *   history that the caller may read, or the history has lost them.
   */
  readonly details: "kept" | "shortened" | "missing";
  /**
   * The name of each signal that the job accepted and never consumed, oldest first. It is present
   * only for a finished job that had any, and whose `details` are not `missing`.
   */
  readonly droppedSignals?: readonly string[];
  /** The lines that its handlers have logged, oldest first. */
  readonly lines: readonly JobLogLine[];
  /** Whether `lines` is empty because the caller may not consume from their topic. */
  readonly areLinesHidden: boolean;
}
