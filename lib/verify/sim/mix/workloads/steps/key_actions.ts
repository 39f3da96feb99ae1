/** This module declares the actions of the workload `steps` for queues with `perKey` or `debounce`. */

import type { Prng } from "../../../../../base/prng.ts";
import { drawKeyChange } from "../../keys/settings.ts";
import { actionsOf } from "../../workload.ts";
import type { RunningSteps } from "./running.ts";
import type { QueuePlan, Settings } from "./settings.ts";

const action = actionsOf<Settings, RunningSteps>();

function hasKeys(_: unknown, { queues }: Settings): boolean {
  return queues.some(({ keySettings }) => keySettings !== undefined);
}

function drawQueue(random: Prng, { queues }: Settings): QueuePlan {
  return random.pick(queues.filter(({ keySettings }) => keySettings !== undefined));
}

export const KEY_ACTIONS = {
  configure_workflow_keys: action({
    role: "operator",
    summary: "the limits for each key or the debouncing of a queue of workflows are changed",
    weight: 2,
    appliesTo: hasKeys,
    draw(random, _, settings) {
      const { name: queue, keySettings } = drawQueue(random, settings);
      return { queue, change: drawKeyChange(random, keySettings!, false) };
    },
    describe: ({ queue, change }) => `the operator sets ${JSON.stringify(change)} for ${queue}`,
    run: ({ queue, change }, { operator }) => operator.configure(queue, change),
  }),
  cancel_workflow_key: action({
    role: "operator",
    summary: "the jobs of a key in a queue of workflows are cancelled",
    weight: 0.5,
    appliesTo: hasKeys,
    draw: (random, _, settings) => ({
      queue: drawQueue(random, settings).name,
      key: random.pick(settings.keys),
    }),
    describe: ({ queue, key }) => `the operator cancels the jobs of ${queue} with the key ${key}`,
    run: ({ queue, key }, { operator }) => operator.change("cancel", queue, { key }),
  }),
};
