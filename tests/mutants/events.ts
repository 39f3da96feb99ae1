/** These mutants make a subscription miss an event, or get one that it must not get. */

import type { Mutant } from "./mutant.ts";

const CLIENT = "lib/client";
const PLANS = "tests/verify/sim/mix/plans_slow_test.ts";

export const eventMutants: readonly Mutant[] = [
  {
    name: "subscription-runs-old-events",
    file: `${CLIENT}/queues/queue_setup.ts`,
    find: "from: source?.from",
    put: "from: undefined",
    breaks: "A new subscription runs all events that its topic still has.",
    killers: [PLANS],
    filter: "subscription-runs-old-events",
  },
];
