/** These tests fail jobs while their worker stops, on virtual time. */

import { assertEquals } from "@std/assert";
import process from "node:process";
import { PermanentError } from "../../lib/client/mod.ts";
import { smallScenario } from "../coordinator/jobs/results/scenario.ts";

const QUIET = { onError() {}, concurrency: 20 };

/** Each form fails through `work`, in the last attempt or try that its job has. */
const FORMS = {
  handler: (_job, work) => work(),
  retry: (job, work) => work().catch((error) => job.retry({ error })),
  step: (job, work) => job.step("convert", work).catch(() => job.step("refund", () => "refunded")),
  retryInStep: (job, work) => FORMS.step(job, () => work().catch((error) => job.retry({ error }))),
  compensation: (job, work) =>
    job.step("book", () => Promise.reject(new PermanentError("sold out"))).catch(work),
};
const each = (value) => Object.fromEntries(Object.keys(FORMS).map((form) => [form, value]));
const CHARGED = { ...each("dead"), step: "refunded", retryInStep: "refunded" };

/** Returns how each form ends if it fails with `error` after `interrupt`, and works afterwards. */
async function endsAfter({ client, wait }, name: string, error: Error, interrupt, options = {}) {
  const queue = client.queue(name, { retries: 0 });
  const forms = Object.keys(FORMS);
  const jobs = await queue.addMany(forms.map((data) => ({ data })));
  const failure = Promise.withResolvers();
  let running = 0;
  const work = () => (running += 1, failure.promise);
  const worker = queue.process((job) => FORMS[job.data](job, work), { ...QUIET, ...options });
  while (running < forms.length) await wait(100);
  await interrupt(worker, () => failure.reject(error));
  await worker.finished;
  const next = queue.process((job) => FORMS[job.data](job, async () => await job.attempt), QUIET);
  const ends = await Promise.all(jobs.map((job) => job.result().catch(({ state }) => state)));
  await next.stop();
  return Object.fromEntries(forms.map((form, at) => [form, ends[at]]));
}

/** The listener of the application keeps the library from ending the test's process. */
function withListener(test) {
  const listener = () => {};
  process.on("SIGTERM", listener);
  return smallScenario(test).finally(() => process.off("SIGTERM", listener));
}

function signalled(worker, fail) {
  process.emit("SIGTERM", "SIGTERM");
  void worker.stop();
  fail();
}

Deno.test("a failure after a signal costs neither an attempt nor a try", () =>
  withListener(async (world) => {
    for (const stopOnSignal of [undefined, false]) {
      const error = new Error("the converter has failed");
      const ends = await endsAfter(world, `q${stopOnSignal}`, error, signalled, { stopOnSignal });
      assertEquals(ends, each(1));
    }
  }));

Deno.test("the error of a program may arrive just before the signal", () =>
  withListener(async (world) => {
    const error = Object.assign(new Error("Command failed"), { code: 255, signal: null });
    const ends = await endsAfter(world, "q", error, async (_worker, fail) => {
      fail();
      await world.wait(50);
      process.emit("SIGTERM", "SIGTERM");
    });
    // The handler's own `job.retry` is reported at once, because its handler need not await it.
    assertEquals(ends, { ...each(1), retry: "dead" });
  }));

Deno.test("a PermanentError after a signal is not forgiven", () =>
  withListener(async (world) => {
    assertEquals(await endsAfter(world, "q", new PermanentError("corrupt"), signalled), CHARGED);
  }));

Deno.test("a stop without a signal forgives only an error that names one", () =>
  smallScenario(async (world) => {
    const stop = (worker, fail) => void [worker.stop(), fail()];
    assertEquals(await endsAfter(world, "plain", new Error("failed"), stop), CHARGED);
    const named = Object.assign(new Error("killed"), { signal: "SIGINT" });
    assertEquals(await endsAfter(world, "named", named, stop), each(1));
  }));

Deno.test("a worker that continues after a signal forgives nothing", () =>
  withListener(async (world) => {
    const error = Object.assign(new Error("killed"), { signal: "SIGTERM" });
    const ends = await endsAfter(world, "q", error, async (worker, fail) => {
      process.emit("SIGTERM", "SIGTERM");
      fail();
      await world.wait(5_000);
      await worker.stop();
    }, { stopOnSignal: false });
    assertEquals(ends, CHARGED);
  }));

Deno.test("a worker without stopOnSignal listens only beside the application", () =>
  smallScenario(async ({ client, wait }) => {
    const before = process.listenerCount("SIGINT");
    const worker = client.queue("q").process(() => {}, { stopOnSignal: false });
    await worker.ready;
    assertEquals(process.listenerCount("SIGINT"), before);
    const counts = [];
    const listener = () => counts.push(process.listenerCount("SIGINT") - before);
    process.on("SIGINT", listener);
    await wait(1);
    process.emit("SIGINT", "SIGINT");
    await wait(1);
    process.off("SIGINT", listener);
    assertEquals([counts, process.listenerCount("SIGINT")], [[1], before]);
    await worker.stop();
  }));
