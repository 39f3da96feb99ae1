/** These tests check that a backup keeps what jobs carry across releases and restarts. */

import { assertEquals, assertMatch } from "@std/assert";
import { partsOf } from "../../../lib/cli/inspect/state.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { failure } from "../jobs/results/scenario.ts";
import { leaderOf, wait } from "./backup_world.ts";
import { QUIET } from "./releases.ts";

/** Its JSON has exactly the size of the limit. */
const LARGEST = "x".repeat(256 * 1024 - 2);

/** Runs a handler for the workflow `orders`, and records the messages of the queue `removals`. */
function application(world, version, handler) {
  const { client } = world;
  const [orders, removals] = [client.workflow("orders", { version }), client.queue("removals")];
  const [removed, seen] = [[], []];
  const workers = [
    removals.process((job) => void removed.push([job.data, job.idempotencyKey]), QUIET),
    orders.process((job) => handler(job, { removals, seen, orders, world }), QUIET),
  ];
  const stop = () => world.settle(Promise.all(workers.map((one) => one.stop({ graceMs: 0 }))));
  const lifetimeOf = async (id) => (await world.settle(orders.job({ id }).timeline())).lifetime;
  return { orders, removed, seen, stop, lifetimeOf };
}

async function restoredFrom(file: string) {
  const world = await World.start(99, ONE_SERVER);
  await world.restore(file);
  return world;
}

async function subscription(job, { removals, seen, orders }) {
  if (job.parent !== null) return void seen.push(["child", job.idempotencyKey]);
  if (job.restarts === 0) {
    await job.step("box", (step) => step.sendAtEnd(removals, "box"));
    await job.waitFor("paid");
    await job.restart(LARGEST.slice(100_000));
  }
  const large = await job.step("large", () => LARGEST);
  await job.waitFor("go");
  await job.step("bill", ({ idempotencyKey, sendAtEnd }) => {
    seen.push(["step", idempotencyKey], [job.version, job.data.length, large.length]);
    sendAtEnd(removals, "invoice");
  });
  await job.children("parts", [orders.child(1)]);
  for (const values = [];;) {
    const signal = await job.waitFor(`paid ${values.length}`, {
      signals: ["paid"],
      timeoutMs: 1_000,
    });
    if (signal === null) {
      seen.push(...values);
      await job.restart("");
    }
    values.push(signal.value);
  }
}

Deno.test("a restored job continues as the original does, with the same keys and messages", async () => {
  const world = await World.start(1, ONE_SERVER);
  const handler = (job, context) => job.restarts < 2 ? subscription(job, context) : undefined;
  const first = application(world, 2, handler);
  const job = await world.settle(first.orders.add(1, { id: "a" }));
  await world.cluster.run(2_000);
  for (const id of "123") await world.settle(job.signal("paid", id, { id }));
  await world.cluster.run(3_000);
  await first.stop();
  const lifetime = await first.lifetimeOf("a");
  const file = await world.backUp();
  const restored = await restoredFrom(file);
  for (const one of [world, restored]) {
    const parts = partsOf(leaderOf(one, "orders").machine).toArray();
    assertEquals(
      parts.find(({ name }) => name.startsWith("lifetime of job")).value,
      "version 2, highest version 2, 1 restart, 1 message at the end, 3 signal ids",
    );
  }

  const outcomes = [];
  for (const one of [world, restored]) {
    const older = application(one, 1, (_, { seen }) => void seen.push("older"));
    assertEquals(await older.lifetimeOf("a"), lifetime);
    const job = older.orders.job({ id: "a" });
    for (const id of "134") await one.settle(job.signal("paid", id, { id }));
    await one.settle(job.signal("go"));
    await one.cluster.run(3_000);
    await older.stop();
    const { seen, removed, stop } = application(one, 3, handler);
    await one.settle(job.result());
    await one.cluster.run(3_000);
    await stop();
    outcomes.push({
      seen: [...older.seen, ...seen],
      removed: [...older.removed, ...removed].sort(),
    });
  }
  const [{ seen, removed }] = outcomes;
  assertEquals(outcomes[1], outcomes[0]);
  assertEquals([seen[1], ...seen.slice(3)], [
    [2, LARGEST.length - 100_000, LARGEST.length],
    ..."234",
  ]);
  assertEquals(removed.map(([data]) => data), ["box", "invoice"]);

  const third = await restoredFrom(await restored.backUp());
  const again = application(third, 3, handler);
  await third.settle(failure(again.orders.rerun({ id: "a" }), "invalid_argument", "has restarted"));
  await third.cluster.run(3_000);
  await again.stop();
  assertEquals([again.seen, again.removed], [[], []]);
});

Deno.test("a restore keeps holds, clean-ups and pending cancellations, and sends each message once", async () => {
  const handler = async (job, { removals, seen, world }) => {
    const { data } = job;
    await job.step("box", (step) => step.sendAtEnd(removals, data, { ifDead: data === "early" }));
    if (data === "held") await job.waitFor("go");
    if (data === "cancelling") await job.step("slow", () => wait(world, 900_000));
    seen.push(data);
    throw new PermanentError("broken");
  };
  const world = await World.start(1, ONE_SERVER);
  const ids = ["early", "late", "held", "cancelling"];
  const first = application(world, 1, handler);
  for (const id of ids.slice(0, 3)) await world.settle(first.orders.add(id, { id }));
  await world.cluster.run(3_000);
  await first.stop();
  const bad = application(world, 2, (job, context) => job.data === "held" || handler(job, context));
  await world.settle(bad.orders.job({ id: "held" }).signal("go"));
  await world.cluster.run(8_000);
  await world.settle(bad.orders.add("cancelling", { id: "cancelling" }));
  await world.cluster.run(2_000);
  await world.settle(bad.orders.cancel({ id: "cancelling" }, { freeId: false }));
  const restored = await restoredFrom(await world.backUp());

  const orders = restored.client.workflow("orders", { version: 2 });
  const { obstacle } = await restored.settle(orders.get({ id: "held" }));
  assertMatch(obstacle.reason, /step .?box/);
  const after = application(restored, 2, handler);
  const warnings = [];
  const onWarning = (text) => warnings.push(text);
  assertEquals(await restored.settle(orders.retry({ id: "early" }, { onWarning })), 0);
  assertMatch(warnings.join(), /ifDead/);
  const [held, cancelling] = ids.slice(2).map((id) => orders.job({ id }));
  for (const [job, state] of [[held, "dead"], [cancelling, "cancelled"]]) {
    while ((await restored.settle(job.status())).state !== state) await restored.cluster.run(5_000);
  }
  await restored.cluster.run(3_000);
  assertEquals([after.seen, after.removed.map(([data]) => data)], [["held"], ["cancelling"]]);
  assertEquals(await restored.settle(orders.cancel({ state: "dead" })), 3);
  await restored.cluster.run(3_000);
  await after.stop();
  const removed = [...first.removed, ...bad.removed, ...after.removed].map(([data]) => data);
  assertEquals(removed.sort(), ids.sort());
});
