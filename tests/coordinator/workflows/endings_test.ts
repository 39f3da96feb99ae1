/** These tests check the ends of attempts with parallel steps that `generated/` does not write. */

import { AsyncLocalStorage } from "node:async_hooks";
import { assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";

const fail = (error) => Promise.reject(error);

/** Runs one job, and returns its result or its last error. */
async function endOf(client, name, handler) {
  const queue = client.queue(name, { steps: true, retries: 2, backoffMs: 10 });
  const worker = queue.process(handler, { onError() {} });
  const job = await queue.add(1);
  const end = await job.result().catch(async () => (await job.status()).error.message);
  await worker.stop();
  return end;
}

Deno.test("a release stores the running steps and starts no other, even if its handler hangs", () =>
  smallScenario(async ({ client, wait }) => {
    const [queue, calls] = [client.queue("q", { steps: true }), []];
    const worker = queue.process(async (job) => {
      const mail = job.step("mail", () => wait(100).then(() => calls.push("mail")));
      if (calls.length > 0) return await mail;
      await job.release();
      await job.step("late", () => calls.push("late")).catch(() => new Promise(() => {}));
    }, { concurrency: 2 });
    assertEquals([await (await queue.add(1)).result(), calls], [1, ["mail"]]);
    await worker.stop({ graceMs: 0 });
  }));

Deno.test("a catch that gives up on every error does not turn a step's release into a death", () =>
  smallScenario(async ({ client, wait }) => {
    const ends = [() => wait(200), () => fail(new Error("no address"))].map((mail, at) => {
      let calls = 0;
      return endOf(client, `q${at}`, (job) =>
        Promise.all([
          job.step("mail", mail),
          job.step("ship", () => wait(100).then(() => ++calls > 1 || job.release())),
        ]).then(() => "done", (cause) => fail(new PermanentError(`${calls} calls`, { cause }))));
    });
    assertEquals(await Promise.all(ends), ["done", "2 calls"]);
  }));

Deno.test("a retry behind a limiter never stores its step, and repeats no other if it is returned", () =>
  smallScenario(async ({ client, wait }) => {
    const withoutContext = AsyncLocalStorage.snapshot();
    const ends = ["none", "sibling", "dropped"].map((context) => {
      let [mails, calls, limit] = [0, 0, withoutContext];
      return endOf(client, context, (job) =>
        Promise.all([
          job.step("mail", () => {
            if (context === "sibling") limit = AsyncLocalStorage.snapshot();
            return wait(100).then(() => ++mails);
          }),
          job.step("crm", async () => {
            if (++calls > 1) return "synced";
            const requeued = await limit(() => job.retry());
            if (context !== "dropped") return requeued;
          }),
        ]));
    });
    assertEquals(await Promise.all(ends), [[1, "synced"], [1, "synced"], [2, "synced"]]);
  }));

Deno.test("a step that its handler has not awaited is retried like one that it has", () =>
  smallScenario(async ({ client, wait }) => {
    let tries = 0;
    const end = await endOf(client, "q", async (job) => {
      job.step("forgotten", () => (tries += 1, fail("busy")));
      await wait(100);
    });
    assertEquals([end, tries], ["busy", 3]);
  }));

Deno.test("a cancellation leaves no unhandled rejection in functions that are awaited later", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    const signals = [];
    const worker = queue.process(async (job) => {
      const load = async (ms) => await job.step(`load ${ms}`, () => wait(ms));
      const [slow, quick] = [load(2_000), load(1_000)];
      signals.push(job.signal);
      await queue.cancel({ id: "export" }, { force: true });
      return [await slow, await quick];
    }, { onError() {} });
    await queue.add(1, { id: "export" });
    await wait(5_000);
    assertEquals(signals.map(({ reason }) => reason.code), ["fenced"]);
    await worker.stop();
  }));

Deno.test("the application's own unhandled rejections still reach its listener, or end its process", async () => {
  const module = import.meta.resolve("../../../lib/client/system_rejections.ts");
  const program = `
    process.once("unhandledRejection", () => {});
    (await import(${JSON.stringify(module)})).tolerateUnhandled({});
    Promise.reject(new Error("heard"));
    await new Promise((resolve) => setTimeout(resolve, 1));
    for (const copy of ["?first", "?second"]) {
      const error = new Error("cancelled");
      (await import(${JSON.stringify(module)} + copy)).tolerateUnhandled(error);
      Promise.reject(error);
      Promise.reject(new Error("wrapped", { cause: error }));
    }
    setTimeout(() => Promise.reject(new Error("its own")), 1);`;
  const command = new Deno.Command(Deno.execPath(), { args: ["eval", program] });
  const { code, stderr } = await command.output();
  assertMatch(`${code} ${new TextDecoder().decode(stderr)}`, /^1 .*Error: its own/s);
});
