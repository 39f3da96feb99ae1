/** These tests check that bulk tasks share one time slice between two polls of the network. */

import { assert, assertEquals } from "@std/assert";
import { BulkPacer, bulkTurns } from "../../lib/base/load/bulk_turns.ts";

Deno.test("bulk tasks take turns, and together work for one slice between polls", async () => {
  let [nowMs, trace] = [0, ""];
  const turn = bulkTurns({
    monotonicMs: () => nowMs,
    nextTurn: (run, withInput) =>
      setImmediate(() => {
        if (withInput) trace += "|";
        run();
      }),
  });
  await Promise.all([..."abcd"].map(async (name) => {
    for (let step = 0; step < 3; step += 1) {
      await turn();
      nowMs += 4;
      trace += name;
    }
  }));
  assertEquals(trace, "|abc|dab|cda|bcd");
});

Deno.test("a connection pauses for large requests, but for no number of small ones", () => {
  const pacer = new BulkPacer({ bulkTurn: () => Promise.resolve() });
  for (let request = 0; request < 10_000; request += 1) pacer.charge(10_000);
  pacer.charge(300_000);
  assertEquals(pacer.pause(), undefined);
  pacer.charge(300_000);
  assert(pacer.pause() instanceof Promise);
  assertEquals(pacer.pause(), undefined);
});
