/** A cancelled job ends when its running handler or step, and its running children, have ended. */

import { assert, assertEquals } from "@std/assert";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { ONE_SERVER } from "../../support/backup_world.ts";
import { RawWorker } from "./raw_worker.ts";
import { QUIET, releaseScenario } from "./releases.ts";

const stateOf = async (job) => (await job.status()).state;
const aborted = ({ signal }) => new Promise((end) => signal.addEventListener("abort", end));

for (const [name, settings] of [["a queue", {}], ["an ordered queue", { ordered: true }]]) {
  Deno.test(`in ${name}, a handler is aborted, and its replacement waits for its end`, () =>
    releaseScenario(async ({ orders, deploy, effects, wait, reaches }) => {
      await deploy(1, async (job) => {
        if (job.data === "new") return void effects.push("new");
        await aborted(job);
        await wait(20_000);
        effects.push("old");
        throw job.signal.reason;
      }, { concurrency: 2 });
      const old = await orders.add("old", { id: "page", key: "k" });
      await reaches(old, "running");
      assertEquals(await orders.cancel(old.address), 1);
      const next = await orders.add("new", { id: "page", key: "k" });
      await wait(15_000);
      assertEquals(await stateOf(old), "running");
      await next.result();
      assertEquals([effects, await stateOf(old)], [["old", "new"], "cancelled"]);
    }, settings));
}

Deno.test("a worker that waits for jobs learns of a cancellation before its next renewal", () =>
  releaseScenario(async ({ orders, deploy, wait, reaches }) => {
    await deploy(1, aborted, { concurrency: 2 });
    for (let round = 0; round < 2; round += 1) {
      const job = await orders.add(1);
      await reaches(job, "running");
      await wait(500);
      await orders.cancel(job.address);
      await wait(500);
      assertEquals(await stateOf(job), "cancelled");
    }
  }));

Deno.test("every job of a running range is marked, and prefetched ones never start", () =>
  releaseScenario(async ({ client, orders, wait }) => {
    const jobs = await orders.addMany([1, 2, 3].map((data) => ({ data })));
    const worker = new RawWorker(client, "orders");
    const leased = (await worker.poll(3)).jobs;
    assertEquals(await orders.cancel({ state: "running" }), 3);
    await wait(1_000);
    assertEquals(await Promise.all(jobs.map(stateOf)), ["running", "running", "running"]);
    assertEquals((await worker.send({ leased })).cancelling.length, 3);
    await worker.report(leased[0], { outcome: "done" });
    await worker.report(leased[1], { outcome: "reject" });
    await worker.report(leased[2], { outcome: "release" });
    assertEquals(await Promise.all(jobs.map(stateOf)), ["cancelled", "cancelled", "cancelled"]);
  }));

Deno.test("a worker that knows only lost jobs keeps a cancelled one until its lease expires", () =>
  releaseScenario(async ({ client, orders, wait }) => {
    const job = await orders.add(1);
    const worker = new RawWorker(client, "orders");
    const leased = [await worker.take()];
    await orders.cancel(job.address);
    assertEquals((await worker.send({ leased })).lost.length, 1);
    const states = [];
    for (let sequence = 2; sequence < 7; sequence += 1) {
      await wait(3_000);
      await worker.send({ sequence, maxJobs: 1, leased: [] });
      states.push(await stateOf(job));
    }
    assertEquals([states.slice(0, 3), states[4]], [["running", "running", "running"], "cancelled"]);
  }, { leaseMs: 10_000 }));

for (const [timeoutMs, limitMs] of [[60_000, 60_000], [0, 3_600_000]]) {
  Deno.test(`with a timeout of ${timeoutMs} ms, no renewal or save prolongs a cancellation`, () =>
    releaseScenario(
      async ({ client, orders, wait }) => {
        const job = await orders.add(1);
        const worker = new RawWorker(client, "orders", { version: 1 });
        const leased = [await worker.take()];
        await orders.cancel(job.address);
        const save = { kind: "cursor", name: "at", value: "1", restartsTimeout: true };
        const states = [];
        for (let part = 0; part < 4; part += 1) {
          await wait(0.3 * limitMs);
          await worker.store(leased[0], save);
          await worker.send({ leased });
          states.push(await stateOf(job));
        }
        assertEquals(states, ["running", "running", "running", "cancelled"]);
      },
      { timeoutMs, leaseMs: limitMs },
      2 * limitMs,
    ));
}

