/** These mutants make jobs lose attempts without having run, or let crashing jobs live for ever. */

import type { Mutant } from "./mutant.ts";

const CODE = "lib/queue/coordinator/work_groups";
const RULE = `${CODE}/failures/unreported.ts`;
const TEST = "tests/queue/work_groups/unreported_test.ts";

export const unreportedMutants: readonly Mutant[] = [
  {
    name: "orphan-loses-an-attempt",
    file: RULE,
    find: "before it responded.\n      return false;",
    put: "before it responded.\n      return true;",
    breaks: "A job dies without having run if its coordinator fails before it responds.",
    killers: [TEST],
  },
  {
    name: "suspect-is-spared-again",
    file: RULE,
    find: "  if (isSuspect) return true;\n",
    put: "",
    breaks: "A job that blocks its workers never dies.",
    killers: [TEST],
  },
  {
    name: "blocked-library-is-charged",
    file: RULE,
    find: "!end.lease.worker.isLibrary && ",
    put: "",
    breaks: "A job times out unstarted because a handler of another queue holds the event loop.",
    killers: [TEST],
  },
  {
    name: "prefetched-jobs-time-out",
    file: RULE,
    find: "if (isSuspect) return true;",
    put: 'if (isSuspect || end.cause === "timeout") return true;',
    breaks: "One handler that holds the event loop fails all jobs that its worker has prefetched.",
    killers: [TEST],
  },
  {
    name: "job-behind-others-times-out",
    file: RULE,
    find: " && !end.lease.isBehindOthers",
    put: "",
    breaks: "One job that hangs fails all jobs of its response.",
    killers: [TEST],
  },
  {
    name: "blocking-job-returns-first",
    file: RULE,
    find: "end.laterJobs * REVERSAL_STEP_MS",
    put: "0",
    breaks: "The jobs behind a blocking job wait for it again in the next worker.",
    killers: [TEST],
  },
  {
    name: "silent-worker-gets-its-jobs-again",
    file: "lib/queue/coordinator/work_groups/requests/request_queues.ts",
    find: "if (pending.worker.key === key) dismiss(pending);",
    put: "",
    breaks: "The long poll of a dead worker receives a suspect, which then loses an attempt.",
    killers: [TEST],
  },
  {
    name: "stopped-worker-keeps-a-lost-response",
    file: "lib/queue/client/workers/job_prefetcher.ts",
    find: "this.isFetching || this.mayHaveMissedJobs",
    put: "this.isFetching",
    breaks: "The jobs of a response that a stopping worker never received lose an attempt.",
    killers: [TEST],
  },
  {
    name: "transfer-abandons-proposals",
    file: "lib/consensus/raft/replication.ts",
    find: "  if (core.log.commit < core.log.last.index && mayWait) return;\n",
    put: "",
    breaks: "A planned restart commits deliveries that no worker receives.",
    killers: ["tests/consensus/raft/paper_services_test.ts"],
  },
  {
    name: "grace-outlasts-kubernetes",
    file: "lib/queue/client/workers/grace_period.ts",
    find: "? KUBERNETES_GRACE_MS : null",
    put: "? null : null",
    breaks: "Kubernetes kills a worker before it has released its jobs.",
    killers: ["tests/cli/work_test.ts"],
  },
];
