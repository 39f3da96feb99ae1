/** These tests check the rules of workflows that `generated/` does not reach. */

import { AsyncLocalStorage } from "node:async_hooks";
import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { PermanentError, StepError } from "../../../lib/client/mod.ts";
import { schema, smallScenario } from "../jobs/results/scenario.ts";
import { addWithoutVersion } from "./earlier_release.ts";

const HOUR_MS = 3_600_000;
const QUICK = { retries: 2, backoffMs: 10 };
const QUIET = { onError() {}, stopOnSignal: false };
const fail = (error) => Promise.reject(error);
const decline = () => fail(new PermanentError("declined"));

async function reaches(wait, job, state: string): Promise<void> {
  while ((await job.status()).state !== state) await wait(100);
}

Deno.test("a queue has its defaults, keeps a history that exists, and resets an omitted timeout", () =>
  smallScenario(async ({ client }) => {
    const settingsOf = async (queue) => {
      const worker = queue.process(() => {}, QUIET);
      await worker.ready;
      await worker.stop();
      const { steps, workflow, timeoutMs, history } = (await queue.describe()).settings;
      return [steps, workflow, timeoutMs, history?.topic];
    };
    assertEquals(await settingsOf(client.queue("a")), [true, true, HOUR_MS, "a.history"]);
    const subscription = client.event("paid").subscription("ship");
    assertEquals(await settingsOf(subscription), [true, true, HOUR_MS, "paid.ship.history"]);
    await settingsOf(client.queue("b", { timeoutMs: 5_000, history: { topic: "own" } }));
    const kept = client.workflow("b", { resetOmitted: false });
    assertEquals(await settingsOf(kept), [true, true, 5_000, "own"]);
    await settingsOf(client.queue("b", { timeoutMs: 5_000 }));
    for (const _ of [1, 2]) {
      assertEquals(await settingsOf(client.workflow("b")), [true, true, HOUR_MS, "own"]);
    }
    assertThrows(() => client.workflow("c", { steps: false }), Error, "Cannot use option steps");
  }));

Deno.test("a workflow holds the id of a suspended job, and frees it a lifetime after the job's end", () =>
  smallScenario(async ({ client, wait }) => {
    const orders = client.workflow("orders");
    const add = () => orders.add(1, { id: "order-1", uniqueForMs: 50 });
    const job = await add();
    orders.process((job) => job.waitFor("approved"), QUIET);
    await wait(20_000);
    assertEquals((await add()).duplicate, true);
    await job.signal("approved");
    await wait(20_000);
    assertEquals((await add()).duplicate, false);
  }));

Deno.test("a retry repeats an uncaught failure, but not one that a compensation has followed", () =>
  smallScenario(async ({ client, wait }) => {
    const orders = client.workflow("orders", QUICK);
    const [calls, seen] = [[], []];
    let isBroken = true;
    orders.process(async (job) => {
      try {
        return await job.step("ship", () => {
          calls.push(job.data);
          if (isBroken) throw new TypeError("no carrier");
        }, { retries: 1 });
      } catch (error) {
        seen.push([error instanceof StepError, error.step, error.name, error.message, error.cause]);
        if (job.data === "refunded") await job.step("refund", () => {});
        throw job.data === "wrapped" ? new Error("wrapped") : error;
      }
    }, QUIET);
    const jobs = await orders.addMany(["plain", "wrapped", "refunded"].map((data) => ({ data })));
    for (const job of jobs) await reaches(wait, job, "dead");
    assertEquals(calls.length, 6);
    const [{ stack }] = (await orders.get(jobs[0].address)).errors.slice(-1);
    assertMatch(stack, /^In step "ship": TypeError: no carrier\n.*workflows_slow_test/);
    isBroken = false;
    await orders.retry({ state: "dead" });
    await Promise.all([jobs[0].result(), jobs[1].result(), reaches(wait, jobs[2], "dead")]);
    await wait(1_000);
    assertEquals(calls.slice(6).sort(), ["plain", "wrapped"]);
    assertEquals(seen, Array(4).fill([true, "ship", "TypeError", "no carrier", undefined]));
  }));

