/** These mutants affect the log lines of jobs, and running jobs again. */

import type { Mutant } from "./mutant.ts";

const LOGS = ["tests/queue/history/logs_test.ts"];
const RERUN = ["tests/queue/history/rerun_test.ts"];

export const jobLogMutants: readonly Mutant[] = [
  {
    name: "woken-job-repeats-its-lines",
    file: "lib/queue/coordinator/work_groups/requests/responses.ts",
    find: "job.steps !== null && this.options.steps.isInWait(job)",
    put: "false",
    breaks: "A handler logs the lines before a wait again when its job wakes.",
    killers: LOGS,
    filter: "replayed handler",
  },
  {
    name: "closed-client-drops-its-lines",
    file: "lib/queue/client/logs/log_writer.ts",
    find: "    if (unsent.length === 0) return;\n",
    put: "    return;\n",
    breaks: "The last lines of a job are lost when its client is closed.",
    killers: LOGS,
    filter: "client that is closed",
  },
  {
    name: "unsent-lines-have-no-limit",
    file: "lib/queue/client/logs/log_writer.ts",
    find: " && this.unsentBytes < MAX_UNSENT_BYTES",
    put: "",
    breaks: "A worker's memory grows while the topic of its lines is unavailable.",
    killers: LOGS,
    filter: "during an outage",
  },
  {
    name: "copies-of-lines-are-shown",
    file: "lib/queue/client/logs/log_reader.ts",
    find: "messages.set(id, lines);",
    put: "messages.set(`${id} ${messages.size}`, lines);",
    breaks: "A request that was repeated shows its lines twice.",
    killers: LOGS,
    filter: "HTTP worker",
  },
  {
    name: "restored-job-loses-its-lines",
    file: "lib/queue/client/logs/log_reader.ts",
    find: "enqueuedAtMs < groupCreatedAtMs",
    put: "false",
    breaks: "A job that was unfinished or dead at a backup lacks its log after the restore.",
    killers: LOGS,
    filter: "a restored job",
  },
  {
    name: "rerun-finds-its-own-jobs",
    file: "lib/queue/client/rerun/bulk_rerun.ts",
    find: "page.jobs.filter((job) => !isRerunWith(this.tag, job))",
    put: "page.jobs",
    breaks: "A bulk rerun that is resumed takes its own jobs for originals.",
    killers: RERUN,
    filter: "bulk rerun",
  },
  {
    name: "rerun-ignores-an-undefined-key",
    file: "lib/queue/client/queues/base_queue.ts",
    find: "requireDefinedConditions(jobs);",
    put: "",
    breaks: "A rerun for a tenant whose variable is unset runs the jobs of all tenants again.",
    killers: RERUN,
    filter: "is refused",
  },
  {
    name: "rerun-reverses-the-order",
    file: "lib/queue/client/rerun/bulk_rerun.ts",
    find: "one.offset - other.offset",
    put: "0",
    breaks: "A bulk rerun adds the jobs of one key newest first.",
    killers: RERUN,
    filter: "bulk rerun",
  },
  {
    name: "history-misses-lines-of-waiting-job",
    file: "lib/queue/client/search/job_history.ts",
    find: "Math.max(job.errors.at(-1)?.atMs ?? 0, lastStepMs)",
    put: "0",
    breaks: "The history of a job that has just failed or begun a wait lacks its last lines.",
    killers: ["tests/queue/history/logs_test.ts"],
    filter: "has just failed",
  },
  {
    name: "busy-worker-outlives-its-client",
    file: "lib/queue/client/workers/job_prefetcher.ts",
    find: "if (this.access.isClosed) return this.endWithClient();",
    put: "",
    breaks: "A process whose handler hangs exits up to ten seconds after it has closed its client.",
    killers: ["tests/queue/history/logs_test.ts"],
    filter: "closing a client aborts",
  },
];
