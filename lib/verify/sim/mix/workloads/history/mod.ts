/** This module declares the workload `history`, in which a queue copies its finished jobs to a topic. */

import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { drawDuration } from "../../faults/machines.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { READ_KINDS, readHistory } from "./reads.ts";
import { drawRerun } from "./reruns.ts";
import { RunningHistory } from "./running.ts";
import { drawSearch } from "./searches.ts";
import { drawOrder, drawSettings, HISTORY, QUEUE, type Settings } from "./settings.ts";

const action = actionsOf<Settings, RunningHistory>();

const addOrders = action({
  role: "client",
  summary: "a program adds jobs to a queue with a history",
  weight: 5,
  atMost: 20,
  draw: (random, _, settings) => ({
    orders: Array.from({ length: random.pick([1, 1, 3, 6]) }, () => drawOrder(random, settings)),
  }),
  describe: ({ orders }) => `a program adds ${counted(orders.length, "job")} to ${QUEUE}`,
  run: async ({ orders }, running) =>
    (await Promise.all(orders.map((order) => running.add(order)))).at(-1),
});

const cancelOrder = action({
  role: "client",
  summary: "a program cancels a job of a queue with a history",
  atMost: 8,
  draw: (random) => ({ number: random.below(random.pick([1, 6, 100])) }),
  describe: () => `a program cancels a job of ${QUEUE}`,
  run: ({ number }, running) => running.cancel(number),
});

const searchOrders = action({
  role: "client",
  summary: "a program reads all pages of a search for jobs",
  weight: 4,
  atMost: 10,
  draw: drawSearch,
  describe: ({ by, limit, pauseMs, isEverywhere }) =>
    `a program searches ${isEverywhere ? "all queues" : QUEUE} by ${by}, with pages of ` +
    `${counted(limit, "job")} and pauses of ${formatDuration(pauseMs)}`,
  run: (plan, running) => running.search(plan),
});

const readOrderHistory = action({
  role: "client",
  summary: "a program reads the topic of a history",
  weight: 3,
  atMost: 8,
  draw: (random) => ({ by: random.pick(READ_KINDS) }),
  describe: ({ by }) =>
    `a program ${by === "fetch" ? "fetches from" : "asks for the end of"} ${HISTORY}`,
  run: ({ by }, { world, session }) => readHistory(world, session, by),
});

const readOrderLog = action({
  role: "client",
  summary: "a program reads the log lines of a job",
  atMost: 6,
  draw: (random) => ({ number: random.below(random.pick([1, 6, 100])) }),
  describe: () => `a program reads the log of a job of ${QUEUE}`,
  run: ({ number }, running) => running.readLog(number),
});

const rerunOrders = action({
  role: "client",
  summary: "a program runs finished jobs again",
  weight: 2,
  atMost: 6,
  draw: drawRerun,
  describe: ({ by, tag }) => `a program runs jobs of ${QUEUE} again, by ${by} and with tag ${tag}`,
  run: (plan, running) => running.rerun(plan),
});

const stallHistory = action({
  role: "fault",
  summary: "the topic of a history refuses entries",
  weight: 3,
  draw: (random) => ({
    code: random.pick(["overloaded", "overloaded", "disk_full"] as const),
    forMs: random.pick([drawDuration(random), 12_000]),
  }),
  describe: ({ code, forMs }) =>
    `${HISTORY} refuses entries with ${code} for ${formatDuration(forMs)}`,
  run: ({ code, forMs }, running) => running.stall(code, forMs),
});

export const history: Workload<Settings, RunningHistory> = {
  name: "history",
  summary: "a queue keeps its finished jobs in a history",
  weight: 0.7,
  programs: ["worker"],
  requests: [
    "broker.produce",
    "broker.append_history",
    "broker.fetch_ranges",
    "groups.flush_history",
  ],
  favours: ["crash", "recreate", "sleep"],
  plan: drawSettings,
  describe: ({ steps, inputs, workers }) =>
    `${QUEUE} has ${counted(workers, "worker")}${
      steps ? " that store a step," : ""
    } and a history ` +
    `${inputs ? "with" : "without"} inputs`,
  traits: ({ steps, inputs, logs, keepDeadMs, sizes }) => [
    ...steps ? ["steps"] : [],
    ...inputs ? ["inputs"] : [],
    ...logs ? ["logs"] : [],
    ...keepDeadMs ? ["listed_dead"] : [],
    ...sizes.length > 1 ? ["large"] : [],
  ],
  start: (world, plan) => new RunningHistory(world, plan),
  actions: {
    add_orders: addOrders,
    cancel_order: cancelOrder,
    search_orders: searchOrders,
    read_order_history: readOrderHistory,
    read_order_log: readOrderLog,
    rerun_orders: rerunOrders,
    stall_history: stallHistory,
  },
};
