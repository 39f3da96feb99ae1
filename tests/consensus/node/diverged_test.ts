/**
 * This test checks that a node whose state has diverged exits, and is correct again after a
 * restart.
 */

import { assert, assertEquals } from "@std/assert";
import { Nodes } from "./nodes.ts";

Deno.test("a node whose state has diverged reports what to do, and a restart fixes it", async () => {
  await using nodes = new Nodes(3);
  await nodes.bootstrap();
  nodes.running.get("k3")!.machine.checksum = () => 1;
  await nodes.put("k1", "b");
  await nodes.until("k3 ends", () => nodes.fatals.length > 0);
  const [reason] = nodes.fatals;
  assert(reason.startsWith("k3:") && reason.includes("diverged"), reason);
  assert(reason.includes("which agree. Start it again"), reason);
  await nodes.kill("k3");
  nodes.start("k3");
  await nodes.put("k3", "c");
  await nodes.until("k3 has all", () => nodes.applied("k3") === 3);
  assertEquals(nodes.fatals.length, 1);
});
