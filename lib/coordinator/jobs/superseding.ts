/** MACHINE. This module decides whether a job of a debounced group may supersede another. */

import { isUnfinished, type StepState } from "../workflows/step_context.ts";
import type { Change } from "./table/changes.ts";
import type { SharePartition } from "./table/work_group.ts";

/**
 * Returns whether a `supersede` change may be applied now. The leader cannot know that, because the
 * same entry may store a signal for the job, and an admission has no effect after an earlier entry
 * was lost. `table/transitions.ts` checks that the job has not started.
 */
export function maySupersede(
  { records }: Pick<StepState, "records">,
  owner: SharePartition,
  { from, successor }: Change,
): boolean {
  const { number, table } = owner;
  return from >= table.backlogEnd && isUnfinished(owner, successor!) &&
    records.get(number, from) === undefined && records.get(number, successor!) === undefined;
}
