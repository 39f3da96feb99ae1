/** A parent gets every result of its children, and cannot overlook a failed one. */

import { inspect } from "node:util";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { NINTH_LEVEL } from "../../../lib/base/stored_levels.ts";
import { ChildError, Client, PermanentError } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { failure, scenario, smallScenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";

const QUIET = { onError() {} };
const unconnected = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
const page = ({ data }) => `${data} `.padEnd(60_000, "x");
const numbers = (length: number) => Array.from({ length }, (_, at) => at);

function reading(pages, name = "read") {
  return async (job) => {
    const outcomes = await job.children(name, numbers(job.data).map((at) => pages.child(at)));
    await job.waitFor("go");
    return outcomes.filter(({ result }, data) => result === page({ data })).length;
  };
}

Deno.test("results that fill several steps arrive, and a replay needs none of the children", () =>
  smallScenario(async ({ client }) => {
    const [books, pages] = [client.queue("books"), client.queue("pages", { history: false })];
    const workers = [books.process(reading(pages)), pages.process(page, { concurrency: 20 })];
    const book = await books.add(70);
    while ((await book.timeline()).steps.at(-1)?.name !== "go") await untilState(book, "suspended");
    const names = (await book.timeline()).steps.map(({ name }) => name);
    assertEquals(names, ["read", "trilog-results read 1", "trilog-results read 2", "go"]);
    await workers[1].stop();
    await pages.delete();
    await book.signal("go");
    assertEquals(await book.result(), 70);
    await workers[0].stop();
  }));

Deno.test("results also arrive at the previous level, and under the longest name", () =>
  scenario(
    async ({ client }) => {
      const [books, pages] = [client.queue("books"), client.queue("pages")];
      const workers = [books.process(reading(pages, "n".repeat(128))), pages.process(page)];
      const book = await books.add(10);
      while ((await book.timeline()).steps.at(-1)?.name !== "go") {
        await untilState(book, "suspended");
      }
      await book.signal("go");
      assertEquals(await book.result(), 10);
      await Promise.all(workers.map((worker) => worker.stop()));
    },
    NINTH_LEVEL,
    { managers: 1, brokers: 1 },
  ));

Deno.test("a result that cannot be read makes the parent dead, and names the child", async () => {
  const settings = { keepResultsMs: 0, history: false };
  const handler = reading(unconnected.queue("pages", settings));
  const run = await runJob(unconnected.queue("books"), handler, 10, { children: { pages: page } });
  assertMatch(`${run.state} ${run.errors}`, /^dead .*Cannot read the result of child pages\//);
  await smallScenario(async ({ client }) => {
    const [books, pages] = [client.queue("books"), client.queue("pages", settings)];
    const workers = [books.process(reading(pages), QUIET), pages.process(page)];
    await failure((await books.add(10)).result(), "job_failed", "the result of child pages/");
    await Promise.all(workers.map((worker) => worker.stop()));
  });
});

const ship = ({ data }) => data === "good" || Promise.reject(new PermanentError("no such address"));
const CONTINUATIONS = {
  "a step": (job) => job.step("mail", () => 1),
  "a wait": (job) => job.sleep("rest", 1),
  "a restart": (job) => job.restart(1),
  "a message": (job) => job.send("mail", 1),
  "a return": () => {},
};

function runParent(look, goOn) {
  const parcels = unconnected.queue("parcels");
  const handler = async (job) => {
    look(await job.children("ship", [parcels.child("good"), parcels.child("bad")]));
    await Promise.try(goOn, job).catch(() => {});
  };
  const options = { children: { parcels: ship }, maxRestarts: 1 };
  return runJob(unconnected.queue("orders"), handler, 0, options);
}

for (const [name, goOn] of Object.entries(CONTINUATIONS)) {
  Deno.test(`a parent that has not looked at a failed child cannot go on with ${name}`, async () => {
    const lookAway = ([good, bad]) => [good.state, bad.result, bad.address, inspect(bad)];
    const { state, steps, messages, restarts, errors } = await runParent(lookAway, goOn);
    assertEquals([state, steps, messages, restarts, errors.length], ["dead", {}, [], [], 1]);
    assert(errors[0] instanceof ChildError);
    assertMatch(errors[0].message, /parcels\/0\/\d+ is dead \(no such address\)$/);
  });
}

Deno.test("a parent that fails on a missing result is dead with its child's error", async () => {
  const { state, errors } = await runParent(([, bad]) => bad.result.id, CONTINUATIONS["a step"]);
  assertEquals([state, errors.length], ["dead", 1]);
  assert(errors[0] instanceof ChildError);
  assertMatch(errors[0].message, /is dead \(no such address\)$/);
});

Deno.test("the missing error of a cancelled child is no check", () =>
  scenario(async ({ client }) => {
    const [orders, idle] = [client.queue("orders"), client.queue("idle")];
    const worker = orders.process(async (job) => {
      const [payment] = await job.children("pay", [idle.child(1)], { timeoutMs: 100 });
      return payment.error ? "refunded" : "shipped";
    }, { onError() {} });
    const job = await orders.add(1);
    await untilState(job, "dead");
    assertMatch((await job.status()).error.message, /has not checked .* is cancelled$/);
    await worker.stop();
  }));

Deno.test("any read of a failure lets the parent go on", async () => {
  const looks = [(all) => all.every(({ state }) => state === "done"), (all) => all[1].error];
  looks.push(([, { state, result }]) => [state, result], ([, bad]) => ({ ...bad }).result);
  looks.push(([, { result, state }]) => [result, state], ([, bad]) => bad.result ?? bad.error);
  for (const look of [...looks, JSON.stringify, structuredClone]) {
    assertEquals((await runParent(look, CONTINUATIONS["a step"])).steps, { mail: 1 });
  }
});

Deno.test("a retry replays the stored outcomes for code that checks them", () =>
  smallScenario(async ({ client }) => {
    const [orders, parcels] = [client.queue("orders"), client.queue("parcels")];
    let [checks, shipments] = [false, 0];
    const workers = [
      orders.process(async (job) => {
        const [parcel] = await job.children("ship", [parcels.child("bad")]);
        const action = checks && parcel.state !== "done" ? "refund" : "mail";
        return await job.step(action, () => action);
      }, QUIET),
      parcels.process((job) => (shipments += 1, ship(job)), QUIET),
    ];
    const order = await orders.add(0);
    await failure(order.result(), "job_failed", "has not checked their outcomes");
    checks = true;
    await orders.retry(order.address);
    assertEquals([await order.result(), shipments], ["refund", 1]);
    await Promise.all(workers.map((worker) => worker.stop()));
  }));
