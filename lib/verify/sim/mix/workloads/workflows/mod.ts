/** This module declares the workload `workflows`, in which failed steps are compensated. */

import { counted } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { CHECKOUTS, DEFECTS, RunningWorkflows, type Settings } from "./running.ts";

/** Smaller limits would rightly refuse a rerun, or the steps of a job. */
const MIN_LIMITS = { jobIds: 512, openIdsBytes: 256 * 1024, stepsPerJob: 8, stepBytesPerJob: 4096 };
/** With so few ids, most of them are added again while their jobs are unfinished. */
const IDS = ["a", "b", "c", "d", "e", "f"];

const action = actionsOf<Settings, RunningWorkflows>();

const addCheckouts = action({
  role: "client",
  summary: "a program adds jobs with repeated ids to a workflow whose steps fail",
  weight: 4,
  atMost: 20,
  draw: (random) => ({
    orders: Array.from(
      { length: random.pick([1, 2, 4]) },
      () => ({ id: random.pick(IDS), defect: random.pick(DEFECTS) }),
    ),
  }),
  describe: ({ orders }) =>
    `a program adds to ${CHECKOUTS} the jobs ` +
    orders.map(({ id, defect }) => `${id} (${defect})`).join(", "),
  run: async ({ orders }, running) =>
    (await Promise.all(orders.map(({ id, defect }) => running.add(id, defect)))).at(-1),
});

const rerunCheckouts = action({
  role: "client",
  summary: "a program runs the dead jobs of a workflow again",
  weight: 1,
  atMost: 5,
  draw: () => ({}),
  describe: () => `a program runs the dead jobs of ${CHECKOUTS} again`,
  run: (_, running) => running.rerunDead(),
});

export const workflows: Workload<Settings, RunningWorkflows> = {
  name: "workflows",
  summary: "failed steps are compensated, and ids last until their jobs finish",
  weight: 1,
  programs: ["worker"],
  requests: ["groups.retire_jobs", "groups.finished_in_queue", "groups.rerun_ids"],
  favours: ["crash", "kill_program", "late_request", "lose_answer"],
  plan(random, draft) {
    const partitions = random.pick([1, 3]);
    draft.topic({ name: CHECKOUTS, partitions, untilDone: true });
    for (const name of Object.keys(MIN_LIMITS) as (keyof typeof MIN_LIMITS)[]) {
      draft.raiseLimit(name, MIN_LIMITS[name]);
    }
    return { partitions };
  },
  describe: ({ partitions }) => `${CHECKOUTS} has ${counted(partitions, "partition")}`,
  start: (world, plan) => new RunningWorkflows(world, plan),
  actions: { add_checkouts: addCheckouts, rerun_checkouts: rerunCheckouts },
};
