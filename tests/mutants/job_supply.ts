/** These mutants affect the scanning of partitions, and the order in which jobs are delivered. */

import type { Mutant } from "./mutant.ts";

const CODE = "lib/coordinator/jobs";
const TESTS = "tests/coordinator/jobs";

export const jobSupplyMutants: readonly Mutant[] = [
  {
    name: "prefetched-job-loses-an-attempt",
    file: `${CODE}/dispatch/job_picker.ts`,
    find: 'jobs.length < immediate ? "lease" : "prefetch"',
    put: '"lease"',
    breaks: "Jobs that never started die with a poison job.",
    killers: [`${TESTS}/suspects_test.ts`],
  },
  {
    name: "unread-offset-is-passed",
    file: `${CODE}/dispatch/message_cache.ts`,
    find: "offset < Math.min(to, readTo)",
    put: "offset < to",
    breaks: "A job whose message did not fit into a response is finished without running.",
    killers: ["tests/broker/range_fetching_test.ts"],
  },
  {
    name: "unrequested-range-is-passed",
    file: "lib/coordinator/jobs/service/queue_messages.ts",
    find: "Math.min(readTo, ranges.at(-1)!.to)",
    put: "readTo",
    breaks: "A job whose offset did not fit into a request is finished without running.",
    killers: ["tests/broker/range_fetching_test.ts"],
  },
  {
    name: "retried-jobs-share-a-key",
    file: `${CODE}/dispatch/key_locks.ts`,
    find: `lock === null || lock.holders === 1`,
    put: `lock === null || lock.holders >= 1`,
    breaks: "Jobs that ran together before their group became ordered are retried together.",
    killers: [`${TESTS}/key_claims_test.ts`],
  },
  {
    name: "keys-are-not-recovered",
    file: `${CODE}/dispatch/key_recovery.ts`,
    find: "private at = 0;",
    put: "private at: number = PASSES.length;",
    breaks: "After a failover, two jobs of one key run at once.",
    killers: [`${TESTS}/blocked_keys_test.ts`],
  },
];
