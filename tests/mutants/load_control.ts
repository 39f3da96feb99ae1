/** These mutants affect the client's window of appends, and the servers' reactions to overload. */

import type { Mutant } from "./mutant.ts";

const CLIENT = {
  file: "lib/client/connection/congestion.ts",
  killers: ["tests/client/congestion_test.ts"],
};
const SERVER = {
  file: "lib/base/load/append_queue.ts",
  killers: ["tests/base/append_queue_test.ts"],
};

export const loadControlMutants: readonly Mutant[] = [
  {
    name: "unknown-outcome-keeps-window",
    ...CLIENT,
    find: "this.window = Math.max(MIN_WINDOW, Math.min(this.window, load / 2));",
    put: "",
    breaks: "The load that has blocked one leader blocks the next one too.",
  },
  {
    name: "window-ignores-latency",
    ...CLIENT,
    find: "this.window + cost, carried, MAX_WINDOW",
    put: "this.window + cost, MAX_WINDOW",
    breaks: "A backlog fills a thin link until every attempt times out.",
  },
  {
    name: "slow-disk-closes-window",
    ...CLIENT,
    find: "Math.max(BASE_WINDOW, load * TARGET_MS / tookMs)",
    put: "Math.max(MIN_WINDOW, load * TARGET_MS / tookMs)",
    breaks: "Only a few appends share each sync of a slow disk.",
  },
  {
    name: "server-window-is-fixed",
    ...SERVER,
    find: "this.window = Math.max(MIN_WINDOW, this.finished.count * WINDOW_MS / elapsedMs);",
    put: "",
    breaks: "A late server whose replicas are slow stores a fraction of what it could.",
  },
  {
    name: "starved-groups-lose-their-leaders",
    file: "lib/consensus/multiraft/health/starvation.ts",
    find: "const STARVED_FACTOR = 4;",
    put: "const STARVED_FACTOR = 1;",
    breaks: "On a crowded machine, hundreds of busy partitions keep holding elections.",
    killers: ["tests/consensus/multiraft/many_groups_test.ts"],
    filter: "starved processes",
  },
  {
    name: "server-queue-is-short",
    ...SERVER,
    find: "hasEnded ? Infinity : limits.appendWaitMs",
    put: "hasEnded ? Infinity : limits.appendWaitMs / 2",
    breaks: "Refusals take most of the time of an overloaded server.",
  },
];
