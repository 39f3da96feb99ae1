/** These tests check that a job consumes, refuses or reports each signal. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { partsOf } from "../../../lib/cli/inspect/state.ts";
import { historyLines, historyObject } from "../../../lib/cli/job/job_history.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { readJobHistory } from "../../../lib/client/search/job_history.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { failure } from "../jobs/results/scenario.ts";
import { leaderOf } from "./backup_world.ts";
import { QUIET, releaseScenario } from "./releases.ts";

const ITEMS = { signals: ["item"], timeoutMs: 5_000 };
const LATE = ["job_finished", "wait for that signal has timed out"] as const;

async function collect(job, prefix = "item", options = ITEMS) {
  const items = [];
  for (let got; (got = await job.waitFor(`${prefix} ${items.length}`, options));) {
    items.push(got.value);
  }
  return items;
}

async function cart(job) {
  const items = await collect(job);
  await job.waitFor("saved");
  return items;
}

Deno.test("a wait that has timed out refuses its signals, but no others and no repetition", () =>
  releaseScenario(async ({ orders, deploy, wait }) => {
    await deploy(1, cart);
    const job = await orders.add(1);
    await job.signal("item", "tea", { id: "1" });
    await wait(10_000);
    await failure(job.signal("item", "rice", { id: "2" }), ...LATE);
    await failure(job.signal("item", "rice"), ...LATE);
    assertEquals(await job.signal("item", "tea", { id: "1" }), true);
    assertEquals((await job.timeline()).signals, []);
    await job.signal("saved");
    assertEquals(await job.result(), ["tea"]);
  }));

Deno.test("a signal is accepted after the deadline until a worker has stored the timeout", () =>
  releaseScenario(async ({ orders, deploy, reaches, wait }) => {
    const worker = await deploy(1, (job) => collect(job));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await worker.stop();
    await wait(10_000);
    await job.signal("item", "tea");
    await deploy(1, (job) => collect(job));
    assertEquals(await job.result(), ["tea"]);
  }));

/** Waits for "paid" for five seconds, and then spends `busyMs` in a step before `next`. */
function unpaid(wait, busyMs, next) {
  return async (job) => {
    await job.waitFor("paid", { timeoutMs: 5_000 });
    await job.step("remind", () => wait(busyMs));
    return await next(job);
  };
}

const AFTER_THE_TIMEOUT = {
  "waits again": [(job) => job.waitFor("again", { signals: ["paid"] }), true],
  restarts: [(job) => job.restart(1), true],
  ends: [() => "cancelled", false],
  sleeps: [(job) => job.sleep("grace", 60_000), false],
  dies: [() => Promise.reject(new PermanentError("unpaid")), false],
};

for (const [name, [next, isAccepted]] of Object.entries(AFTER_THE_TIMEOUT)) {
  for (const busyMs of [600, 8_000]) {
    Deno.test(`a late signal is held for ${busyMs} ms until its job ${name}`, () =>
      releaseScenario(async ({ orders, deploy, wait }) => {
        const handler = unpaid(wait, busyMs, next);
        await deploy(1, (job) => job.restarts > 0 ? job.waitFor("paid") : handler(job));
        const job = await orders.add(1);
        while (!(await job.timeline()).steps[0]?.endedAtMs) await wait(100);
        if (!isAccepted) return await failure(job.signal("paid", 5), ...LATE);
        assertEquals(await job.signal("paid", 5), true);
        assertEquals(await job.result(), { name: "paid", value: 5 });
      }));
  }
}

Deno.test("a late signal whose job stays busy fails as unavailable, and is not stored", () =>
  releaseScenario(async ({ orders, deploy, wait }) => {
    const again = (job) => job.waitFor("again", { signals: ["paid"], timeoutMs: 1_000 });
    await deploy(1, unpaid(wait, 25_000, again));
    const job = await orders.add(1);
    await wait(7_000);
    const { retryable } = await failure(job.signal("paid"), "unavailable", "Nothing was stored");
    assertEquals([retryable, await job.result()], [true, null]);
  }));

Deno.test("a poll accepts later signals, and a timeout that has shrunk to 0 does not", () =>
  releaseScenario(async ({ client, orders, deploy, wait }) => {
    const deadlineMs = client.clock.wallMs() + 8_000;
    await deploy(1, async (job) => {
      await job.waitFor("polled", { timeoutMs: 0 });
      await job.waitFor("paid", { timeoutMs: Math.max(0, deadlineMs - client.clock.wallMs()) });
      await job.waitFor("saved");
    });
    const job = await orders.add(1);
    await wait(12_000);
    assertEquals(await job.signal("polled"), true);
    await failure(job.signal("paid"), ...LATE);
  }));

