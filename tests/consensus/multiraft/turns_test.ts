/** These tests check which of the host's turns wait for the event loop. */

import { assertEquals, assertGreaterOrEqual } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TIME_SLICE_MS } from "../../../lib/base/time/clock.ts";
import { before } from "../storage/hooks.ts";
import { TestCluster } from "./cluster.ts";

const GROUPS = ["a", "b", "c"];

/** Writes to three groups at once, and returns how often the host waited for the event loop. */
async function waitsForEventLoop(writeMs: number): Promise<number> {
  const cluster = new TestCluster(1, GROUPS);
  for (const group of GROUPS) await cluster.elected(group);
  const [node] = cluster.nodes;
  let waits = 0;
  before(node.clock, "nextTurn", () => waits += 1);
  const writes = GROUPS.map((group) => {
    const replica = cluster.replica(node, group);
    before(replica.store, "append", () => node.process.block(writeMs));
    return replica.propose(utf8("x"));
  });
  await cluster.settle(Promise.all(writes));
  return waits;
}

Deno.test("short turns do not wait for the event loop", async () => {
  assertEquals(await waitsForEventLoop(0), 0);
});

Deno.test("work that is left over after a time slice waits for the event loop", async () => {
  assertGreaterOrEqual(await waitsForEventLoop(TIME_SLICE_MS + 1), GROUPS.length - 1);
});
