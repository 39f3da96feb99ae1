/** These tests continue a saga of version 0 that has begun to compensate, under the handlers of other releases. */

import { assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";
import { addWithoutVersion } from "./earlier_release.ts";

const REFUSAL = /^The job was held.* Cannot continue the job: .* step "check" .* Restore the call/;
const fail = (error) => Promise.reject(error);
const bug = () => fail(new PermanentError("a bug"));
const check = (_job, step) => step("check", bug);
const refund = (_job, step) => step("refund");
const failingRefund = (_job, step) => step("refund", () => fail(new Error("the bank is down")));

const saga = ({ body = check, undo = refund, end = fail } = {}) => async (job, step) => {
  await step("charge");
  try {
    await body(job, step);
    await step("ship");
  } catch (error) {
    await undo(job, step);
    return await end(error);
  }
};
const rolledBack = saga({ body: () => {} });
const catching = saga({ end: () => "refunded" });

/**
 * Runs one job for each list of handlers, and retries it under the next one once it is dead, held or
 * suspended. Returns the jobs' ends, and the steps that have run, under the last handlers.
 */
async function retried({ client, wait }, releases) {
  const orders = client.workflow("orders", { retries: 0 });
  let [release, calls, ends] = [0, releases.map(() => []), []];
  const jobs = await addWithoutVersion(client, orders, releases.map((_, at) => at));
  orders.process(
    (job) =>
      releases[job.data][release](job, (name, work = () => {}) =>
        job.step(name, () => {
          calls[job.data].push(name);
          return work();
        })),
    { stopOnSignal: false, concurrency: releases.length },
  );
  const endOf = async (job) => {
    for (;; await wait(100)) {
      const { state } = await job.status();
      if (state === "done" || (state === "suspended" && release === 0)) return state;
      const { errors, obstacle } = await orders.get(job.address) ?? {};
      if (state === "dead" || (state === "delayed" && obstacle)) return errors.at(-1).message;
    }
  };
  await Promise.all(jobs.map(endOf));
  while (release + 1 < releases[0].length) {
    [release, calls] = [release + 1, releases.map(() => [])];
    const count = await orders.retry({ state: "dead" }) +
      await orders.retry({ state: "suspended" }) + await orders.retry({ state: "delayed" });
    assertEquals(count, releases.length);
    ends = await Promise.all(jobs.map(endOf));
  }
  return { ends, calls };
}

function warningsOf({ printed }, text: string): string[] {
  return printed.filter((line) => line.includes(text));
}

Deno.test("a job begins nothing under a handler that skips its failed step", () =>
  smallScenario(async (world) => {
    const parts = world.client.workflow("parts");
    const saving = (job, step) => job.save("phase", 1).then(() => check(job, step));
    const { ends, calls } = await retried(world, [
      [saga({ undo: failingRefund }), rolledBack],
      [saga({ undo: (job, step) => step("refund").then(() => job.waitFor("paid")) }), rolledBack],
      [saga({ end: () => fail(new Error("unrelated")) }), rolledBack],
      [saga({ body: saving }), rolledBack],
      [saga({ body: saving }), saga({ body: (job) => job.save("phase", 1) })],
      [saga(), rolledBack],
      [saga(), (_, step) => step("charge")],
      [saga(), (_, step) => step("ship").catch(() => step("mail")).finally(() => step("log"))],
      [saga(), (_, step) => Promise.allSettled([step("charge"), step("ship"), step("mail")])],
      [saga(), saving],
      [saga(), (job, step) => job.sleep("pause", 1).then(() => step("check"))],
      [saga(), (job) => job.children("ship", [parts.child(1)])],
    ]);
    assertEquals(calls.flat(), []);
    for (const end of ends) assertMatch(end, REFUSAL);
  }));

Deno.test("the advice of a refusal completes a failed refund, and charges nothing", () =>
  smallScenario(async (world) => {
    const retired = saga({ body: (_, step) => step("check"), end: () => "refunded" });
    const outcome = await retried(world, [[saga({ undo: failingRefund }), rolledBack, retired]]);
    assertEquals(outcome, { ends: ["done"], calls: [["refund"]] });
    assertEquals(warningsOf(world, "rerun"), []);
  }));

Deno.test("a held job is tried again, so a worker of the new release can continue it", () =>
  smallScenario(async ({ client }) => {
    const orders = client.workflow("orders");
    const [added] = await addWithoutVersion(client, orders, [1]);
    let runs = 0;
    orders.process(async (job) => {
      if ((runs += 1) !== 2) await job.step("mail", bug).catch(() => {});
      await job.sleep("pause", 100);
      return runs;
    }, { stopOnSignal: false });
    assertEquals(await added.result({ timeoutMs: 100_000 }), 3);
  }));

Deno.test("an unchanged saga dies of the same error, and its worker says why", () =>
  smallScenario(async (world) => {
    const bodies = [
      check,
      (job, step) => job.save("phase", 1).then(() => check(job, step)),
      (job, step) => Promise.all([job.waitFor("never"), step("check", bug)]),
      (_, step) => Promise.all([step("a").then(() => step("b", bug)), step("check", bug)]),
    ];
    const outcome = await retried(world, bodies.map((body) => [saga({ body }), saga({ body })]));
    assertEquals(outcome, { ends: Array(4).fill("a bug"), calls: [[], [], [], []] });
    assertEquals(warningsOf(world, 'step "check", which no retry repeats').length, 4);
  }));

Deno.test("a job goes on once its handler has called the failed step, even after a delay", () =>
  smallScenario(async (world) => {
    const late = (job, step) => world.wait(1_000).then(() => catching(job, step));
    const outcome = await retried(world, [
      [saga(), catching],
      [saga(), (job, step) => catching(job, step).then(() => step("mail"))],
      [saga(), (job, step) => Promise.all([step("mail"), job.sleep("a", 1), catching(job, step)])],
      [saga(), (job, step) => Promise.all([step("mail"), late(job, step)])],
      [
        saga(),
        (job, step) =>
          Promise.race([step("refund"), world.wait(1_000).then(() => check(job, step))]),
      ],
    ]);
    const calls = [[], ["mail"], ["mail"], ["mail"], []];
    assertEquals(outcome, { ends: Array(5).fill("done"), calls });
  }));

Deno.test("an unchanged handler whose cursor has passed its failed step goes on", () =>
  smallScenario(async (world) => {
    const resuming = (job, step) =>
      job.saved("is past") ? step("mail") : step("check", bug).catch(async (error) => {
        await job.save("is past", true);
        throw error;
      });
    const outcome = await retried(world, [[resuming, resuming]]);
    assertEquals(outcome, { ends: ["done"], calls: [["mail"]] });
  }));

Deno.test("a handler may return before its first step", () =>
  smallScenario(async (world) => {
    const waiting = (job, step) => step("mail").then(() => job.waitFor("paid"));
    const unneeded = () => "unsubscribed";
    const { ends } = await retried(world, [[saga(), unneeded], [waiting, unneeded]]);
    assertEquals(ends, ["done", "done"]);
  }));

Deno.test("a job whose failures cursor has a row of an unknown kind goes on", () =>
  smallScenario(async (world) => {
    const rows = [["check", "", "", false, "rethrown"]];
    const first = (job, step) => job.save("trilog-failures", rows).then(() => saga()(job, step));
    const second = (job, step) => catching(job, step).then(() => step("mail"));
    assertEquals(await retried(world, [[first, second]]), { ends: ["done"], calls: [["mail"]] });
  }));

Deno.test("a job is held after it has compensated for an error outside steps", () =>
  smallScenario(async (world) => {
    const catchAll = saga({ body: () => fail(new TypeError("unknown tax rate")) });
    const waiting = (job, step) => rolledBack(job, step).then(() => job.sleep("pause", 100));
    const nested = (_, step) => step("outer", () => step("inner"));
    const { ends: [shipping, sleeping, unchanged], calls } = await retried(world, [
      [catchAll, rolledBack],
      [catchAll, waiting],
      [(job, step) => nested(job, step).then(bug), nested],
    ]);
    for (const end of [shipping, sleeping]) assertMatch(end, /held.* newest step is "refund"/);
    assertEquals([unchanged, calls.flat()], ["done", []]);
  }));
