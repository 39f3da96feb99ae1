/** A backup of an early release may have a topic whose name Kafka reserves. */

import { assertEquals } from "@std/assert";
import { World } from "../../support/backup_world.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { backupFile, batchPart, partitionPart, topicPart } from "./files.ts";

Deno.test("a topic with a reserved name is restored, and stays usable", async () => {
  const name = "__consumer_offsets";
  const file = backupFile(topicPart(name), batchPart(name, 0, "a", "b"), partitionPart(name, 0, 2));
  const restored = await World.restored(file);
  await restored.produce(name, "c");
  assertEquals(await restored.values(name), ["a", "b", "c"]);
  await rejectsWith("invalid_topic", () => restored.createTopic("__transaction_state"), "reserved");
});
