/** These tests check `runJob`, which runs a handler without a server. */

import { assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { Client, PermanentError } from "../../../lib/client/mod.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { localOutcomeOf } from "../../integration/python/interpreter.ts";
import { ALL_SCENARIOS, assertOutcome } from "../../integration/python/scenarios.ts";
import { failure, schema } from "../../coordinator/jobs/results/scenario.ts";

const DAY_MS = 86_400_000;
const sockets = new Proxy({}, { get: () => () => Promise.reject(new Error("a connection")) });
const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"], sockets });
const plain = client.queue("plain");
const upper = schema((text) => typeof text === "string" ? text.toUpperCase() : undefined);

Deno.test("without a server, the scenarios of both libraries have the outcomes that a server gives", async () => {
  for (const scenario of ALL_SCENARIOS.filter(({ queue }) => queue === "typescript")) {
    assertOutcome(scenario, await localOutcomeOf(client, scenario), "without a server");
  }
});

Deno.test("a run shows the steps, waits, messages, progress and children of a job", async () => {
  const packing = client.queue("packing", { input: upper });
  const orders = client.queue("orders", { output: upper });
  const ship = async (job) => {
    job.progress(job.id);
    job.send("log", "outside");
    await job.step("charge", () => {
      job.send("ledger", { cents: 5 }, { key: job.key, headers: job.headers });
      return new Date(0);
    });
    const answer = await job.waitFor("review", { signals: ["yes"], timeoutMs: DAY_MS });
    if (answer === null) throw new PermanentError("late");
    const [parcel] = await job.children("pack", [packing.child(job.data)]);
    return `${parcel.result} for ${answer.value}`;
  };
  const options = {
    ...{ id: "a", key: "k", headers: { h: "1" }, signals: [{ name: "yes", value: "ann" }] },
    children: { packing: (job) => job.sleep("dry", 5).then(() => `box of ${job.data}`) },
  };
  const { children: [child], ...run } = await runJob(orders, ship, "tea", options);
  assertEquals(run, {
    state: "done",
    result: "BOX OF TEA FOR ANN",
    errors: [],
    steps: { charge: "1970-01-01T00:00:00.000Z" },
    waits: [{ name: "review", durationMs: DAY_MS }, { name: "pack", durationMs: null }],
    messages: [
      { topic: "ledger", key: "k", value: { cents: 5 }, headers: { h: "1" } },
      { topic: "log", key: null, value: "outside", headers: {} },
    ],
    progress: ["a", "a", "a"],
    logs: [],
    failures: {},
    endMessages: [],
    restarts: [],
  });
  assertEquals([child.queue, child.data, child.result], ["packing", "tea", "box of TEA"]);

  const late = await runJob(orders, ship, "tea", { steps: { charge: "paid" } });
  assertEquals([late.state, late.errors[0].message], ["dead", "late"]);
  assertEquals(late.messages.map(({ value }) => value), ["outside"]);
  await failure(
    runJob(orders, ship, "tea", { signals: options.signals }),
    "invalid_argument",
    "packing",
  );
  await failure(runJob(packing, ship, 1), "invalid_argument", "with this input");
  await failure(runJob(orders, ship, 1, { signals: { yes: 1 } }), "invalid_argument", "a list");
  await failure(runJob(ship, 1), "invalid_argument", "runJob(queue, handler, input)");
});

Deno.test("a job that cannot end does not block the test", async () => {
  const waitInChild = (job) => job.parent ? job.waitFor("go") : job.children("a", [plain.child(1)]);
  assertEquals((await runJob(plain, waitInChild, 1)).state, "suspended");
  assertEquals((await runJob(plain, waitInChild, 1, { signals: [{ name: "go" }] })).state, "done");
  const failing = await runJob(plain, () => Promise.reject("no"), 1);
  assertEquals([failing.state, failing.errors.length], ["dead", DEFAULT_WORK_SETTINGS.retries + 1]);
  for (const [value, limit] of [[1, /1,000 steps/], ["x".repeat(4_000_000), /67,108,864 bytes/]]) {
    const endless = await runJob(plain, async (job) => {
      for (let at = 0;; at += 1) await job.step(`step ${at}`, () => value);
    }, 1);
    assertMatch(`${endless.state} ${endless.errors}`, new RegExp(`^dead .*${limit.source}$`));
  }
  await failure(runJob(plain, (job) => job.release(), 1), "invalid_argument", "10,000 runs");
});

Deno.test("the results of children for which a record has no room take none from its steps", async () => {
  const run = (steps: number) =>
    runJob(plain, async (job) => {
      if (job.parent) return "x".repeat(50_000);
      const outcomes = await job.children("all", Array.from({ length: 10 }, () => plain.child(1)));
      for (let at = 0; at < steps; at += 1) await job.step(`step ${at}`, () => "x".repeat(60_000));
      return outcomes.map(({ isOmitted, result }) => [isOmitted, String(result ?? "").length]);
    }, 1);
  const expected = Array(10).fill([false, 50_000]);
  assertEquals((await run(2)).result, expected);
  assertEquals((await run(3)).result, expected);
  const { errors } = await runJob(plain, (job) =>
    job.step("rows", async () => {
      for (const name of ["a", "b", "c"]) await job.save(name, "x".repeat(200_000));
    }), 1);
  assertMatch(errors[0].message, /cursors .* have at most 524,288 bytes/);
});

Deno.test("received signals count towards the record, and so does the overhead of each step", async () => {
  const chat = client.workflow("chat", { version: 1 });
  for (const [steps, size] of [[0, 20_000], [870, 14_000]]) {
    const signals = Array(30).fill({ name: "message", value: "y".repeat(size) });
    const listen = async (job) => {
      for (let at = 0; at < steps; at += 1) await job.step(`step ${at}`, () => {});
      for (let at = 0; at < 30; at += 1) await job.waitFor(`m${at}`, { signals: ["message"] });
    };
    const { state, errors } = await runJob(chat, listen, null, { signals });
    assertMatch(`${state} ${errors}`, /^dead .*received signals, .* 524,288 .* job\.restart/);
  }
});

Deno.test("a parent gets every result in many calls for children", async () => {
  const agent = client.workflow("agent", { version: 1 });
  const run = await runJob(agent, async (job) => {
    if (job.parent) return "x".repeat(50_000);
    let length = 0;
    for (let at = 0; at < 10; at += 1) {
      length += (await job.children(`turn ${at}`, [agent.child(1)]))[0].result.length;
    }
    return length;
  }, 1);
  assertEquals([run.result, run.steps], [500_000, {}]);
});

Deno.test("each run has its own key", async () => {
  const queue = client.queue("simple", { retries: 0 });
  const key = async () => (await runJob(queue, (job) => job.idempotencyKey, 1)).result;
  assertNotEquals(await key(), await key());
});

Deno.test("a queue that keeps no results gives none to its validator", async () => {
  const queue = client.queue("forgetful", { output: upper, keepResultsMs: 0 });
  const { state, result } = await runJob(queue, () => "tea", 1);
  assertEquals([state, result], ["done", undefined]);
});

Deno.test("a handler resumes from a given cursor, and can move it", async () => {
  const resume = async (job) => {
    const page = job.saved("page");
    await job.save("page", page + 1);
    return page;
  };
  const { result, steps } = await runJob(plain, (job) => job.step("pages", () => resume(job)), 1, {
    cursors: { page: 7 },
  });
  assertEquals([result, steps], [7, { page: 8, pages: 7 }]);
});
