/** These mutants affect when work waits for another round of the event loop. */

import type { Mutant } from "./mutant.ts";

const CLOCK = "tests/base/after_microtasks_test.ts";

export const eventLoopMutants: readonly Mutant[] = [
  {
    name: "chained-turns-starve-input",
    file: "lib/base/time/system_clock.ts",
    find: "  chainLength += 1;\n",
    put: "  chainLength = 1;\n",
    breaks: "Requests that cause each other within a process keep it from reading its connections.",
    killers: [CLOCK],
  },
  {
    name: "chain-of-turns-never-ends",
    file: "lib/base/time/system_clock.ts",
    find: "return void (chainLength = 0);\n",
    put: "return void (chainLength += 0);\n",
    breaks: "After the first chain, turns never run or always wait for the event loop.",
    killers: [CLOCK],
  },
  {
    name: "leftover-work-skips-the-event-loop",
    file: "lib/consensus/multiraft/host.ts",
    find: "    if (this.turnScheduled) this.options.clock.nextTurn(this.onTurn);\n",
    put: "    if (this.turnScheduled) this.options.clock.afterMicrotasks!(this.onTurn);\n",
    breaks: "A long turn delays heartbeats by several time slices.",
    killers: ["tests/consensus/multiraft/turns_test.ts"],
  },
  {
    name: "busy-consumer-never-yields",
    file: "lib/queue/client/consumer/consumer.ts",
    find: "if (turn) await turn;",
    put: "",
    breaks: "A consumer with a backlog sends no heartbeat, and is expelled.",
    killers: ["tests/queue/client/busy_loops_test.ts"],
  },
  {
    name: "late-job-starts-behind-a-blocking-handler",
    file: "lib/queue/client/workers/running_jobs.ts",
    find: "sinceMs: this.clock.monotonicMs(),",
    put: "sinceMs: Infinity,",
    breaks: "A worker starts a job that has timed out while another handler blocked it.",
    killers: ["tests/queue/client/busy_loops_test.ts"],
  },
  {
    name: "concurrent-handlers-never-yield",
    file: "lib/queue/client/workers/job_processor.ts",
    find: "this.running.size > 1 &&",
    put: "false &&",
    breaks: "The synchronous work of all concurrent handlers runs in one turn.",
    killers: ["tests/queue/client/busy_loops_test.ts"],
  },
  {
    name: "repeated-expulsion-is-silent",
    file: "lib/queue/client/consumer/consumer.ts",
    find: "if (error !== null) this.queueError(this.access.reword?.(error) ?? error);",
    put: "",
    breaks: "A consumer receives the same messages for ever, without an error.",
    killers: ["tests/queue/client/busy_loops_test.ts"],
  },
];
