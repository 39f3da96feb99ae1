/** These mutants keep data in memory for ever. They change no response. */

import type { Mutant } from "./mutant.ts";

export const leakMutants: readonly Mutant[] = [
  {
    name: "expired-ids-stay-in-memory",
    file: "lib/partition/id_table.ts",
    find: "    this.ids.delete(id.key);\n",
    put: "",
    breaks: "A partition keeps every job id that it has ever seen.",
    killers: ["tests/verify/year/sample_slow_test.ts"],
  },
];
