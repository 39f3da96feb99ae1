/** These mutants affect the checks that keep job ids and the ticks of schedules from repeating. */

import type { Mutant } from "./mutant.ts";

const TABLE = "lib/partition/id_table.ts";
const SCHEDULES = "lib/coordinator/schedules";
const TABLE_TEST = "tests/broker/job_ids/id_table_test.ts";
const SCHEDULER_TEST = "tests/coordinator/schedules/scheduler_test.ts";

export const jobIdMutants: readonly Mutant[] = [
  {
    name: "expired-id-counts",
    file: TABLE,
    find: "id !== undefined && timeMs < id.expiresAtMs",
    put: "id !== undefined",
    breaks: "On a quiet topic, a job that reuses an expired id is dropped as a duplicate.",
    killers: [TABLE_TEST],
  },
  {
    name: "forget-hits-later-job",
    file: TABLE,
    find: "id === undefined || id.offset >= beforeOffset",
    put: "id === undefined",
    breaks: "A retried cancellation or purge frees the id of a newer job.",
    killers: [TABLE_TEST],
  },
  {
    name: "own-retry-is-duplicate",
    file: "lib/partition/machine.ts",
    find: "if (original !== null) return { ...original, duplicate: false };",
    put: "",
    breaks: "After a lost response, the only sender of an id is told that it is a duplicate.",
    killers: [TABLE_TEST],
  },
  {
    name: "merged-ids-are-not-checked",
    file: "lib/partition/machine.ts",
    find: "if (!this.acceptsNewIds(keys, producerIds, timeMs)) {",
    put: "if (keys.length === 0) {",
    breaks: "An id is appended twice if the leader has overlooked a concurrent request.",
    killers: [TABLE_TEST],
  },
  {
    name: "all-following-batches-searched",
    file: "lib/broker/produce/job_ids.ts",
    find: "request.following.slice(0, MAX_UNIQUE_MESSAGES - 1),",
    put: "request.following,",
    breaks: "The search for reruns inflates any number of batches, and holds the event loop.",
    killers: ["tests/protocol/access/rerun_copies_test.ts"],
    filter: "one request can append",
  },
  {
    name: "tick-repeats",
    file: "lib/partition/tick_history.ts",
    find: "fromMs < tickMs && tickMs < toMs",
    put: "fromMs <= tickMs && tickMs < toMs",
    breaks: "A crash between sending a tick and recording it adds the job twice.",
    killers: [SCHEDULER_TEST],
  },
  {
    name: "stale-advance-applies",
    file: `${SCHEDULES}/schedule_table.ts`,
    find: "if (schedule?.version !== version) return false;\n    this.put({ ...schedule, planned",
    put: "if (schedule === undefined) return false;\n    this.put({ ...schedule, planned",
    breaks: "A changed schedule ticks once more by its former cron expression.",
    killers: [SCHEDULER_TEST],
  },
];