/** Starts a parent whose grandchild is in a long step, and whose other child is not due. */
async function family({ client, orders, deploy, effects, wait }) {
  const [parts, pages, removals] = ["parts", "pages", "removals"].map((name) => client.queue(name));
  removals.process((job) => void effects.push(`clean up ${job.data}`), QUIET);
  parts.process((job) => job.children("pages", [pages.child(job.data)]), QUIET);
  pages.process((job) =>
    job.step("write", async () => {
      effects.push(`begin ${job.data}`);
      if (job.data === "old") await wait(60_000);
      effects.push(`end ${job.data}`);
    }), { ...QUIET, concurrency: 2 });
  const worker = await deploy(1, async (job) => {
    await job.step("plan", (step) => step.sendAtEnd(removals, job.data));
    const delayMs = job.data === "old" ? 3_600_000 : 0;
    await job.children("parts", [parts.child(job.data), removals.child("part", { delayMs })]);
  });
  const old = await orders.add("old", { id: "contract" });
  while (!effects.includes("begin old")) await wait(100);
  return { old, worker, pages };
}

Deno.test("a cancelled parent delays its replacement and its clean-up until its descendants end", () =>
  releaseScenario(async (world) => {
    const { orders, effects, wait } = world;
    const { old } = await family(world);
    await orders.cancel({ id: "contract" });
    const next = await orders.add("new", { id: "contract" });
    await orders.retry(old.address);
    await wait(30_000);
    assertEquals(effects, ["begin old"]);
    await next.result();
    assertEquals(effects.slice(0, 2), ["begin old", "end old"]);
    assert(effects.includes("clean up old"));
    assertEquals(await stateOf(old), "cancelled");
  }));

Deno.test("a cancelled parent ends without a worker", () =>
  releaseScenario(async (world) => {
    const { old, worker } = await family(world);
    await worker.stop();
    await world.orders.cancel(old.address);
    assertEquals(await stateOf(old), "suspended");
    await world.reaches(old, "cancelled");
    assert(world.effects.includes("end old"));
  }));

Deno.test("force ends a parent and its descendants at once, also after a plain cancellation", () =>
  releaseScenario(async (world) => {
    const { orders, wait } = world;
    const { old, pages } = await family(world);
    await orders.cancel(old.address);
    await wait(1_000);
    await orders.cancel(old.address, { force: true });
    assertEquals(await stateOf(old), "cancelled");
    await wait(2_000);
    assertEquals((await pages.counts()).cancelled, 1);
    assertEquals(world.effects, ["begin old", "clean up old"]);
  }));

Deno.test("a cancelled child that catches the error of a refused step is not done", () =>
  releaseScenario(async ({ client, orders, deploy, wait }) => {
    const pages = client.queue("pages");
    pages.process(async (job) => {
      await wait(20_000);
      await job.step("write", () => 1).catch(() => {});
    }, QUIET);
    await deploy(1, (job) => job.children("pages", [pages.child(1)]));
    const parent = await orders.add(1);
    await wait(2_000);
    await orders.cancel(parent.address);
    await wait(30_000);
    const { completed, cancelled } = await pages.counts();
    assertEquals([completed, cancelled, await stateOf(parent)], [0, 1, "cancelled"]);
  }));

Deno.test("an ordered queue refuses only force for a running job", () =>
  releaseScenario(async ({ client, orders }) => {
    const job = await orders.add(1, { key: "k" });
    await new RawWorker(client, "orders").take();
    await failure(orders.cancel(job.address, { force: true }), "invalid_argument", "ordered");
    assertEquals(await orders.cancel(job.address), 1);
  }, { ordered: true }));

Deno.test("at level 9, a running job without steps is cancelled at once", () =>
  scenario(
    async ({ client }) => {
      const orders = client.queue("orders");
      const job = await orders.add(1);
      await new RawWorker(client, "orders", { knowsLibraryEntries: false }).take();
      await orders.cancel(job.address);
      assertEquals(await stateOf(job), "cancelled");
    },
    9,
    ONE_SERVER,
  ));

Deno.test("every selection frees the id, unless its job had finished or the caller objects", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, () => {});
    const isFreedBy = async (id, cancel, delayMs = 60_000) => {
      await cancel(await orders.add(1, { id, key: id, delayMs }));
      return !(await orders.add(2, { id, key: id, delayMs: 60_000 })).duplicate;
    };
    await orders.add("without an id", { delayMs: 60_000 });
    assertEquals([
      await isFreedBy("a", (job) => orders.cancel(job.address)),
      await isFreedBy("b", () => orders.cancel({ key: "b" })),
      await isFreedBy("c", async () => assertEquals(await orders.cancel({ state: "delayed" }), 4)),
      await isFreedBy("d", () => orders.cancel({ id: "d" }, { freeId: false })),
      await isFreedBy("e", (job) => job.result().then(() => orders.cancel({ id: "e" })), 0),
    ], [true, true, true, false, false]);
  }));
