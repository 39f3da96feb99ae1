/** These tests run workflows that have a version without a server. */

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { Client, PermanentError } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";

const client = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
const orders = client.workflow("orders", { version: 2, retries: 1 });

Deno.test("every queue and subscription has steps and a version, which defaults to 1", () => {
  const paid = client.event("paid");
  const ways = [
    (options) => client.queue("a", options),
    (options) => client.workflow("a", options),
    (options) => paid.subscription("ship", options),
    (options) => paid.workflow("ship", options),
  ];
  for (const declare of ways) {
    const accepted = [undefined, { steps: true }, { workflow: true }, { version: 3 }];
    assertEquals(accepted.map((options) => declare(options).declared.version), [1, 1, 1, 3]);
    assertThrows(() => declare({ version: 0 }), Error, "option version");
    for (const options of [{ steps: false }, { workflow: false }, { earlyDelivery: true }]) {
      assertThrows(() => declare(options), Error, "Remove the option");
    }
  }
});

Deno.test("mistakes fail the attempt before another step starts", async () => {
  const step = (job) => job.step("slow", () => 1);
  const mistakes = [
    [/inside another step/, (job) => job.step("outer", () => step(job))],
    [/outside a step/, (job) => job.save("page", 1)],
    [/in a race/, (job) => Promise.race([step(job), job.sleep("limit", 1)])],
    [
      /in a race/,
      (job) => Promise.race([step(job).then(String), job.waitFor("stop").then(() => 1)]),
    ],
    [
      /in a race/,
      (job) => Promise.race([step(job), (async () => void await job.waitFor("stop"))()]),
    ],
    [
      /in a race/,
      (job) => Promise.race([(async () => void await job.waitFor("stop"))(), step(job)]),
    ],
    [/a step cannot/, (job) => job.step("a", () => job.restart(1))],
    [/neither a delay/, (job) => job.step("a", (step) => step.sendAtEnd("t", 1, { delayMs: 5 }))],
  ];
  for (const [message, mistake] of mistakes) {
    const run = await runJob(orders, async (job) => {
      await mistake(job).catch(() => {});
      await job.step("act", () => true);
    }, 1);
    assertMatch(run.errors[0].message, message);
    assertEquals([run.state, run.steps.act], ["dead", undefined]);
  }
});

Deno.test("a wait may follow a race whose loser still runs, or run beside a race", async () => {
  const follows = async (job) => {
    const loser = Promise.withResolvers();
    const rival = async () => await job.step("fast", () => 1);
    await Promise.race([job.step("slow", () => loser.promise), rival()]);
    loser.resolve(2);
    await job.sleep("pause", 1);
  };
  const beside = async (job) => {
    const pause = async () => await job.sleep("pause", 1);
    await Promise.all([Promise.race([job.step("fast", () => 1), new Promise(() => {})]), pause()]);
  };
  for (const handler of [follows, beside]) {
    const { state, errors } = await runJob(orders, handler, 1);
    assertEquals([state, errors], ["done", []]);
  }
});

Deno.test("with a version, only permanent errors prove that a step had no effect", async () => {
  const verdict = async (queue, errors, options) => {
    const handler = (job) =>
      job.step("book", () => Promise.reject(errors.shift())).catch((error) =>
        error.mayHaveSucceeded
      );
    return (await runJob(queue, handler, 1, options)).result;
  };
  const mixed = () => [new Error("timed out"), new PermanentError("full")];
  assertEquals(await verdict(orders, [new PermanentError("full")]), false);
  assertEquals(await verdict(orders, mixed()), true);
  assertEquals(await verdict(orders, mixed(), { version: 0 }), false);
});

Deno.test("runJob follows restarts, and sends the messages of the end", async () => {
  const handler = async (job) => {
    await job.step("open", (step) => job.restarts || step.sendAtEnd("removals", "box"));
    if (await job.waitFor("paid", { timeoutMs: 1 })) await job.restart([...job.data, job.version]);
  };
  const signals = ["a", "a", "b"].map((id) => ({ name: "paid", id }));
  const run = await runJob(orders, handler, [], { signals, version: 1 });
  assertEquals([run.state, run.restarts, run.messages[0].value], ["done", [[1], [1, 2]], "box"]);
  const cut = await runJob(orders, handler, [], { signals, maxRestarts: 1 });
  assertEquals([cut.state, cut.messages, cut.endMessages.length], ["suspended", [], 1]);
});

Deno.test("runJob rejects a handler that cannot replay its own record", async () => {
  let count = 0;
  const handler = (job) => job.step(`try ${count++}`, () => {});
  await assertRejects(() => runJob(orders, handler, 1), Error, "would hold this job");
});

Deno.test("a given failure may have succeeded whenever the same error, if thrown, may have", async () => {
  for (const version of [2, 0]) {
    for (const error of [new Error("timeout"), new PermanentError("declined")]) {
      const handler = (job) =>
        job.step("book", () => Promise.reject(error)).catch((one) => one.mayHaveSucceeded);
      const given = await runJob(orders, handler, 1, { version, failures: { book: error } });
      assertEquals(given.result, (await runJob(orders, handler, 1, { version })).result);
    }
  }
});

Deno.test("a restart warns if its validator would convert a value twice", async () => {
  const warningsOf = async (convert) => {
    const input = { "~standard": { version: 1, validate: (one) => ({ value: convert(one) }) } };
    const lines = [];
    const { error } = console;
    console.error = (line) => lines.push(line);
    try {
      const plans = client.workflow("plans", { version: 1, input });
      const first = { price: 5, day: "2030-01-31" };
      await runJob(plans, (job) => job.restart(job.data), first, { maxRestarts: 1 });
    } finally {
      console.error = error;
    }
    return lines.join();
  };
  assertMatch(await warningsOf((one) => ({ price: one.price * 100 })), /changes .?state\.price/);
  assertEquals(await warningsOf((one) => ({ ...one, day: new Date(one.day), rest: 0 })), "");
});

Deno.test("runJob gives only a parent the result of a queue that keeps none", async () => {
  const parts = client.queue("parts", { keepResultsMs: 0 });
  assertEquals((await runJob(parts, () => "value", 1)).result, undefined);
  const parent = async (job) => (await job.children("all", [parts.child(1)]))[0].result;
  const run = await runJob(orders, parent, 1, { children: { parts: () => "value" } });
  assertEquals(run.result, "value");
});
