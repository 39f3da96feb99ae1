/**
 * PURE. The libraries keep entries of their own in a job's record. A worker that ignores those named
 * here would send a message twice, or lose the results of children.
 */

/** The cursor that lists the waits before which the handler's messages have been sent. */
export const SENT_CURSOR = "trilog-sent";

/** The steps that hold the results for which a wait for children had no room begin with this text. */
export const RESULTS_STEP_PREFIX = "trilog-results ";

interface Entry {
  readonly name: string;
  readonly kind: string;
}

export function isResultsStep({ name, kind }: Entry): boolean {
  return kind === "step" && name.startsWith(RESULTS_STEP_PREFIX);
}

export function isLibraryEntry(entry: Entry): boolean {
  return entry.kind === "cursor" ? entry.name === SENT_CURSOR : isResultsStep(entry);
}