Deno.test("signals with one name queue up, and a second wake signal does not", () =>
  releaseScenario(async ({ orders, deploy, wait }) => {
    const job = await orders.add(1);
    await deploy(1, async (job) => {
      await job.waitFor("go");
      await job.sleep("first", 3_600_000);
      return await collect(job);
    });
    await wait(1_000);
    const sent = [];
    for (const item of ["tea", "tea", "rice"]) sent.push(await job.signal("item", item));
    for (const name of ["trilog-wake", "trilog-wake", "go"]) sent.push(await job.signal(name));
    assertEquals(sent, [true, true, true, true, false, true]);
    assertEquals(await job.result(), ["tea", "tea", "rice"]);
  }));

for (const reopening of ["a later wait", "a restart"]) {
  Deno.test(`${reopening} accepts the refused signals again`, () =>
    releaseScenario(async ({ orders, deploy, wait }) => {
      await deploy(1, async (job) => {
        if (job.restarts === 0) await cart(job);
        if (job.restarts === 0 && reopening === "a restart") await job.restart(1);
        return await collect(job, "more");
      });
      const job = await orders.add(1);
      await wait(10_000);
      await failure(job.signal("item", "tea", { id: "1" }), ...LATE);
      await job.signal("saved");
      await wait(2_000);
      await job.signal("item", "tea", { id: "1" });
      assertEquals(await job.result(), ["tea"]);
    }));
}

for (const refuseLate of [true, false]) {
  Deno.test(`a release can set refuseLate to ${refuseLate} for a wait that has begun`, () =>
    releaseScenario(async ({ orders, deploy, reaches, wait }) => {
      const handler = (refuseLate) => async (job) => {
        await collect(job, "item", { ...ITEMS, refuseLate });
        await job.waitFor("saved");
      };
      await deploy(1, handler(!refuseLate));
      const job = await orders.add(1);
      await reaches(job, "suspended");
      await deploy(1, handler(refuseLate));
      await wait(10_000);
      const answer = await job.signal("item").catch(({ code }) => code);
      assertEquals(answer, refuseLate ? "job_finished" : true);
    }));
}

Deno.test("a wait that trilog-wake has ended refuses its signals too", () =>
  releaseScenario(async ({ orders, deploy, reaches, wait }) => {
    await deploy(1, cart);
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await job.signal("trilog-wake");
    await wait(1_000);
    await failure(job.signal("item"), ...LATE);
  }));

Deno.test("a dead job that refuses signals is replaced by a rerun that accepts them", () =>
  releaseScenario(async ({ orders, deploy, reaches }) => {
    await deploy(1, async (job) => {
      const items = await collect(job);
      if (items.length === 0) throw new PermanentError("empty");
      return items;
    });
    const job = await orders.add(1, { id: "cart" });
    await reaches(job, "dead");
    await failure(job.signal("item"), ...LATE);
    await orders.rerun({ id: "cart" });
    await orders.job({ id: "cart" }).signal("item", "tea");
    assertEquals(await orders.job({ id: "cart" }).result(), ["tea"]);
  }));

Deno.test("a history names the signals that were never consumed, beside failures and restarts", () =>
  releaseScenario(async ({ client, orders, deploy, wait }) => {
    await deploy(1, async (job) => {
      if (job.restarts === 0) await job.restart(1);
      await job.step("pay", () => Promise.reject(new PermanentError("declined"))).catch(() => {});
      await job.waitFor("go");
    });
    const [job, plain] = [await orders.add(1, { id: "a" }), await orders.add(1)];
    for (const id of "12") await job.signal("item", id, { id });
    await job.signal("coupon");
    await wait(3_000);
    await orders.cancel({ id: "a" });
    await plain.signal("go");
    await wait(3_000);
    const { droppedSignals, steps } = await job.history();
    assertEquals([droppedSignals, steps[0].error.message], [
      ["item", "item", "coupon"],
      "declined",
    ]);
    assertEquals("droppedSignals" in await plain.history(), false);
    const stored = await readJobHistory(client, "orders", { id: "a", address: null });
    const { restarts, droppedSignals: inJson } = historyObject(stored);
    assertEquals([restarts, inJson], [1, droppedSignals]);
    const text = historyLines(stored, 100).join("\n");
    assertStringIncludes(text, "never consumed:\n  item (2 times)\n  coupon");
  }, { history: true }));

Deno.test("a restored job still refuses late signals, and inspect shows that", async () => {
  const world = await World.start(1, ONE_SERVER);
  const ordersOf = ({ client }) => client.workflow("orders", { version: 1 });
  const worker = ordersOf(world).process(cart, QUIET);
  await world.settle(ordersOf(world).add(1, { id: "a" }));
  await world.cluster.run(10_000);
  await world.settle(worker.stop());
  const restored = await World.start(2, ONE_SERVER);
  await restored.restore(await world.backUp());
  for (const one of [world, restored]) {
    await one.settle(failure(ordersOf(one).job({ id: "a" }).signal("item"), ...LATE));
    const parts = partsOf(leaderOf(one, "orders").machine).toArray();
    const { value } = parts.find(({ name }) => name.startsWith("wait item 0 of job"));
    assertEquals(value, "timed out, and refuses item");
  }
});
