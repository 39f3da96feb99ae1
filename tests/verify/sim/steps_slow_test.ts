/** This test checks that the system `steps` passes, and that its runs exercise what they check. */

import { assert, assertEquals } from "@std/assert";
import { sweepSize } from "../../runner/sweeps.ts";
import { cleanSweep, seedsFrom } from "./clean_run.ts";

const SEEDS = 20;

Deno.test("seeds of steps keep every invariant and make progress after healing", () =>
  cleanSweep(
    seedsFrom(3, SEEDS),
    sweepSize({ sample: 2, full: SEEDS }),
    { system: "steps" },
    ({ faultsFired, operations }) => {
      assertEquals(
        ["worker", "partition", "clock", "wipe"].filter((kind) => !faultsFired[kind]),
        [],
      );
      const counted = ["acknowledged", "reads", "waits", "children", "signals", "fenced"];
      assert(counted.every((name) => operations[name] > 0), JSON.stringify(operations));
    },
  ));
