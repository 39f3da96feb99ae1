/** This module declares the workload `carts`, whose jobs end when they are idle, or are replaced. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { actionsOf, type Workload } from "../../workload.ts";
import { type CartPlan, CARTS, MODES, type Settings } from "./ledger.ts";
import { MAX_ITEMS, RunningCarts } from "./running.ts";

/** Smaller limits would rightly make the jobs dead. */
const MIN_LIMITS = { stepsPerJob: MAX_ITEMS + 4, stepBytesPerJob: 16 * 1024 };
const IDS = ["a", "b", "c", "d"];

const action = actionsOf<Settings, RunningCarts>();

function drawCart(random: Prng): CartPlan {
  return {
    idleMs: random.pick([0, 100, 400, 1_500]),
    saveMs: random.pick([0, 300, 1_500, 3_000]),
    rounds: random.pick([1, 1, 2]),
  };
}

function describeCart({ idleMs, saveMs, rounds }: CartPlan): string {
  return `a cart with ${counted(rounds, "round")} that is idle after ${formatDuration(idleMs)}, ` +
    `and saves for ${formatDuration(saveMs)}`;
}

const addCart = action({
  role: "client",
  summary: "a program adds a job that collects signals until it is idle",
  weight: 3,
  atMost: 10,
  atLeast: () => 2,
  draw: (random) => ({ id: random.pick(IDS), cart: drawCart(random) }),
  describe: ({ id, cart }) => `a program adds to ${CARTS} as ${id} ${describeCart(cart)}`,
  run: ({ id, cart }, running) => running.add(id, cart),
});

const sendItems = action({
  role: "client",
  summary: "a program sends signals to a job whose wait may be timing out",
  weight: 4,
  atMost: 20,
  draw: (random) => ({
    job: random.below(16),
    hasIds: random.chance(0.8),
    pausesMs: Array.from(
      { length: random.pick([1, 3, 6]) },
      () => random.pick([0, 100, 500, 1_200]),
    ),
  }),
  describe: ({ pausesMs, hasIds }) =>
    `a program sends ${counted(pausesMs.length, "signal")} ${hasIds ? "with" : "without"} ids to ` +
    `a job of ${CARTS}`,
  run: ({ job, hasIds, pausesMs }, running) => running.sendItems(job, hasIds, pausesMs),
});

const replaceCart = action({
  role: "client",
  summary: "a program cancels a job during a step, and adds its id again",
  weight: 2,
  atMost: 8,
  draw: (random) => ({ job: random.below(16), force: random.chance(0.15), cart: drawCart(random) }),
  describe: ({ force, cart }) =>
    `a program replaces a job of ${CARTS}${force ? " by force" : ""} with ${describeCart(cart)}`,
  run: ({ job, force, cart }, running) => running.replace(job, force, cart),
});

export const carts: Workload<Settings, RunningCarts> = {
  name: "carts",
  summary: "waits refuse late signals, and jobs await the cancelled ones that they replace",
  weight: 0,
  programs: ["worker"],
  requests: ["store_steps", "signal_job", "signal_job", "versioned_work", "change_jobs"]
    .map((method) => `groups.${method}`),
  favours: ["crash", "worker", "late_request", "lose_answer", "backup", "restore"],
  plan(random, draft) {
    const partitions = random.pick([1, 3]);
    draft.topic({ name: CARTS, partitions, untilDone: true });
    for (const name of Object.keys(MIN_LIMITS) as (keyof typeof MIN_LIMITS)[]) {
      draft.raiseLimit(name, MIN_LIMITS[name]);
    }
    return { partitions, mode: random.pick(["plain", ...MODES] as const) };
  },
  describe: ({ partitions, mode }) =>
    `${CARTS} has ${counted(partitions, "partition")}, and is ${mode.replaceAll("_", " ")}`,
  traits: ({ mode }) => [mode],
  start: (world, plan) => new RunningCarts(world, plan),
  actions: { add_cart: addCart, send_items: sendItems, replace_cart: replaceCart },
};
