/** These tests run generated handlers with the TypeScript library. `generated/run.ts` explains them. */

import { assert, assertEquals } from "@std/assert";
import { IS_FULL_SWEEP, sweepSize } from "../../runner/sweeps.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { addWithoutVersion } from "./earlier_release.ts";
import { Interpreter, TOPIC } from "./generated/interpreter.ts";
import { RETRIES } from "./generated/judge.ts";
import { MemoryJob } from "./generated/memory_job.ts";
import { mistakesOf } from "./generated/mistakes.ts";
import { flattened, generateProgram, isRace } from "./generated/programs.ts";
import { inTypeScript, judgeCases, sampleOfCases, sweep } from "./generated/sweep.ts";
import { messagesIn } from "./observations.ts";

Deno.test("a sample of generated handlers does the same wherever it is interrupted", async () => {
  assertEquals((await judgeCases(inTypeScript, sampleOfCases(150))).problems, []);
});

Deno.test("a handler that has passed a failure and a hung step can wait", async () => {
  assertEquals((await sweep(inTypeScript, 3_770, 1)).problems, []);
});

if (IS_FULL_SWEEP) {
  Deno.test("5,000 generated handlers do the same wherever they are interrupted", async () => {
    assertEquals((await sweep(inTypeScript, 1, 5_000)).problems, []);
  });
}

Deno.test("few generated handlers make a mistake that the manual lists", () => {
  const bodies = Array.from({ length: 2_000 }, (_, seed) => generateProgram(seed).body);
  const share = bodies.filter((body) => mistakesOf(body).length > 0).length / bodies.length;
  assert(share < 0.08, `the share is ${share}`);
});

Deno.test("generated handlers do with a real coordinator what they do with the record in memory", async () => {
  // Either branch of a race may win, and a long wait would take the cluster too many events.
  const isComparable = ({ body }) =>
    mistakesOf(body).length === 0 && !flattened(body).some((one) => isRace(one) || one.ms > 100);
  const length = sweepSize({ sample: 100, full: 200 });
  const programs = Array.from({ length }, (_, seed) => generateProgram(seed)).filter(isComparable);
  const expected = await Promise.all(programs.map((program) => new MemoryJob(program, null).run()));
  await scenario(async ({ client, wait }) => {
    await client.createTopic(TOPIC);
    const [queue, parts] = ["q", "parts"].map((name) =>
      client.queue(name, { retries: RETRIES, backoffMs: 1 })
    );
    const around = {
      clock: client.clock,
      child: (input) => parts.child(input),
      signal: (job, name) => queue.job(job.address).signal(name, "yes"),
    };
    const interpreters = programs.map((program) => new Interpreter(program, null, around));
    const jobs = await addWithoutVersion(client, queue, programs.map((_, at) => at));
    const workers = [
      queue.process((job) => interpreters[job.data].handle(job), { concurrency: 100 }),
      parts.process((job) => job.data),
    ];
    const results = await Promise.all(jobs.map(async (job) => {
      for (;; await wait(200)) {
        const { state } = await job.status();
        if (state === "done") return await job.result();
        if (state === "dead") return null;
        if (state === "suspended") await job.signal("late", "yes").catch(() => {});
      }
    }));
    await wait(1_000);
    await Promise.all(workers.map((worker) => worker.stop()));
    const messages = [
      ...await messagesIn(client, TOPIC),
      ...(await messagesIn(client, "parts")).map((text) => JSON.parse(text)),
    ];
    assertEquals(results, expected.map(({ result }) => result));
    assertEquals(messages.toSorted(), expected.flatMap(({ messages }) => messages).toSorted());
  });
});
