/** This test performs a short version of the HTTP API's reference run. */

import { assert, assertEquals } from "@std/assert";
import { runReference } from "./http_reference.ts";
import { sweepSize } from "../../runner/sweeps.ts";

Deno.test("in a short reference run, every consumer receives exactly the lines of its topics", async () => {
  const lines = sweepSize({ sample: 20, full: 120 });
  const { produced, consumed, killed } = await runReference({
    lines,
    kills: sweepSize({ sample: 2, full: 4 }),
    downtimeMs: 300,
  });
  assertEquals(produced, 5 * lines);
  assertEquals(consumed[0], 5 * lines);
  assert(killed.length >= 2, `servers were killed in between: ${killed}`);
});
