/** These tests check the parts of handlers that `generated/` does not write, with a real coordinator. */

import { assertEquals, assertMatch } from "@std/assert";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { Client } from "../../../lib/client/mod.ts";
import { failure, scenario, smallScenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";
import { addWithoutVersion } from "./earlier_release.ts";

const QUIET = { onError() {} };
const hang = () => new Promise(() => {});

Deno.test("a step that has lost to a timer does not keep a failed job running", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const timeout = () => wait(100).then(() => Promise.reject(new Error("too slow")));
    const worker = queue.process((job) => Promise.race([job.step("call", hang), timeout()]), QUIET);
    await failure((await queue.add(1)).result({ timeoutMs: 60_000 }), "job_failed", "too slow");
    await worker.stop();
  }));

Deno.test("a hung step that is certainly not needed delays a result or a wait only briefly", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const handlers = [
      (job) => Promise.race([job.step("slow", hang), wait(100)]),
      async (job) => {
        await Promise.race([job.step("slow", hang), job.step("quick", () => 1)]);
        await job.waitFor("go");
      },
    ];
    const worker = queue.process((job) => handlers[job.data](job), { concurrency: 2, ...QUIET });
    const jobs = await queue.addMany(handlers.map((_, data) => ({ data })));
    // A step that is only suspected of having lost gets much longer.
    await wait(8_000);
    const states = await Promise.all(jobs.map(async (job) => (await job.status()).state));
    assertEquals(states, ["done", "suspended"]);
    await worker.stop();
  }));

Deno.test("a timeout around steps ends a failed attempt, whatever has happened before it", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const timeout = () => wait(100).then(() => Promise.reject(new Error("too slow")));
    const handlers = [
      (job) => Promise.race([job.step("a", hang), job.step("b", hang), timeout()]),
      async (job) => {
        await job.step("a", () => Promise.reject(1)).catch(() => job.step("undo", () => 1));
        await Promise.race([job.step("b", hang), timeout()]);
      },
      (job) =>
        new Promise((resolve, reject) => {
          job.step("a", hang).then(resolve, reject);
          timeout().catch(reject);
        }),
    ];
    const worker = queue.process((job) => handlers[job.data](job), { concurrency: 3, ...QUIET });
    const jobs = await queue.addMany(handlers.map((_, data) => ({ data })));
    for (const job of jobs) {
      await failure(job.result({ timeoutMs: 40_000 }), "job_failed", "too slow");
    }
    await worker.stop();
  }));

Deno.test("a slow step beside a branch that throws runs once, and the worker says that it waits", () =>
  scenario(async ({ client, wait, printed }) => {
    const queue = client.queue("q", { steps: true, backoffMs: 0 });
    const runs = [];
    const worker = queue.process((job) => {
      const slow = (name) => job.step(name, () => runs.push(name) && wait(61_000));
      const check = !runs.includes(job.data ? "direct" : "returned")
        ? Promise.reject(new Error("once"))
        : null;
      // deno-lint-ignore require-await
      const returned = async () => slow("returned");
      return Promise.all([job.data ? slow("direct") : returned(), check]).then(() => {});
    }, { concurrency: 2, ...QUIET });
    const jobs = await queue.addMany([{ data: true }, { data: false }]);
    await Promise.all(jobs.map((job) => job.result({ timeoutMs: 90_000 })));
    assertEquals(runs.toSorted(), ["direct", "returned"]);
    assertEquals(printed.filter((line) => line.includes("waited a minute for step")).length, 2);
    await worker.stop();
  }));

Deno.test("steps that share a callback of the application are not taken for a race", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    const [runs, ignore] = [[], () => {}];
    const worker = queue.process((job) => {
      const step = (ms) => job.step(`${ms}`, () => runs.push(ms) && wait(ms)).then(ignore, ignore);
      return Promise.all([step(1), step(8_000), job.sleep("nap", 10)]).then(ignore);
    });
    await (await queue.add(1)).result();
    assertEquals(runs, [1, 8_000]);
    await worker.stop();
  }));

Deno.test("a worker warns about what a wait leaves behind", () =>
  scenario(async ({ client, wait, printed }) => {
    const queue = client.queue("q", { steps: true });
    const handlers = {
      'suspended before it called step "late"': (job) =>
        Promise.all([wait(500).then(() => job.step("late", () => 1)), job.sleep("nap", 1_000)])
          .then(() => {}),
      "Promise.race cannot end a wait": (job) =>
        Promise.race([job.sleep("nap", 1_000), wait(500).then(() => {})]),
    };
    const texts = Object.keys(handlers);
    // Only a job of version 0 may pass a wait to a race.
    const jobs = await addWithoutVersion(client, queue, texts.slice(-1));
    jobs.push(...await queue.addMany(texts.slice(0, -1).map((data) => ({ data }))));
    const worker = queue.process((job) => handlers[job.data](job), { concurrency: 6, ...QUIET });
    await Promise.all(jobs.map((job) => job.result()));
    await wait(2_000);
    const countOf = (text) => printed.filter((line) => line.includes(text)).length;
    assertEquals(texts.filter((text) => countOf(text) !== 1), []);
    await worker.stop();
  }));

Deno.test("a wait that has ended does not check its arguments", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    let durationMs = 0;
    const worker = queue.process(async (job) => {
      await job.sleep("nap", durationMs);
      return (await job.waitFor("go")).value;
    });
    const job = await queue.add(1);
    await untilState(job, "suspended");
    durationMs = NaN;
    await job.signal("go", 7);
    assertEquals(await job.result(), 7);
    await worker.stop();
  }));

const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });

Deno.test("a caught mistake fails the attempt after a step has returned", async () => {
  const late = await runJob(client.queue("q", { steps: true, retries: 0 }), async (job) => {
    let kept;
    await job.step("a", ({ send }) => void (kept = send));
    await Promise.try(kept, "rows", 1).catch(() => {});
  }, 1);
  assertMatch(late.errors.join(), /its function has returned already/);
});

Deno.test("a job runs without a server while a test has replaced setImmediate", async () => {
  const original = globalThis.setImmediate;
  globalThis.setImmediate = () => {};
  try {
    const run = await runJob(
      client.queue("q", { steps: true }),
      (job) => job.step("a", () => 7),
      1,
    );
    assertEquals(run.result, 7);
  } finally {
    globalThis.setImmediate = original;
  }
});
