/** These tests run the workers of two releases of an application on one queue. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { failure, scenario, schema, smallScenario } from "./scenario.ts";

const HOUR_MS = 3_600_000;
const QUIET = { onError() {} };
const kinds = (...known: string[]) => schema((kind) => known.includes(kind) ? kind : undefined);

function releasesOf(client, options) {
  return [kinds("welcome"), kinds("welcome", "invoice")]
    .map((input) => client.queue("mail", { input, retries: 0, ...options }));
}

Deno.test("an old worker leaves the jobs that it refuses to a new one, and costs them no attempt", () =>
  scenario(async ({ client, printed, wait }) => {
    const [old, current] = releasesOf(client, { invalidInputGraceMs: 600_000 });
    const workers = [old.process(() => "old")];
    const jobs = await current.addMany(Array.from({ length: 20 }, () => ({ data: "invoice" })));
    await wait(3_000);
    workers.push(current.process((job) => wait(200).then(() => job.attempt)));
    assertEquals(await Promise.all(jobs.map((job) => job.result())), jobs.map(() => 1));
    assertEquals(printed.length, 1);
    assertMatch(
      printed[0],
      /Job mail\/0\/0 was released .* invalid, and will be dead unless .* is wrong$/,
    );
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("a refused job dies with the validator's message once the grace after its due time is over", () =>
  scenario(async ({ client, wait }) => {
    const [old, current] = releasesOf(client, { invalidInputGraceMs: 6_000 });
    const worker = old.process(() => "old", QUIET);
    const job = await current.add("invoice", { delayMs: 8_000 });
    await wait(13_000);
    assert(["delayed", "ready", "running"].includes((await job.status()).state));
    await failure(job.result({ timeoutMs: 5_000 }), "job_failed", "n: is wrong");
    assertEquals((await old.get(job.address)).errors.length, 1);
    await worker.stop();
  }));

Deno.test("a refused job dies at once without a grace, or with a due time that cannot be right", () =>
  scenario(async ({ client }) => {
    assertThrows(() => releasesOf(client, { invalidInputGraceMs: -1 }), Error, "it is negative");
    for (
      const [options, aheadMs] of [[{ invalidInputGraceMs: 0 }, 0], [{
        invalidInputGraceMs: HOUR_MS,
      }, 2 * HOUR_MS]]
    ) {
      const [old] = releasesOf(client, options);
      const worker = old.process(() => "old", QUIET);
      await worker.ready;
      const producer = client.producer();
      const timestampMs = client.clock.wallMs() + aheadMs;
      const { offset } = await producer.send("mail", { value: '"invoice"', timestampMs });
      await failure(old.job(`mail/0/${offset}`).result({ timeoutMs: 5_000 }), "job_failed");
      await worker.stop();
    }
  }));

Deno.test("a job whose command is ended by the signal that stops its worker loses no attempt", () =>
  smallScenario(async ({ client, wait }) => {
    const videos = client.queue("videos", { retries: 0 });
    const convert = async (job) => {
      await wait(job.data.ms);
      // The worker handles its own signal only after the first command has ended.
      if (job.data.signal === "SIGINT") wait(10).then(() => old.stop());
      throw Object.assign(new Error("Command failed"), { signal: job.data.signal });
    };
    const old = videos.process(convert, { ...QUIET, concurrency: 4 });
    await old.ready;
    const [interrupted, terminated, crashed, early] = await videos.addMany([
      { data: { ms: 500, signal: "SIGINT" } },
      { data: { ms: 1_000, signal: "SIGTERM" } },
      { data: { ms: 1_000, signal: "SIGSEGV" } },
      { data: { ms: 0, signal: "SIGTERM" } },
    ]);
    await old.finished;
    const current = videos.process((job) => job.attempt);
    assertEquals([await interrupted.result(), await terminated.result()], [1, 1]);
    for (const job of [crashed, early]) await failure(job.result(), "job_failed", "Command failed");
    await current.stop();
  }));
