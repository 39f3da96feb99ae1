/** These mutants let a wrong clock run jobs early, discard them, or silence a schedule. */

import type { Mutant } from "./mutant.ts";

const TIME = "lib/consensus/multiraft/cluster_time.ts";
const PEERS = "lib/consensus/multiraft/peer_clocks.ts";
const TIME_TEST = "tests/consensus/multiraft/cluster_time_test.ts";
const HISTORY = "lib/queue/partition/tick_history.ts";
const CLOCKS_TEST = "tests/queue/job_ids/wrong_clocks_test.ts";

export const clockMutants: readonly Mutant[] = [
  {
    name: "own-clock-is-cluster-time",
    file: PEERS,
    find: "Math.abs(medianMs - ownMs) <= AGREEMENT_MS ? ownMs : medianMs",
    put: "ownMs",
    breaks: "One leader whose clock is ahead runs delayed jobs and ticks early.",
    killers: [TIME_TEST],
    seeds: [{ system: "clocks", first: 1, count: 1 }],
  },
  {
    name: "unheard-peers-do-not-count",
    file: PEERS,
    find: "1 + others.length + unheardCount",
    put: "1 + others.length",
    breaks: "Two wrong clocks of five advance a log.",
    killers: [TIME_TEST],
  },
  {
    name: "due-date-is-not-converted",
    file: TIME,
    find: "if (remainingMs <= 0) return dateMs;",
    put: "return dateMs;",
    breaks: "After a clock was corrected, new delayed jobs run at once.",
    killers: [TIME_TEST],
    seeds: [{ system: "clocks", first: 2, count: 1 }],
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
    name: "passed-time-wins-a-tie",
    file: TIME,
    find: "lowerMs < passedMs - MAX_STEP_MS",
    put: "false",
    breaks: "One clock of two that is behind gives wrong dates to the messages of both servers.",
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
    name: "restart-forgets-clock-jump",
    file: "lib/consensus/multiraft/process.ts",
    find: "stored: readClockJump(disk),",
    put: "stored: null,",
    breaks: "A second start with a wrong clock discards the jobs that have an expiry date.",
    killers: [CLOCKS_TEST],
  },
  {
    name: "clock-behind-adds-to-delay",
    file: TIME,
    find: "Math.max(this.nowMs(), Math.min(chosenAtMs, dateMs - 1))",
    put: "this.nowMs()",
    breaks: "A job that is sent while the clock is a year behind runs almost a year late.",
    killers: [CLOCKS_TEST],
  },
  {
    name: "idle-log-stands-still",
    file: "lib/queue/coordinator/work_groups/dispatch/log_time_recorder.ts",
    find: "if (hasWaitingJobs) void this.writeEmptyEntry();",
    put: "",
    breaks: "After a clock was corrected, each restart delays the waiting jobs.",
    killers: [CLOCKS_TEST],
  },
  {
    name: "tick-gap-is-forgotten",
    file: HISTORY,
    find: "followsGap && tickMs - fromMs > MIN_GAP_MS",
    put: "false",
    breaks: "A clock that is a year ahead for a moment silences a schedule for a year.",
    killers: ["tests/queue/schedules/scheduler_test.ts"],
  },
  {
    name: "past-tick-gap-accepts-ticks",
    file: HISTORY,
    find: "at < 0 || open[at].toMs <= nowMs",
    put: "at < 0",
    breaks: "A deposed leader's tick arrives after later ones.",
    killers: ["tests/queue/job_ids/id_table_test.ts"],
  },
];
