/** A handler that forgets `await` or `return` cannot complete a job whose work has not been done. */

import { assertEquals, assertMatch } from "@std/assert";
import { Client, PermanentError, StepError } from "../../../lib/client/mod.ts";
import { runJob } from "../../../lib/client/testing/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";
import { messagesIn } from "./observations.ts";

const unconnected = Client.unconnected({ bootstrap: ["127.0.0.1:1"] });
const run = (handler, retries = 2) => runJob(unconnected.queue("q", { retries }), handler, 0);
const decline = () => Promise.reject(new PermanentError("declined"));

const FORGETFUL = {
  "a bare call": (job, work) => void job.step("mail", work),
  "a call with then": (job, work) => void job.step("mail", work).then(() => {}),
  "an async callback": (job, work) => [1].forEach(async () => await job.step("mail", work)),
  "a call before a step": (job, work) => (job.step("mail", work), job.step("other", () => {})),
  "a call before a wait": (job, work) => (job.step("mail", work), job.sleep("nap", 1)),
};

for (const [name, forget] of Object.entries(FORGETFUL)) {
  Deno.test(`a step that is left behind is retried, or makes its job dead: ${name}`, async () => {
    let tries = 0;
    const flaky = () => ++tries < 3 ? Promise.reject(new Error("503")) : "sent";
    const retried = await run((job) => forget(job, flaky));
    assertEquals([retried.state, retried.steps.mail], ["done", "sent"]);
    for (const work of [decline, () => Promise.reject(new Error("503"))]) {
      const { state, errors } = await run((job) => forget(job, work));
      assertEquals([state, errors.at(-1).step], ["dead", "mail"]);
    }
  });
}

Deno.test("a return waits for slow steps, and for those that follow them", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("out");
    const queue = client.queue("q");
    const worker = queue.process((job) =>
      ["a", "b"].forEach(async (name) => {
        await job.step(name, () => wait(40_000));
        await job.step(`${name} mail`, ({ send }) => send("out", name));
      })
    );
    await (await queue.add(0)).result({ timeoutMs: 60_000 });
    await wait(1_000);
    assertEquals((await messagesIn(client, "out")).toSorted(), ["a", "b"]);
    await worker.stop();
  }));

Deno.test("a branch that reaches a wait after the return fails the attempt", async () => {
  const handler = (job) => void job.step("a", () => 1).then(() => job.waitFor("approved"));
  const { state, errors } = await run(handler, 0);
  assertMatch(`${state} ${errors}`, /^dead .*returned during wait "approved"/);
});

Deno.test("a failure that the handler has dealt with, or has raced, lets the job finish", async () => {
  const handlers = [
    (job) => void job.step("optional", decline).catch(() => {}),
    (job) => Promise.any([job.step("slow", decline), job.step("quick", () => 1)]),
    async (job) => {
      const [first, second] = ["a", "b"].map((name) => job.step(name, decline));
      try {
        return [await first, await second];
      } catch {
        await job.step("undo", () => 1);
        await job.sleep("replay", 1);
      }
    },
  ];
  for (const handler of handlers) assertEquals((await run(handler)).state, "done");
});

Deno.test("job.retry retries the job, whatever the handler returns", async () => {
  const retries = [
    (job) => void job.retry(),
    (job) => job.step("a", () => void job.retry()),
    (job) => void job.step("a", () => void job.retry()),
    (job) => void (job.step("a", () => 1), job.retry()),
  ];
  for (const retry of retries) {
    let runs = 0;
    const { result } = await run(async (job) => {
      if ((runs += 1) === 1) await retry(job);
      else job.waive("a");
      return runs;
    });
    assertEquals(result >= 2, true, String(retry));
  }
});

class CardDeclined extends PermanentError {
  constructor(readonly code: unknown) {
    super("declined");
  }
}

Deno.test("a StepError has the name of its class and its code in every run", () =>
  smallScenario(async ({ client }) => {
    const errors = [
      [new CardDeclined("no_funds"), "CardDeclined", "no_funds"],
      [new CardDeclined(402), "CardDeclined", 402],
      [new CardDeclined({ nested: true }), "CardDeclined", undefined],
      [Object.assign(new CardDeclined(), { name: "Chosen" }), "Chosen", undefined],
      [Object.assign(new TypeError("x"), { code: "ECONNRESET" }), "TypeError", "ECONNRESET"],
    ];
    const seen = errors.map(() => new Set());
    const queue = client.queue("q", { retries: 1, backoffMs: 10 });
    const worker = queue.process(async (job) => {
      const charge = job.step("charge", () => Promise.reject(errors[job.data][0]), { retries: 0 });
      // The retry of this step makes the run defer the other failure.
      const mail = job.step("mail", () => job.attempt > 1 || Promise.reject(new Error("503")));
      const error = await Promise.all([charge, mail]).catch((thrown) => thrown);
      seen[job.data].add(JSON.stringify([error instanceof StepError, error.name, error.code]));
      await job.sleep("replay", 100);
    }, { onError() {} });
    await Promise.all(errors.map(async (_, at) => await (await queue.add(at)).result()));
    const expected = errors.map(([, name, code]) => new Set([JSON.stringify([true, name, code])]));
    assertEquals(seen, expected);
    await worker.stop();
  }));

Deno.test("runJob takes and shows the code of a failure", async () => {
  const handler = (job) => job.step("charge", () => 1).catch(({ name, code }) => [name, code]);
  const failures = { charge: new CardDeclined(402) };
  const ended = await runJob(unconnected.queue("q"), handler, 0, { failures });
  assertEquals([ended.result, ended.failures.charge.code], [["CardDeclined", 402], 402]);
});
