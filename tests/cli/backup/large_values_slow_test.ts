/** These tests check that large values are backed up and restored with their jobs. */

import { assertEquals } from "@std/assert";
import { levelOfBackup } from "../../../lib/cli/backup/backup_file.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { assertContinues, worldWithAgent } from "./large_values.ts";
import { restoreStream } from "./streams.ts";

Deno.test("a restored agent continues with its large values, from a file and from a stream", async () => {
  const { world } = await worldWithAgent();
  const file = await world.backUp();
  assertEquals(levelOfBackup(file), 9);
  const [first, second] = [await World.start(2, ONE_SERVER), await World.start(3, ONE_SERVER)];
  assertEquals(await first.restore(file), []);
  await restoreStream(second, Deno.readFileSync(file));
  for (const restored of [first, second]) {
    await restored.cluster.run(20_000);
    await assertContinues(restored);
  }
});
