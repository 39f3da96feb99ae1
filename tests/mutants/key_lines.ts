/** These mutants affect the turns and the limits of keys in groups with the setting `perKey`. */

import type { Mutant } from "./mutant.ts";

const CODE = "lib/queue/coordinator/work_groups";
const TESTS = "tests/queue/work_groups";
const LINES = [`${TESTS}/lines_test.ts`];
const COSTS = [`${TESTS}/line_costs_test.ts`];

export const keyLineMutants: readonly Mutant[] = [
  {
    name: "keys-list-cancelled-jobs",
    file: `${CODE}/dispatch/job_supply.ts`,
    find: "running: running - cancelled",
    put: "running",
    breaks: "The list of keys counts a cancelled job as running, unlike the group's counts.",
    killers: LINES,
  },
  {
    name: "turns-ignore-running-jobs",
    file: `${CODE}/keys/line.ts`,
    find: "left.key.running - right.key.running || ",
    put: "",
    breaks: "A key with slow jobs occupies every worker.",
    killers: LINES,
  },
  {
    name: "retries-ignore-running-jobs-of-their-key",
    file: `${CODE}/dispatch/job_picker.ts`,
    find: "queues = this.withFewestRunning(queues);",
    put: "queues += 0;",
    breaks: "A key whose attempts are slow and fail occupies every worker.",
    killers: LINES,
  },
  {
    name: "jobs-at-their-limits-throttle-the-scan",
    file: `${CODE}/keys/fair_jobs.ts`,
    find: "this.nextLine === null ? 0 : this.jobCount",
    put: "this.jobCount",
    breaks: "Workers stay idle while the scan passes a large key slowly.",
    killers: LINES,
  },
  {
    name: "new-lines-go-first",
    file: `${CODE}/keys/group_keys.ts`,
    find: "this.lastTurn - 1;",
    put: "-1;",
    breaks: "Keys that get one job at a time starve a key with a backlog.",
    killers: LINES,
  },
  {
    name: "keys-take-turns-within-a-partition",
    file: `${CODE}/dispatch/job_picker.ts`,
    find: "(next !== null && compareLines(next, line) <= 0)",
    put: "next !== null",
    breaks: "A key that is alone in its partition is served before the keys of other partitions.",
    killers: LINES,
  },
  {
    name: "unread-running-jobs-take-no-slot",
    file: `${CODE}/keys/group_keys.ts`,
    find: "this.concurrency - running - this.unknownRunning",
    put: "this.concurrency - running",
    breaks: "A key exceeds its concurrency limit after a failover.",
    killers: LINES,
  },
  {
    name: "cancelled-job-frees-its-key-slot",
    file: `${CODE}/coordinator.ts`,
    find: "this.thirdLevelSupply.holdKeySlot(job)",
    put: "null",
    breaks: "The next job of a key starts while a cancelled one still runs.",
    killers: LINES,
  },
  {
    name: "rate-of-an-idle-key-is-forgotten",
    file: `${CODE}/keys/line.ts`,
    find: " === 0 && this.rate === null;",
    put: " === 0;",
    breaks: "A key whose line runs empty exceeds its rate.",
    killers: LINES,
  },
  {
    name: "long-line-takes-all-memory",
    file: `${CODE}/keys/partition_lines.ts`,
    find: "(line?.size ?? 0) * UNUSED_BYTES_PER_JOB < maxBytes - bytes",
    put: "0 < maxBytes - bytes",
    breaks: "The jobs of small keys wait behind the backlog of a key that has filled the lines.",
    killers: LINES,
  },
  {
    name: "one-rate-counter-stops-the-group",
    file: `${CODE}/keys/partition_lines.ts`,
    find: "Math.max(maxBytes, MIN_RATE_BYTES)",
    put: "maxBytes",
    breaks: "A group with a tiny share of the memory starts one job in each period of its rate.",
    killers: LINES,
  },
  {
    name: "window-of-lines-holds-one-turn",
    file: `${CODE}/dispatch/read_window.ts`,
    find: "this.isScattered ? Infinity : this.maxRanges",
    put: "this.maxRanges",
    breaks: "Keys whose jobs lie together make the brokers read the backlog more often.",
    killers: COSTS,
  },
  {
    name: "quick-key-gets-an-equal-part-of-reads",
    file: `${CODE}/keys/fair_jobs.ts`,
    find: "Math.max(1, Math.round(starts / meanStarts))",
    put: "1",
    breaks: "A key with quick jobs among slow ones needs a read for every few jobs.",
    killers: COSTS,
  },
  {
    name: "fair-workers-prefetch-as-usual",
    file: `${CODE}/requests/responses.ts`,
    find: "isFair: Boolean(settings.perKey),",
    put: "isFair: false,",
    breaks: "A new key's job waits behind the jobs that its worker has prefetched.",
    killers: [`${TESTS}/fair_cluster_test.ts`],
    filter: "prefetches",
  },
  {
    name: "fair-table-has-the-spans-of-a-plain-one",
    file: "lib/base/server_limits.ts",
    find: "FAIR_SPANS_FACTOR = 2;",
    put: "FAIR_SPANS_FACTOR = 1;",
    breaks: "A large key between small ones stops the scan at half a million jobs.",
    killers: [`${TESTS}/fair_cluster_test.ts`],
    filter: "small keys pass",
  },
];
