/** These tests check the jitter that spreads the retries of jobs. */

import { assert, assertEquals } from "@std/assert";
import { backoffAfter } from "../../../lib/coordinator/jobs/failures/retries.ts";
import { smallScenario } from "./results/scenario.ts";

const SETTINGS = { backoffMs: 8_000, longestBackoffMs: 17_000 };
const backoffsOf = (attempts, first) =>
  Array.from({ length: 1_600 }, (_, at) => backoffAfter(SETTINGS, attempts, first + at));

Deno.test("jitter adds up to a quarter within the longest backoff, and adjacent jobs share it", () => {
  for (const first of [0, 4_000e12]) {
    const backoffs = backoffsOf(1, first);
    assert(backoffs.every((ms, at) => ms >= 8_000 && ms < 10_000 && ms === backoffs[at - at % 16]));
    assertEquals(new Set(backoffs.map((ms) => Math.floor(ms / 250))).size, 8);
    assert(backoffsOf(2, first).every((ms) => ms >= 16_000 && ms <= 17_000));
  }
});

Deno.test("jobs that fail together return at different times, unless they choose their delay", () =>
  smallScenario(async ({ client }) => {
    const spreadMsOf = async (name, options) => {
      const queue = client.queue(name, { backoffMs: 20_000 });
      const jobs = await queue.addMany(Array.from({ length: 128 }, (_, data) => ({ data })));
      const handler = (job) => job.attempt === 1 ? job.retry(options) : client.clock.monotonicMs();
      const worker = queue.process(handler, { concurrency: 128, onError() {} });
      const times = await Promise.all(jobs.map((job) => job.result()));
      await worker.stop();
      return Math.max(...times) - Math.min(...times);
    };
    const spreads = await Promise.all([spreadMsOf("a", {}), spreadMsOf("b", { in: 20_000 })]);
    assert(spreads[0] > 2_500 && spreads[1] < 1_500, `${spreads}`);
  }));
