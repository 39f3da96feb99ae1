/** This module declares the actions of the workload `jobs` for a group with `perKey` or `debounce`. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import { drawKeyChange } from "../../keys/settings.ts";
import { actionsOf } from "../../workload.ts";
import type { RunningJobs } from "./running.ts";
import { type Behaviour, drawVia, type JobPlan, type Settings } from "./settings.ts";

const action = actionsOf<Settings, RunningJobs>();

function hasKeys(_: unknown, { keySettings }: Settings): boolean {
  return keySettings !== undefined;
}

/** The first three keys are also those of the other actions. */
function drawKey(random: Prng): string {
  return `k${random.below(random.pick([1, 3, 6]))}`;
}

export const KEY_ACTIONS = {
  add_burst: action({
    role: "client",
    summary: "a program adds many jobs with one key, at once or one after the other",
    weight: 4,
    atMost: 5,
    atLeast: () => 2,
    appliesTo: hasKeys,
    draw: (random, _, { frontEnds, behaviours }) => ({
      key: drawKey(random),
      count: random.pick([3, 8, 16]),
      gapMs: random.pick([0, 0, 20, 150, 500]),
      first: random.pick<Behaviour>(["slow", "slow", random.pick(behaviours)]),
      via: random.pick(frontEnds),
    }),
    describe: ({ key, count, gapMs, first, via }) =>
      `a program adds ${counted(count, "job")} with the key ${key}, ${formatDuration(gapMs)} ` +
      `apart, through the front end ${via}: ${first} then done`,
    async run({ key, count, gapMs, first, via }, { adder, world, session }) {
      const job: JobPlan = { key, runs: [first, "done"] };
      if (gapMs === 0) return await adder.add(Array<JobPlan>(count).fill(job), via);
      const calls = [];
      for (; calls.length < count && !world.isHealed; await session.sleep(gapMs)) {
        calls.push(adder.add([job], via));
      }
      return `${
        (await Promise.all(calls)).filter(({ outcome }) => outcome === "done").length
      } done`;
    },
  }),
  change_key: action({
    role: "client",
    summary: "a program cancels or retries the jobs of a key",
    atMost: 4,
    appliesTo: hasKeys,
    draw(random, _, settings) {
      const verb = random.pick(["cancel", "retry"] as const);
      const states = verb === "retry"
        ? ["dead", "delayed"] as const
        : [null, null, "running", "ready"] as const;
      const state = random.pick<typeof states[number]>(states);
      return { verb, state, key: drawKey(random), via: drawVia(random, settings) };
    },
    describe: ({ verb, state, key }) =>
      `a program ${verb === "retry" ? "retries" : "cancels"} the ${state ?? "open"} jobs of ${key}`,
    run: ({ verb, state, key, via }, { operator, session }) =>
      operator.act(verb, { key, ...state && { state } }, via, session),
  }),
  list_job_keys: action({
    role: "client",
    summary: "a program lists the keys of a work group",
    appliesTo: hasKeys,
    draw: () => ({}),
    describe: () => "a program lists the keys of the jobs",
    run: (_, { world, session, ledger }) => world.keys.listKeys(session, ledger.settings.group),
  }),
  configure_keys: action({
    role: "operator",
    summary: "the limits for each key or the debouncing of a work group are changed",
    weight: 3,
    appliesTo: hasKeys,
    draw: (random, _, { keySettings, group, topic }) => ({
      change: drawKeyChange(random, keySettings!, group !== topic),
    }),
    describe: ({ change }) => `the operator sets ${JSON.stringify(change)} for the jobs`,
    run: ({ change }, { operator }) => operator.configure(change),
  }),
};
