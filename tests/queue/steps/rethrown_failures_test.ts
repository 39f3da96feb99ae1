/** These tests retry a saga that has compensated and died, under the handler of another release. */

import { assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/queue/client/mod.ts";
import { smallScenario } from "../results/scenario.ts";

const REFUSAL = /^Cannot continue the job: .* step "check" .* `trilog job rerun`, or cancel it$/;
const REPEATED = /^a bug \(The failure of step "check" was stored in an earlier run.*job rerun`\)$/;
const fail = (error) => Promise.reject(error);
const bug = () => fail(new PermanentError("a bug"));

const saga = (end = fail, body = (_job, step) => step("check", bug)) => async (job, step) => {
  await step("charge");
  try {
    await body(job, step);
    await step("ship");
  } catch (error) {
    await step("refund");
    return await end(error);
  }
};
const rolledBack = saga(fail, () => {});

/** Runs one job for each pair of handlers, and retries it with the second once it is dead. */
async function retried({ client, wait }, pairs) {
  const orders = client.workflow("orders", { retries: 0 });
  const calls = pairs.map(() => []);
  let release = 0;
  orders.process(
    (job) =>
      pairs[job.data][release](job, (name, work = () => {}) =>
        job.step(name, () => {
          if (release === 1) calls[job.data].push(name);
          return work();
        })),
    { stopOnSignal: false, concurrency: pairs.length },
  );
  const jobs = await orders.addMany(pairs.map((_, data) => ({ data })));
  const endOf = async (job) => {
    for (;; await wait(100)) {
      const { state } = await job.status();
      if (state === "done") return state;
      if (state === "dead") return (await orders.get(job.address)).errors.at(-1).message;
    }
  };
  const firsts = await Promise.all(jobs.map(endOf));
  release = 1;
  assertEquals(await orders.retry({ state: "dead" }), pairs.length);
  return { firsts, ends: await Promise.all(jobs.map(endOf)), calls };
}

Deno.test("a job that has rethrown a stored failure dies under a handler that skips the step", () =>
  smallScenario(async (world) => {
    const parts = world.client.workflow("parts");
    const { ends, calls } = await retried(world, [
      [saga(), rolledBack],
      [saga(({ message }) => fail(new Error(`Order failed: ${message}`))), rolledBack],
      [saga(() => fail(new PermanentError("Order failed"))), rolledBack],
      [saga((cause) => fail(new Error("wrapped", { cause }))), rolledBack],
      [saga((error) => fail(new AggregateError([new Error("other"), error]))), rolledBack],
      [saga((cause) => fail(new Error("wrapped", { cause }))), () => "shipped"],
      [saga(), (_, step) => step("ship").catch(() => step("mail")).finally(() => step("log"))],
      [saga(), (_, step) => Promise.allSettled([step("charge"), step("ship"), step("mail")])],
      [saga(), (job, step) => job.save("shipped", 1).then(() => step("check"))],
      [saga(), (job, step) => job.sleep("pause", 1).then(() => step("check"))],
      [saga(), (job) => job.children("ship", [parts.child(1)])],
    ]);
    for (const end of ends) assertMatch(end, REFUSAL);
    assertEquals(calls.flat(), []);
  }));

Deno.test("an unchanged saga gets the same error, and its report and log line name the rerun", () =>
  smallScenario(async (world) => {
    const seen = [];
    const bodies = [
      (_, step) => step("check", bug),
      (job, step) => job.save("phase", 1).then(() => step("check", bug)),
      (job, step) => Promise.all([job.waitFor("never"), step("check", bug)]),
      (_, step) => Promise.all([step("a").then(() => step("b", bug)), step("check", bug)]),
    ];
    const handlers = bodies.map((body) => saga((error) => fail(seen.push(error) && error), body));
    const { firsts, ends, calls } = await retried(world, handlers.map((one) => [one, one]));
    assertEquals(firsts, Array(4).fill("a bug"));
    for (const end of ends) assertMatch(end, REPEATED);
    assertEquals([calls.flat(), seen.map(({ message }) => message)], [[], Array(8).fill("a bug")]);
    assertEquals(world.printed.filter((line) => line.endsWith(`retried: ${ends[0]}`)).length, 4);
  }));

Deno.test("a job goes on once it has received its failure, or if it has never rethrown it", () =>
  smallScenario(async (world) => {
    const catching = saga(() => "refunded");
    const { ends, calls } = await retried(world, [
      [saga(), catching],
      [saga(), (job, step) => catching(job, step).then(() => step("mail"))],
      [saga(), (job, step) => Promise.all([step("mail"), job.sleep("a", 1), catching(job, step)])],
      [(job, step) => catching(job, step).then(() => step("mail", bug)), rolledBack],
    ]);
    assertEquals([ends, calls], [Array(4).fill("done"), [[], ["mail"], ["mail"], ["ship"]]]);
  }));

Deno.test("an unchanged handler whose cursor has passed its rethrown failure goes on", () =>
  smallScenario(async (world) => {
    const resuming = (job, step) =>
      job.saved("is past") ? step("mail") : step("check", bug).catch(async (error) => {
        await job.save("is past", true);
        throw error;
      });
    const { ends, calls } = await retried(world, [[resuming, resuming]]);
    assertEquals([ends, calls], [["done"], [["mail"]]]);
  }));
