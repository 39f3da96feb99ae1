/** These mutants affect what idle queues skip, and requests with both kinds of jobs. */

import type { Mutant } from "./mutant.ts";

const IDLE = "tests/queue/work_groups/idle_queues_test.ts";
const LOST_POLLS = "tests/queue/results/lost_polls_test.ts";

export const idleQueueMutants: readonly Mutant[] = [
  {
    name: "idle-partition-stays-watched",
    file: "lib/queue/coordinator/work_groups/dispatch/job_supply.ts",
    find: "if (!isListed || partition.isIdle) {",
    put: "if (!isListed) {",
    breaks: "Every idle queue is checked five times a second.",
    killers: [IDLE],
  },
  {
    name: "long-read-not-renewed",
    file: "lib/queue/coordinator/work_groups/dispatch/job_supply.ts",
    find: "if (isAwaited && this.isCurrent(partition)) partition.scan.read(false);",
    put: "",
    breaks: "A job that arrives just after a long read has ended waits for the next check.",
    killers: [IDLE],
  },
  {
    name: "cached-value-never-changes",
    file: "lib/base/collections/cached.ts",
    find: "cached?.version !== version",
    put: "cached === null",
    breaks: "A coordinator overlooks expired results and copied dead letters.",
    killers: ["tests/base/cached_test.ts"],
  },
  {
    name: "resting-coordinator-answers-late",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: "if (this.isAtRest) this.queues.shortenWaits(nowMs, LONGEST_REST_MS);",
    put: "",
    breaks: "A client with idle workers needs a second to detect a leader that hangs.",
    killers: [LOST_POLLS],
  },
  {
    name: "overdue-poll-trusts-its-connection",
    file: "lib/queue/client/connection/leader_watch.ts",
    find: "this.testConnections(nowMs);",
    put: "",
    breaks: "A wait times out for a finished job after its coordinator has rebooted.",
    killers: [LOST_POLLS],
  },
  {
    name: "plain-jobs-overtake-refused-id",
    file: "lib/queue/broker/produce/job_ids.ts",
    find: "machine.ids.room < unappliedEntries + MAX_UNIQUE_MESSAGES",
    put: "false",
    breaks: "A job without an id is stored behind one that was refused, and is reported as failed.",
    killers: ["tests/queue/job_ids/enqueue_batch_test.ts"],
  },
];
