/** These tests run workflows without a server, through `runJob`. */

import { assert, assertEquals } from "@std/assert";
import { Client, PermanentError } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { checked } from "./observations.ts";

const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
const QUICK = { retries: 2 };
const fail = (error) => Promise.reject(error);
const decline = () => fail(new PermanentError("declined"));

Deno.test("the failure of a step ends the waits that only its Promise.all needs, but no retries", async () => {
  const orders = client.workflow("orders", QUICK);
  const busy = (job) => job.step("busy", () => job.attempt > 1 || fail(new Error("busy")));
  const beside = (job, other) => Promise.all([job.step("card", decline), other]).catch(() => {});
  const runs = await Promise.all([
    (job) => beside(job, job.waitFor("never")).then(() => job.sleep("other", 5)),
    (job) => beside(job, (async () => await job.waitFor("never"))()),
    (job) => beside(job, busy(job)).then(() => job.sleep("other", 5)),
    async (job) => {
      const loser = busy(job);
      await Promise.race([loser, job.step("quick", () => {})]);
      await job.step("between", () => {});
      return await loser;
    },
    (job) =>
      job.step("later", () => job.retry({ error: "not yet" })).catch(({ message }) => message),
  ].map((handler) => runJob(orders, handler, 1)));
  assertEquals(
    runs.map(({ state, result, waits, failures }) => [
      `${state} ${result}`,
      ...waits.map(({ name }) => name),
      ...Object.keys(failures),
    ]),
    [
      ["done undefined", "other", "card"],
      ["done undefined", "card"],
      ["done undefined", "other", "card"],
      ["done true"],
      ["done not yet", "later"],
    ],
  );
});

Deno.test("runJob begins with stored failures, and knows which children wait", async () => {
  const saga = (job) => job.step("ship", () => "shipped").catch((one) => one.mayHaveSucceeded);
  const failures = { ship: { message: "timeout", mayHaveSucceeded: true } };
  const run = await runJob(client.queue("a"), saga, 1, { failures });
  assertEquals([run.result, run.steps, run.failures.ship.name], [true, {}, "Error"]);
  const orders = client.workflow("orders", QUICK);
  const family = (error) => (job) =>
    job.parent
      ? job.step("ship", () => fail(error))
      : job.children("all", [orders.child(1)]).then(checked);
  assertEquals((await runJob(orders, family(new PermanentError("no")), 1)).state, "done");
  assertEquals((await runJob(orders, family(new Error("no")), 1)).state, "suspended");
  assert((await runJob(orders, saga, 1, { failures: { ship: new TypeError() } })).failures.ship);
});

Deno.test("runJob runs the steps that precede a given failure", async () => {
  const run = await runJob(
    client.workflow("trips", { retries: 0 }),
    async (job) => {
      await job.step("flight", () => 1);
      await job.step("hotel", () => 2).catch(() => job.step("cancel flight", () => 3));
    },
    1,
    { failures: { hotel: new Error("full") } },
  );
  assertEquals([run.state, run.steps], ["done", { flight: 1, "cancel flight": 3 }]);
});

Deno.test("a workflow is retried, and runs no catch block, if it cannot create its children", async () => {
  const validate = () => ({ issues: [{ message: "is wrong" }] });
  const parcels = client.workflow("parcels", { input: { "~standard": { validate } } });
  const handler = (job) =>
    job.children("ship", [parcels.child(1)]).catch(() => job.step("refund", () => {}));
  const { state, errors, steps } = await runJob(client.workflow("orders", QUICK), handler, 1);
  assertEquals([state, errors.length, steps], ["dead", 3, {}]);
});

function silencedErrors() {
  const { error } = console;
  console.error = () => {};
  return { [Symbol.dispose]: () => console.error = error };
}

/** Returns the steps that have run, each with the error that it threw. */
async function callsOf(handler, options = {}) {
  const calls = [];
  const run = await runJob(
    client.workflow("orders", QUICK),
    (job) =>
      handler(job, (name, work = () => {}) =>
        job.step(name, async () => {
          await Promise.try(work).catch((error) =>
            fail(calls.push(`${name} ${error.message}`) && error)
          );
          calls.push(name);
        })),
    1,
    options,
  );
  return { calls, ...run };
}

Deno.test("a final failure waits for the retries of a parallel step, and its step runs only once", async () => {
  const { calls, failures, steps } = await callsOf(async (job, step) => {
    const busy = () => job.attempt > 2 || fail(new Error("busy"));
    const items = Object.entries({ card: decline, ship: busy });
    await Promise.all(items.map(async ([name, work]) => await step(name, work)))
      .catch(() => step("refund"));
    await job.sleep("cooling off", 5);
  });
  assertEquals(calls, ["card declined", "ship busy", "ship busy", "ship", "refund"]);
  assertEquals([failures.card.name, Object.keys(steps)], ["PermanentError", ["ship", "refund"]]);
});

Deno.test("more deferred failures than a cursor can hold in full still run only once", async () => {
  using _ = silencedErrors();
  const { calls, result } = await callsOf(async (job, step) => {
    const long = () => fail(new PermanentError("€".repeat(1_000)));
    const outcomes = await Promise.allSettled([
      ...Array.from({ length: 100 }, (_, at) => step(`mail ${at}`, long)),
      step("ship", () => job.attempt > 1 || fail(new Error("busy"))),
    ]);
    return outcomes.filter(({ reason }) => reason?.message.startsWith("€€€")).length;
  });
  assertEquals([calls.length, result], [102, 100]);
});

Deno.test("what follows a timer that has beaten a step waits for that step", async () => {
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const forms = [
    (step, timer) => Promise.race([step, timer.then(() => fail(new Error("late")))]),
    (step, timer) =>
      new Promise((resolve, reject) => void (step.then(resolve, reject), timer.then(reject))),
  ];
  const endings = [() => {}, (job) => job.attempt > 1 || fail(new Error("busy")), decline];
  for (const withTimeout of forms) {
    const runs = await Promise.all(endings.map((ending) => {
      // Only the first run has a timer, which fires while the step is running.
      const [timer, noticed] = [Promise.withResolvers(), Promise.withResolvers()];
      let runCount = 0;
      return callsOf(async (job, step) => {
        const ship = step("ship", async () => {
          await pause(20).then(timer.resolve).then(() => noticed.promise);
          return ending(job);
        });
        await withTimeout(ship, runCount++ === 0 ? timer.promise : new Promise(() => {}))
          .catch(() => [step("refund"), noticed.resolve()][0]);
      });
    }));
    assertEquals(runs.map(({ calls }) => calls), [
      ["ship"],
      ["ship busy", "ship"],
      ["ship declined", "refund"],
    ]);
  }
});

Deno.test("a retry around a step is told that the worker retries", async () => {
  const handler = (job) => job.step("card", decline).catch(() => job.step("card", decline));
  const { errors } = await runJob(client.workflow("orders", QUICK), handler, 1);
  assertEquals(errors.map(({ message }) => /retries steps itself/.test(message)), [
    true,
    true,
    true,
  ]);
});

Deno.test("a failure that a workflow catches is logged once", async () => {
  const lines = [];
  const { error } = console;
  console.error = (line) => lines.push(line);
  const handler = async (job) => {
    await job.step("ship", () => fail(new TypeError("a bug")), { retries: 0 }).catch(() => {});
    await job.sleep("cooling off", 5);
  };
  await runJob(client.workflow("orders", QUICK), handler, 1).finally(() => console.error = error);
  assertEquals(lines.map((line) => line.replace(/.* continues/, "")), [
    ' after the failure of step "ship", which will not be retried: TypeError: a bug',
  ]);
});
