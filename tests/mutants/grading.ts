/** These mutants affect how `trilog grade` reports the exceptions of a submission. */

import type { Mutant } from "./mutant.ts";

const EXCEPTIONS = "tests/course/grade/exceptions_slow_test.ts";

export const gradingMutants: readonly Mutant[] = [
  {
    name: "handler-exception-hidden",
    file: "lib/course/scenarios/world.ts",
    find: "      this.onHandlerError(thrown);\n",
    put: "",
    breaks: "A student who ignores failed calls never sees the exception of the handler.",
    killers: [EXCEPTIONS],
    filter: "of a Raft server",
  },
  {
    name: "submission-controls-terminal",
    file: "lib/course/grade/summary.ts",
    find: "(line) => printable(line)",
    put: "(line) => line",
    breaks: "An exception's message can erase or forge the results in the teacher's terminal.",
    killers: ["tests/course/grade/summary_test.ts"],
  },
];
