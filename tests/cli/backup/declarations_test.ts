/** A backup keeps what a queue's workers have declared, unless it is taken for level 9. */

import { assert, assertEquals } from "@std/assert";
import { settingsOfWork } from "../../../lib/client/jobs/work_groups.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";

const settingsIn = (world: World) => world.settle(settingsOfWork(world.client, "mail"));

async function runWorker(world: World): Promise<void> {
  const worker = world.newProgram().client.queue("mail", { retries: 3 }).process(() => {});
  await world.settle(worker.ready.then(() => worker.stop()));
}

Deno.test("an operator's override survives a restore, and level 9 gets the settings in force", async () => {
  const world = await World.start(1, ONE_SERVER);
  await runWorker(world);
  await world.settle(world.client.jobs("mail").configure({ retries: 7 }));
  const saved = await settingsIn(world);
  assert(saved.declared !== null);

  for (const withData of [true, false]) {
    const restored = await World.restored(await world.backUp({ withData }));
    assertEquals(await settingsIn(restored), saved);
    await runWorker(restored);
    assertEquals((await settingsIn(restored)).retries, 7);

    const older = await World.restored(await world.backUp({ withData, maxLevel: 9 }), 9);
    assertEquals(await settingsIn(older), { ...saved, declared: null });
  }
});
