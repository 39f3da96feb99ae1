/** In the workload `earmarks`, a coordinator fails while its jobs are in none of its entries. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { type Addition, QUEUE, type Settings } from "./ledger.ts";
import { type Loss, LOSSES } from "./lost_starts.ts";
import { RunningEarmarks } from "./running.ts";

const action = actionsOf<Settings, RunningEarmarks>();

function drawAdditions(random: Prng): Addition[] {
  const gapMs = random.pick([0, 5, 20]);
  return Array.from({ length: random.pick([1, 3, 8]) }, () => ({
    afterMs: random.between(0, gapMs),
    runMs: random.pick([0, 0, 50, 3_000]),
    kind: random.pick(["plain", "plain", "plain", "id", "id", "step", "step", "delayed"] as const),
  }));
}

const add = action({
  role: "client",
  summary: "a program adds a few jobs to a queue whose workers wait",
  weight: 3,
  atMost: 10,
  draw: (random) => ({ additions: drawAdditions(random) }),
  describe: ({ additions }) => `a program adds ${counted(additions.length, "job")} to ${QUEUE}`,
  run: ({ additions }, running) => running.addAll(additions),
});

const pause = action({
  role: "client",
  summary: "a queue is paused, gets a job, and is resumed",
  atMost: 2,
  draw: (random) => ({ forMs: random.between(10, 1_000) }),
  describe: ({ forMs }) => `${QUEUE} is paused for ${formatDuration(forMs)}`,
  run: ({ forMs }, running) => running.pause(forMs),
});

const lostStart = action({
  role: "fault",
  summary: "a coordinator fails as the handler of an earmarked job starts",
  atMost: 4,
  atLeast: () => 2,
  draw: (random) => ({
    how: random.pick(Object.keys(LOSSES) as Loss[]),
    forMs: random.pick([200, 2_000, 5_000]),
    additions: drawAdditions(random),
    pauseMs: random.pick([0, 0, 3_000]),
  }),
  describe: ({ how, forMs, additions }) =>
    `a program adds ${counted(additions.length, "job")} to ${QUEUE}, whose coordinator ` +
    `${LOSSES[how]} for ${formatDuration(forMs)} as one starts`,
  run: ({ how, forMs, additions, pauseMs }, running) =>
    running.loseStart(how, forMs, additions, pauseMs),
});

export const earmarks: Workload<Settings, RunningEarmarks> = {
  name: "earmarks",
  summary: "a job that starts after one commit runs once, even if its coordinator fails just then",
  weight: 0,
  requests: ["groups.work", "broker.fence_earmarks"],
  plan(random, draft) {
    draft.topic({ name: QUEUE, partitions: 1, untilDone: true });
    const drawWorker = () => random.pick(["library", "library", "http"] as const);
    return {
      concurrency: random.pick([1, 4, 10]),
      workers: Array.from({ length: random.pick([1, 2]) }, drawWorker),
    };
  },
  describe: ({ concurrency, workers }) =>
    `${QUEUE} has ${counted(workers.length, "worker")} (${workers.join(", ")}) ` +
    `with ${counted(concurrency, "slot")}`,
  traits: ({ workers }) => [...new Set(workers)],
  start: (world, plan) => new RunningEarmarks(world, plan),
  actions: { add_earmarked: add, pause_earmarked: pause, lost_start: lostStart },
};
