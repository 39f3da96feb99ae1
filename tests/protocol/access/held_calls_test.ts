/**
 * This test checks the memory that long-poll requests hold. One connection may have 256 of them, of
 * up to 2 MiB each.
 */

import { assert } from "@std/assert";
import { groupHeartbeatMethod, joinGroupMethod } from "../../../lib/protocol/mod.ts";
import { heldMemory } from "../../support/memory.ts";
import { eventually } from "../../support/real_time.ts";
import { WholeCluster } from "./whole_cluster.ts";

/**
 * A long-poll time that keeps the first call waiting until the last has arrived, even on a busy
 * machine.
 */
const HELD_MS = 300_000;

Deno.test("attack: heartbeats with long lists fill the memory of a manager", async () => {
  await using cluster = await WholeCluster.start();
  const member = { group: "g", member: "m", instance: null };
  const joining = { client: "", topics: ["orders"], returning: false } as const;
  const session = { strategy: "range", sessionTimeoutMs: HELD_MS } as const;
  await cluster.ask("root", joinGroupMethod, { ...member, ...joining, ...session });
  const beat = { ...member, generation: 0, released: [], maxWaitMs: 0 };
  const { generation } = await cluster.ask("root", groupHeartbeatMethod, beat);
  const raftGroupId = "x".repeat(100);
  const released = Array.from({ length: 16_000 }, () => ({ raftGroupId, generation }));
  const request = { ...beat, generation, released, maxWaitMs: HELD_MS };
  const params = groupHeartbeatMethod.request.encode(request);
  const { rpc } = cluster.manager.node.process;
  const beforeBytes = heldMemory().heapBytes;
  for (let at = 1; at <= 60; at += 1) {
    void cluster.client("root").call(cluster.address, groupHeartbeatMethod.name, params, {
      deadlineMs: 2 * HELD_MS,
    }).catch(() => {});
    await eventually("it waits", () => rpc.running >= at);
  }
  await eventually(
    "they hold little",
    () => heldMemory().heapBytes - beforeBytes < 80 * 1024 * 1024,
  );
  assert(rpc.running >= 60);
});
