/** These tests check how topic ids are derived. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { NO_UUID } from "../../../lib/gateways/kafka/wire/schema.ts";
import {
  cachedGroupCount,
  MAX_CACHED_GROUPS,
  raftGroupOf,
  topicIdOf,
} from "../../../lib/gateways/kafka/cluster/topic_ids.ts";

const CLUSTER = "f00000000000000c";

Deno.test("all partitions of a topic have the same id, which no other topic or cluster has", () => {
  const id = topicIdOf(CLUSTER, "p/12/0");
  assertEquals(id, "700000000000000c000000000000000c");
  assertEquals(topicIdOf(CLUSTER, "p/12/7"), id);
  assertNotEquals(topicIdOf(CLUSTER, "p/13/0"), id);
  assertEquals(raftGroupOf(CLUSTER, id, 7), "p/12/7");
  assertEquals(raftGroupOf("000000000000000d", id, 7), null);
  assertEquals(raftGroupOf(CLUSTER, NO_UUID, 0), null);
});

Deno.test("no id begins with a dash in base64, so tools accept every id as an argument", () => {
  for (const first of "0123456789abcdef") {
    const id = topicIdOf(`${first}bcdef0123456789`, "p/1/0");
    assertNotEquals(Uint8Array.fromHex(id).toBase64({ alphabet: "base64url" })[0], "-");
  }
});

Deno.test("the cache of Raft group ids is bounded, and never confuses a topic with its successor", () => {
  const [deleted, recreated] = ["p/12/0", "p/13/0"].map((group) => topicIdOf(CLUSTER, group));
  for (let partition = 0; partition < MAX_CACHED_GROUPS; partition += 1) {
    assert(raftGroupOf(CLUSTER, deleted, partition) === `p/12/${partition}`);
    assert(raftGroupOf(CLUSTER, recreated, partition) === `p/13/${partition}`);
  }
  assert(cachedGroupCount() <= MAX_CACHED_GROUPS);
});
