/** These mutants affect the results of jobs, and the reported outcome of an add. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/coordinator/jobs";
const RESULTS = `${GROUPS}/results`;
const MODEL = {
  killers: ["tests/coordinator/jobs/model/model_test.ts"],
  filter: "results, progress and waits",
};

function killedBy(file: string, filter: string) {
  return { killers: [`tests/coordinator/jobs/results/${file}_test.ts`], filter };
}

export const jobResultMutants: readonly Mutant[] = [
  {
    name: "add-many-hides-an-unknown-outcome",
    file: "lib/client/queues/queue_batches.ts",
    find: "error === null || outcome.outcomeUnknown",
    put: "error === null",
    breaks: "A caller is told that stored jobs were not stored, and adds them again.",
    ...killedBy("failed_adds", "outcome_unknown"),
  },
  {
    name: "refusal-hides-a-lost-response",
    file: "lib/client/connection/leader_requests.ts",
    find: "failureOf(result, method, isLost || retry.mayHaveHappened)",
    put: 'failureOf(result, method, result.kind === "expired" && retry.mayHaveHappened)',
    breaks: "A stored job is reported as refused if a permission ends before the repetition.",
    ...killedBy("failed_adds", "a refusal after a lost response"),
  },
  {
    name: "backup-omits-results",
    file: "lib/cli/backup/backup_results.ts",
    find: "return { results, ids, unrecordedUntilMs };",
    put: "return { results: [], ids, unrecordedUntilMs };",
    breaks: "A restore forgets the results of finished jobs.",
    ...MODEL,
  },
  {
    name: "backup-omits-open-ids",
    file: `${RESULTS}/result_backups.ts`,
    find: "if (table !== undefined && isOpen(table, one.offset)) results.addId(one);",
    put: "",
    breaks: "After a restore, an id no longer finds its unfinished job.",
    killers: ["tests/coordinator/jobs/results/backup_test.ts"],
    filter: "saved as unfinished",
  },
  {
    name: "last-result-wins",
    file: `${RESULTS}/result_records.ts`,
    find: "if (!completions.has(completion.offset)) completions.set(",
    put: "completions.set(",
    breaks: "The later of two reports for a job decides its result.",
    ...killedBy("table", "the first result wins"),
  },
  {
    name: "finished-job-gets-another-result",
    file: `${RESULTS}/result_records.ts`,
    find: "if (changedJob(jobs, change, this.context) === null) continue;",
    put: "",
    breaks: "A second report replaces the result of a job that is done.",
    ...killedBy("table", "a second entry"),
  },
  {
    name: "inspect-shows-ids",
    file: `${RESULTS}/job_status.ts`,
    find: "context.maySeeIds(topic) ? result.id : null",
    put: "result.id",
    breaks: "A user who may not read messages sees the ids of finished jobs.",
    ...killedBy("ids", "a user with inspect"),
  },
];
