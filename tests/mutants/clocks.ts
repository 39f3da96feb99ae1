/** These mutants let a wrong clock run jobs early or delete data. */

import type { Mutant } from "./mutant.ts";

const TIME = "lib/consensus/multiraft/time/cluster_time.ts";
const PEERS = "lib/consensus/multiraft/time/peer_clocks.ts";
const TIME_TEST = "tests/consensus/multiraft/cluster_time_test.ts";
const JUMPS_TEST = "tests/server/clock_jumps_test.ts";
const CLOCKS_TEST = "tests/broker/job_ids/wrong_clocks_test.ts";

export const clockMutants: readonly Mutant[] = [
  {
    name: "own-clock-is-cluster-time",
    file: PEERS,
    find: "Math.abs(medianMs - ownMs) <= AGREEMENT_MS ? ownMs : medianMs",
    put: "ownMs",
    breaks: "One leader whose clock is ahead runs delayed jobs and ticks early.",
    killers: [TIME_TEST],
  },
  {
    name: "due-date-is-not-converted",
    file: TIME,
    find: "if (remainingMs <= 0) return dateMs as number;",
    put: "return dateMs;",
    breaks: "After a clock was corrected, new delayed jobs run at once.",
    killers: [TIME_TEST],
  },
  {
    name: "skipped-expiry-discards",
    file: TIME,
    find: 'return isSkipped ? "skipped" : "past";',
    put: 'return "past";',
    breaks: "One start with a wrong clock discards the waiting jobs that have an expiry date.",
    killers: [CLOCKS_TEST],
  },
  {
    name: "minority-confirms-the-time",
    file: PEERS,
    find: "length > 0 && 1 + length > serverCount / 2",
    put: "length > 0",
    breaks: "Two wrong clocks of five delete messages by age if their servers start first.",
    killers: [TIME_TEST],
  },
  {
    name: "fast-clock-wins-a-tie",
    file: TIME,
    find: "upperMs > agreedMs + MAX_STEP_MS",
    put: "false",
    breaks: "A clock that is ahead runs jobs early once the only other known clock is behind.",
    killers: [TIME_TEST],
  },
  {
    name: "retention-ignores-time-steps",
    file: "lib/broker/retention/round_boundaries.ts",
    find: "time.settledSteps.corrected(timeMs)",
    put: "timeMs",
    breaks: "Messages that were written in the hour after a sleep are deleted as old.",
    killers: [JUMPS_TEST],
  },
  {
    name: "time-step-ages-job-ids",
    file: "lib/partition/machine.ts",
    find: "this.ids.postpone(offset > firstUncompactedOffset ? offset : 0, stepMs);",
    put: "",
    breaks: "A job id from the hour after a sleep makes a second job.",
    killers: [JUMPS_TEST],
  },
];
