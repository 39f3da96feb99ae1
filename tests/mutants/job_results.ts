/** These mutants break the guards of the results of jobs, their progress, and lookups by id. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/queue/coordinator/work_groups";
const RESULTS = `${GROUPS}/results`;
const STATUS_SERVICE = "lib/queue/coordinator/service/job_status_service.ts";
const MODEL = {
  killers: ["tests/queue/job_model/model_test.ts"],
  filter: "results, progress and waits",
};

function killedBy(file: string, filter: string) {
  return { killers: [`tests/queue/results/${file}_test.ts`], filter };
}

export const jobResultMutants: readonly Mutant[] = [
  {
    name: "changes-ignore-recorded-ids",
    file: "lib/queue/client/jobs/job_group.ts",
    find: "if (newest === null) return remembered;",
    put: "if (newest === null || remembered.length === 0) return remembered;",
    breaks: "A dead job whose id has expired is listed with that id, but cannot be retried by it.",
    ...killedBy("ids", "an expired id"),
  },
  {
    name: "add-many-hides-an-unknown-outcome",
    file: "lib/queue/client/queues/queue_batches.ts",
    find: "error === null || outcome.outcomeUnknown",
    put: "error === null",
    breaks: "A caller is told that stored jobs were not stored, and adds them again.",
    ...killedBy("failed_adds", "outcome_unknown"),
  },
  {
    name: "refusal-hides-a-lost-response",
    file: "lib/queue/client/connection/leader_requests.ts",
    find: "failureOf(result, method, isLost || retry.mayHaveHappened)",
    put: 'failureOf(result, method, result.kind === "expired" && retry.mayHaveHappened)',
    breaks: "A stored job is reported as refused if a permission ends before the repetition.",
    ...killedBy("failed_adds", "a refusal after a lost response"),
  },
  {
    name: "repetition-hides-a-lost-request",
    file: "lib/queue/client/jobs/enqueue_batch.ts",
    find: "append.mayBeStored = true",
    put: "append.mayBeStored = false",
    breaks: "Jobs that a lost request has stored are reported as not stored.",
    ...killedBy("failed_adds", "only a lost request"),
  },
  {
    name: "waiters-miss-a-death",
    file: `${GROUPS}/coordinator.ts`,
    find: "this.results.waiters.onCommitted(changes);",
    put: "",
    breaks: "A caller waits until its deadline for a job that is dead.",
    ...MODEL,
  },
  {
    name: "unknown-address-is-pending",
    file: STATUS_SERVICE,
    find: "return offset < end.offset ?",
    put: "return true ?",
    breaks: "A caller waits for a job that never existed.",
    ...MODEL,
  },
  {
    name: "cancelled-job-is-done",
    file: `${RESULTS}/result_records.ts`,
    find: 'cancel: "cancelled",',
    put: 'cancel: "done",',
    breaks: "A caller is told that a cancelled job has run.",
    ...MODEL,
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
    ...MODEL,
  },
  {
    name: "progress-is-not-recorded",
    file: "lib/queue/coordinator/work_groups/requests/responses.ts",
    find: "this.options.results.recordProgress(worker, request);",
    put: "",
    breaks: "A running job shows no progress.",
    ...MODEL,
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
    name: "mass-ending-stores-every-job",
    file: `${RESULTS}/result_records.ts`,
    find: "if (hasRoom) this.singlesLeft -= to - from;",
    put: "",
    breaks: "A purge builds a million results in one entry, and stalls every replica.",
    ...killedBy("table", "one entry stores few results"),
  },
  {
    name: "waiter-reads-the-evicted-result",
    file: STATUS_SERVICE,
    find: "statusOf(context, owner, address.offset, result)",
    put: "statusOf(context, owner, address.offset)",
    breaks: "A caller that waits is told that its job's result is forgotten.",
    ...killedBy("hazards", "full disk"),
  },
  {
    name: "results-fill-the-spare-file",
    file: "lib/queue/broker/space/group_space.ts",
    find: "return roomBytes - local.disk.targetBytes / 2;",
    put: "return Infinity;",
    breaks: "Results use up a full disk's spare file, after which no job can finish.",
    ...killedBy("hazards", "full disk"),
  },
  {
    name: "wrong-clock-deletes-results",
    file: `${GROUPS}/retention_time.ts`,
    find: "sinceMs <= limitMs ? Math.min(logMs, limitMs) : logMs",
    put: "logMs",
    breaks: "A clock that is briefly ahead deletes all results and copied dead jobs.",
    ...killedBy("hazards", "briefly ahead"),
  },
  {
    name: "id-is-resolved-before-the-scan",
    file: STATUS_SERVICE,
    find: "await coordinator.catchUp(current().group.name);",
    put: "true;",
    breaks: "An id returns the result of an earlier job instead of waiting for the new one.",
    ...killedBy("ids", "before the group has scanned it"),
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