Deno.test("a retry repeats a deferred failure, unless a compensation may have covered it", () =>
  smallScenario(async ({ client, wait }) => {
    const orders = client.workflow("orders", QUICK);
    const calls = { plain: [], refunded: [] };
    let isBroken = true;
    orders.process(async (job) => {
      const step = async (name, fails) =>
        await job.step(name, () => calls[job.data].push(name) && fails?.());
      const broken = () => isBroken && decline();
      const busy = () => isBroken && job.attempt === 1 && fail(new Error("busy"));
      try {
        await Promise.all([step("a", broken), step("b", broken), step("c", busy)]);
      } catch (error) {
        if (job.data === "refunded") await step("refund");
        throw error;
      }
    }, QUIET);
    const jobs = await orders.addMany(Object.keys(calls).map((data) => ({ data })));
    for (const job of jobs) await reaches(wait, job, "dead");
    isBroken = false;
    await orders.retry({ state: "dead" });
    await Promise.all([jobs[0].result(), reaches(wait, jobs[1], "dead")]);
    await wait(1_000);
    assertEquals([calls.plain.join(" "), calls.refunded.join(" ")], [
      "a b c c a b",
      "a b c c refund",
    ]);
  }));

Deno.test("a StepError waits for a slow step in a race, unless it decides that race", () =>
  smallScenario(async ({ client, wait }) => {
    const orders = client.workflow("orders", QUICK);
    const calls = { timer: [], rival: [] };
    orders.process(async (job) => {
      const step = (name, work) =>
        job.step(name, () => Promise.try(work).finally(() => calls[job.data].push(name)));
      const card = step("card", decline);
      const never = new Promise(() => {});
      const both = job.data === "timer"
        ? Promise.all([card, Promise.race([step("ship", () => wait(35_000)), never])])
        : Promise.race([card, step("hangs", () => never)]);
      await both.catch(() => step("refund", () => {}));
    }, { ...QUIET, concurrency: 2 });
    await orders.addMany(Object.keys(calls).map((data) => ({ data })));
    await wait(40_000);
    assertEquals(calls, { timer: ["card", "ship", "refund"], rival: ["card", "refund"] });
  }));

Deno.test("each stored step or cursor restarts the timeout, and a timeout is never thrown", () =>
  smallScenario(async ({ client, wait }) => {
    const mails = client.workflow("mails", { ...QUICK, timeoutMs: 2_000 });
    // A job with a version may save only inside a step, and takes every error for uncertain.
    const [added] = await addWithoutVersion(client, mails, [1]);
    let calls = 0;
    mails.process(async (job) => {
      for (let at = 0; at < 10; at += 1) {
        await job.step(`mail ${at}`, () => wait(1_500).then(() => calls += 1));
      }
      for (let page = job.saved("page") ?? 0; page < 10; page += 1) {
        await wait(1_500).then(() => job.save("page", page + 1));
      }
      const isFirst = job.attempt === 1;
      const first = await job.step("a", () => isFirst ? wait(5_000) : decline()).catch((one) =>
        one
      );
      const second = await job.step("b", decline).catch((error) => error);
      return [calls, first.message, first.mayHaveSucceeded, second.mayHaveSucceeded];
    }, QUIET);
    const result = await added.result({ timeoutMs: 100_000 });
    assertEquals(result, [10, "declined", true, false]);
  }));

