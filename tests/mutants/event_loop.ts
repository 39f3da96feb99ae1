/** These mutants affect the turns that start without another round of the event loop. */

import type { Mutant } from "./mutant.ts";

const CLOCK = "tests/base/after_microtasks_test.ts";

export const eventLoopMutants: readonly Mutant[] = [
  {
    name: "chained-turns-starve-input",
    file: "lib/base/system_clock.ts",
    find: "  chainLength += 1;\n",
    put: "  chainLength = 1;\n",
    breaks: "Requests that cause each other within a process keep it from reading its connections.",
    killers: [CLOCK],
  },
  {
    name: "chain-of-turns-never-ends",
    file: "lib/base/system_clock.ts",
    find: "return void (chainLength = 0);\n",
    put: "return void (chainLength += 0);\n",
    breaks: "After the first chain, turns never run or always wait for the event loop.",
    killers: [CLOCK],
  },
  {
    name: "leftover-work-skips-the-event-loop",
    file: "lib/consensus/multiraft/host.ts",
    find: "    if (this.turnScheduled) this.options.clock.nextTurn(this.onTurn);\n",
    put: "    if (this.turnScheduled) this.afterMicrotasks(this.onTurn);\n",
    breaks: "A long turn delays heartbeats by several time slices.",
    killers: ["tests/consensus/multiraft/turns_test.ts"],
  },
];
