/** In the workload `singletons`, callers race for a few ids with all three modes. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted } from "../../../../../base/text/units.ts";
import { SINGLETON_MODES } from "../../../../../protocol/jobs/singletons.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { type Addition, type Settings, SINGLETONS } from "./ledger.ts";
import { RunningSingletons } from "./running.ts";

/** A partition that is full of ids would rightly refuse the probe. */
const MIN_JOB_IDS = 256;

const action = actionsOf<Settings, RunningSingletons>();

function drawAddition(random: Prng): Addition {
  return {
    mode: random.pick(SINGLETON_MODES),
    afterMs: random.pick([0, 0, 20, 300, 1_000]),
    runMs: random.pick([0, 200, 1_500]),
    ending: random.pick(["done", "done", "sleeps", "dies", "dies"] as const),
  };
}

const race = action({
  role: "client",
  summary: "several calls add singleton jobs with one id",
  weight: 4,
  atMost: 12,
  atLeast: () => 3,
  draw: (random) => ({
    id: random.pick(["a", "b"]),
    additions: Array.from({ length: random.pick([1, 3, 6]) }, () => drawAddition(random)),
  }),
  describe: ({ id, additions }) =>
    `calls add ${id} to ${SINGLETONS} with ${additions.map(({ mode }) => mode).join(", ")}`,
  run: ({ id, additions }, running) => running.race(id, additions),
});

const retryDead = action({
  role: "client",
  summary: "a program retries dead singleton jobs",
  weight: 2,
  atMost: 8,
  draw: (random) => ({ byAddress: random.chance(0.6) }),
  describe: ({ byAddress }) =>
    `a program retries the dead jobs of ${SINGLETONS} ${byAddress ? "by address" : "by a filter"}`,
  run: ({ byAddress }, running) => running.retryDead(byAddress),
});

export const singletons: Workload<Settings, RunningSingletons> = {
  name: "singletons",
  summary: "two jobs of one id never hold a lease together, and the last accepted job runs",
  weight: 0,
  programs: ["worker"],
  requests: ["broker.take_id", "groups.id_holder", "groups.succeed_job", "groups.change_jobs"],
  favours: ["crash", "worker", "late_request", "lose_answer", "backup", "restore"],
  plan(random, draft) {
    const partitions = random.pick([1, 2]);
    draft.topic({ name: SINGLETONS, partitions, untilDone: true });
    draft.raiseLimit("jobIds", MIN_JOB_IDS);
    return { partitions, isOrdered: random.chance(0.25) };
  },
  describe: ({ partitions, isOrdered }) =>
    `${SINGLETONS} has ${counted(partitions, "partition")}${isOrdered ? ", and is ordered" : ""}`,
  traits: ({ isOrdered }) => [isOrdered ? "ordered" : "plain"],
  start: (world, plan) => new RunningSingletons(world, plan),
  actions: { race_singletons: race, retry_singletons: retryDead },
};
