/** These tests check parents that wait for their dead children. */

import { assertEquals } from "@std/assert";
import { CHILD_CHECK_MS } from "../../../lib/coordinator/workflows/child_checks.ts";
import { runJob } from "../../../lib/client/testing/run_job.ts";
import { World } from "../../support/backup_world.ts";
import { failure, smallScenario } from "../jobs/results/scenario.ts";

const QUIET = { onError() {} };

/** The input of an order holds further options of its wait. */
function shop(client, labelOptions = {}) {
  const orders = client.queue("orders", { steps: true, retries: 0 });
  const labels = client.queue("labels", { steps: true, retries: 0, ...labelOptions });
  const carrier = { isDown: true };
  const print = () => carrier.isDown ? Promise.reject("down") : "printed";
  const ship = async (job) => {
    const options = { repairable: true, ...job.data };
    const [{ state, result, error }] = await job.children("label", [labels.child(1)], options);
    return `${state}: ${result ?? error}`;
  };
  const workers = [orders.process(ship, QUIET), labels.process(print, QUIET)];
  const stop = async () => void await Promise.all(workers.map((worker) => worker.stop()));
  return { orders, labels, carrier, ship, print, [Symbol.asyncDispose]: stop };
}

const childOf = async (order) => (await order.timeline()).steps[0].children[0];

Deno.test("a parent shows its dead child, outlasts the checks of children, and continues after a retry", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = shop(client);
    const { orders, labels, carrier } = app;
    const order = await orders.add({});
    await wait(2.2 * CHILD_CHECK_MS);
    assertEquals(await labels.retry({ state: "dead" }), 1);
    await wait(1_000);
    const { address, state, error, awaitsRetry } = await childOf(order);
    assertEquals([state, error, awaitsRetry], ["dead", "down", true]);
    assertEquals((await order.status()).state, "suspended");
    await failure(labels.rerun(address), "invalid_argument", "Retry it instead");
    const { added, leftOut } = await labels.rerun({ state: "dead" });
    assertEquals([added, leftOut[0].reason], [0, "unfinished"]);
    carrier.isDown = false;
    await labels.pause();
    await labels.retry(address);
    assertEquals((await childOf(order)).state, null);
    await labels.resume();
    assertEquals(await order.result(), "done: printed");
  }));

Deno.test("the cancellation, the expiry or the timeout of a dead child ends the wait", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = shop(client, { deadLetters: "labels.dead", keepDeadMs: 10_000 });
    const { orders, labels } = app;
    const inputs = [{}, {}, { timeoutMs: 4_000 }, {}].map((data) => ({ data }));
    const [cancelled, expired, late, unwanted] = await orders.addMany(inputs);
    await wait(3_000);
    await labels.cancel((await childOf(cancelled)).address);
    await orders.cancel(unwanted.address);
    for (const order of [cancelled, late]) assertEquals(await order.result(), "cancelled: down");
    assertEquals((await labels.list({ state: "dead" })).jobs.length, 1);
    assertEquals(await expired.result({ timeoutMs: 200_000 }), "dead: down");
  }));

Deno.test("a dead child can still be repaired after a restore", async () => {
  const world = await World.start(1);
  const before = shop(world.client);
  await world.settle(before.orders.add({}, { id: "a" }));
  await world.cluster.run(3_000);
  await world.settle(before[Symbol.asyncDispose]());
  const restored = await World.restored(await world.backUp());
  const after = shop(restored.client);
  const order = after.orders.job({ id: "a" });
  const { address, awaitsRetry } = await restored.settle(childOf(order));
  after.carrier.isDown = false;
  await restored.settle(after.labels.retry(address));
  assertEquals([awaitsRetry, await restored.settle(order.result())], [true, "done: printed"]);
  await restored.settle(after[Symbol.asyncDispose]());
});

Deno.test("without a server, a dead repairable child suspends its parent until a timeout", async () => {
  let app;
  await smallScenario(({ client }) => (app = shop(client))[Symbol.asyncDispose]());
  const run = (data) => runJob(app.orders, app.ship, data, { children: { labels: app.print } });
  assertEquals((await run({})).state, "suspended");
  assertEquals((await run({ timeoutMs: 1 })).result, "cancelled: down");
  assertEquals((await run({ repairable: false })).result, "dead: down");
});
