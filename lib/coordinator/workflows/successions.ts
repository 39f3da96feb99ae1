/**
 * MACHINE. When a singleton job has taken an id, the earlier jobs with that id are marked in their
 * records. `replacements.ts` derives from these marks which jobs must wait.
 */

import type { Lifetime } from "../../protocol/jobs/job_versions.ts";
import type { Succession } from "../../protocol/jobs/singletons.ts";
import { isDead, isUnstarted } from "../jobs/table/job_states.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { emptyRecord, lifetimeOf, withLifetime } from "./job_record.ts";
import type { ItemOf } from "./step_batch.ts";
import { hasSteps, isUnfinished, type StepContext, type StepState } from "./step_context.ts";

/** Marks the predecessor, which may be unscanned, and the jobs that it has succeeded in turn. */
export function applySuccession(
  { state }: StepContext,
  { sharePartition: number, offset: predecessor, id, kind }: ItemOf<"successions">,
): void {
  const { records, results } = state;
  const owner = state.sharePartition(number);
  if (owner === undefined || !hasSteps(state, owner.group)) return;
  const earlier = [...results.of(owner.group)?.unfinishedWith(id) ?? []]
    .filter(({ sharePartition, offset }) =>
      sharePartition === number && offset < predecessor && records.of(number)?.succeeded.has(offset)
    );
  for (const offset of [...earlier.map(({ offset }) => offset), predecessor]) {
    if (offset < owner.table.next && !isUnfinished(owner, offset)) continue;
    const record = records.get(number, offset) ?? emptyRecord(number, offset);
    records.set(withLifetime(record, markOf(state, owner, { kind, offset })));
    owner.table.touch(offset);
  }
}

function markOf(
  state: StepState,
  { group, number, table }: SharePartition,
  { kind, offset }: Succession,
): Partial<Lifetime> {
  const { succession } = lifetimeOf(state.records.get(number, offset));
  if (kind === "wait") return { succession: succession ?? "displaced" };
  const job = table.at(offset);
  // A cancellation would lose a dead letter that has not been sent yet.
  const owesLetter = job?.state === "dead" && state.group(group)!.settings.deadLetters !== null;
  const isCancelled = kind === "replace" || job === null || isUnstarted(job) || isDead(job);
  return isCancelled && !owesLetter ? { isCancelling: true } : { succession: "followed" };
}
