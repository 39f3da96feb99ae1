/** These tests check that no backup turns the failure of a step into a success. */

import { assertEquals } from "@std/assert";
import { World } from "../../support/backup_world.ts";
import { partsOf } from "../../../lib/cli/inspect/state.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { leaderOf } from "./backup_world.ts";

function shop({ client }) {
  const [orders, effects] = [client.workflow("orders"), []];
  const worker = orders.process(async (job) => {
    await job.step("ship", () => {
      effects.push("tried");
      throw new PermanentError("no carrier");
    }).catch(() => job.step("refund", () => effects.push("refunded")));
    await job.waitFor("closed");
  }, { onError() {}, stopOnSignal: false });
  return { orders, effects, worker };
}

Deno.test("a restore keeps a stored failure, and the backup of an earlier release refuses to omit it", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const before = shop(world);
  await world.settle(before.orders.add(1, { id: "a" }));
  await world.cluster.run(3_000);
  await world.settle(before.worker.stop());
  const parts = partsOf(leaderOf(world, "orders").machine).toArray();
  assertEquals(parts.filter(({ value }) => value === "PermanentError: no carrier").length, 1);
  const restored = await World.restored(await world.backUp());
  const after = shop(restored);
  const order = after.orders.job({ id: "a" });
  await restored.settle(order.signal("closed").then(() => order.result()));
  await restored.settle(after.worker.stop());
  assertEquals([before.effects, after.effects], [["tried", "refunded"], []]);
});
