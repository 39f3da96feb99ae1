/** This module declares the workload `repairs`, in which dead jobs and dead children are repaired. */

import { counted } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { DEFECTS, PARCELS, PURCHASES, RunningRepairs, type Settings } from "./running.ts";

/** A full table of ids would rightly refuse a rerun, or hide it from a signal. */
const MIN_JOB_IDS = 512;
const MIN_OPEN_IDS_BYTES = 256 * 1024;

const action = actionsOf<Settings, RunningRepairs>();

const addPurchases = action({
  role: "client",
  summary: "a program adds jobs that die, or whose children die",
  weight: 2,
  atMost: 10,
  draw: (random) => ({
    defects: Array.from({ length: random.pick([1, 2, 4]) }, () => random.pick(DEFECTS)),
  }),
  describe: ({ defects }) =>
    `a program adds jobs to ${PURCHASES} with the defects ${defects.join(", ")}`,
  run: async ({ defects }, running) =>
    (await Promise.all(defects.map((defect) => running.add(defect)))).at(-1),
});

const repairPurchases = action({
  role: "client",
  summary: "a program runs dead jobs again, and retries dead children",
  weight: 2,
  atMost: 10,
  draw: () => ({}),
  describe: () => `a program repairs the dead jobs of ${PURCHASES} and ${PARCELS}`,
  run: (_, running) => running.repair(),
});

export const repairs: Workload<Settings, RunningRepairs> = {
  name: "repairs",
  summary: "dead jobs are run again, and dead children are retried",
  weight: 0.5,
  programs: ["worker"],
  requests: [
    "groups.retire_jobs",
    "groups.change_jobs",
    "groups.deliver_notices",
    "groups.signal_job",
  ],
  favours: ["crash", "late_request", "lose_answer"],
  plan(random, draft) {
    const partitions = random.pick([1, 3]);
    for (const name of [PURCHASES, PARCELS]) draft.topic({ name, partitions, untilDone: true });
    draft.raiseLimit("jobIds", MIN_JOB_IDS);
    draft.raiseLimit("openIdsBytes", MIN_OPEN_IDS_BYTES);
    return { partitions };
  },
  describe: ({ partitions }) =>
    `${PURCHASES} and ${PARCELS} have ${counted(partitions, "partition")} each`,
  start: (world, plan) => new RunningRepairs(world, plan),
  actions: { add_purchases: addPurchases, repair_purchases: repairPurchases },
};