Deno.test("a parent hears of its child's PermanentError, and waits for the repair of any other death", () =>
  smallScenario(async ({ client, wait }) => {
    const orders = client.workflow("orders");
    let isBroken = true;
    const input = schema((value) =>
      isBroken && value === "invalid" && hasStarted ? undefined : value
    );
    const parcels = client.workflow("parcels", { ...QUICK, input, invalidInputGraceMs: 0 });
    let hasStarted = false;
    orders.process(
      async (job) => (await job.children("ship", [parcels.child(job.data)]))[0].state,
      QUIET,
    );
    const kinds = ["permanent", "step", "handler", "invalid"];
    const jobs = await orders.addMany(kinds.map((data) => ({ data })));
    for (const job of jobs) await reaches(wait, job, "suspended");
    hasStarted = true;
    parcels.process(async (job) => {
      if (!isBroken) return;
      if (job.data === "handler") throw new Error("a bug");
      await job.step("ship", job.data === "step" ? () => fail(new Error("a bug")) : decline);
    }, QUIET);
    while ((await parcels.counts()).dead < 4) await wait(100);
    assertEquals(await jobs[0].result(), "dead");
    await wait(1_000);
    assertEquals((await orders.counts()).suspended, 3);
    isBroken = false;
    await parcels.retry({ state: "dead" });
    assertEquals(
      await Promise.all(jobs.slice(1).map((job) => job.result())),
      Array(3).fill("done"),
    );
  }));

Deno.test("a stopping worker releases a long loop between two steps", () =>
  smallScenario(async ({ client, wait }) => {
    const mails = client.workflow("mails");
    const sent = [];
    const handler = async (job) => {
      for (let at = 0; at < 40; at += 1) {
        await job.step(`mail ${at}`, () => wait(700).then(() => sent.push(at)));
      }
    };
    const worker = mails.process(handler, QUIET);
    const job = await mails.add(1);
    await reaches(wait, job, "running");
    await worker.stop({ graceMs: 10_000 });
    mails.process(handler, QUIET);
    await job.result({ timeoutMs: 100_000 });
    assertEquals([sent.length, (await mails.counts()).failedAttempts], [40, 0]);
  }));

Deno.test("a validator's generated defaults stay the same in every run", () =>
  smallScenario(async ({ client, printed }) => {
    let count = 0;
    const input = schema(({ items }) =>
      Object.freeze({
        at: new Date(count += 1),
        items: items.map((item) => ({ ref: `ref ${count += 1}`, ...item })),
      })
    );
    const seenBy = async (queue) => {
      const seen = [];
      queue.process(async (job) => {
        seen.push(job.data);
        await job.sleep("nap", 100);
      }, QUIET);
      await (await queue.add({ items: [{}, { ref: "given" }] })).result();
      return seen;
    };
    const [first, second] = await seenBy(client.workflow("orders", { input }));
    assertEquals([second, second.items[1].ref, printed], [first, "given", []]);
  }));

Deno.test("defaults that are too large to store must be the same in every run", () =>
  smallScenario(async ({ client }) => {
    let count = 0;
    const endOf = async (name, suffix) => {
      const input = schema(() => ({ note: "x".repeat(70_000) + suffix() }));
      const queue = client.queue(name, { input });
      queue.process(() => "done", QUIET);
      return await (await queue.add({})).result().catch(({ message }) => message);
    };
    assertEquals(await endOf("fixed", () => ""), "done");
    assertMatch(await endOf("generated", () => count += 1), /would change in every replay/);
  }));

Deno.test("a workflow warns about a limiter around a step that fails", () =>
  smallScenario(async ({ client, printed, wait }) => {
    const withoutContext = AsyncLocalStorage.snapshot();
    const rateLimiter = (task) => task();
    let slot = Promise.resolve();
    const forms = {
      none: (task) => task(),
      named: rateLimiter,
      pool: withoutContext,
      lock: async (task) => {
        const { promise, resolve } = Promise.withResolvers();
        await [slot, slot = promise][0];
        return await task().finally(resolve);
      },
    };
    for (const [name, around] of Object.entries(forms)) {
      const queue = client.workflow(name, QUICK);
      const call = (job) => job.step("call", () => job.attempt > 1 || fail(new Error("busy")));
      queue.process((job) => around(() => call(job)), QUIET);
      await queue.add(1);
    }
    await wait(70_000);
    assertEquals(printed.map((line) => /Job (\w+).*limiter/.exec(line)[1]), [
      "named",
      "pool",
      "lock",
    ]);
  }));
