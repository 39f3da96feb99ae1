/** This test checks backups of a topic that was created before its name was reserved. */

import { assertEquals } from "@std/assert";
import { rejectsWith } from "../../support/refusals.ts";
import { World } from "../../support/backup_world.ts";

Deno.test("a topic with a reserved name is restored at levels 2 and 3, and stays usable", async () => {
  const name = "__consumer_offsets";
  const source = await World.start(1, {}, 2);
  await source.createTopic(name);
  await source.produce(name, "a", "b");
  const file = await source.backUp();
  for (const level of [2, 3]) {
    const restored = await World.restored(file, level);
    await restored.produce(name, "c");
    assertEquals(await restored.values(name), ["a", "b", "c"]);
    if (level < 3) continue;
    await rejectsWith(
      "invalid_topic",
      () => restored.createTopic("__transaction_state"),
      "reserved",
    );
  }
});
