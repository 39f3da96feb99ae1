/** These tests check the signal that ends a sleep or a timeout early. */

import { assertEquals } from "@std/assert";
import { MAX_STEPS, WAKE_SIGNAL } from "../../../lib/protocol/mod.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";

const DAY_MS = 86_400_000;

Deno.test("each wake signal ends one wait with a deadline, and other waits leave it stored", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    let runs = 0;
    const worker = queue.process(async (job) => {
      runs += 1;
      await job.sleep("first", DAY_MS);
      const late = await job.waitFor("late", { timeoutMs: DAY_MS });
      await job.waitFor("go");
      await job.sleepUntil("second", client.clock.wallMs() + DAY_MS);
      return [late, await job.waitFor("last", { timeoutMs: DAY_MS })];
    });
    const job = await queue.add(1);
    const waitAfter = async (signal: string) => {
      assertEquals(await job.signal(signal), true);
      await wait(2_000);
      return (await job.timeline()).steps.find(({ endedAtMs }) => endedAtMs === null).name;
    };
    await untilState(job, "suspended");
    assertEquals(await waitAfter(WAKE_SIGNAL), "late");
    assertEquals(await waitAfter(WAKE_SIGNAL), "go");
    assertEquals([await waitAfter(WAKE_SIGNAL), runs], ["go", 3]);
    assertEquals(await waitAfter("go"), "last");
    assertEquals((await job.timeline()).steps.map(({ name }) => name), [
      ...["trilog-wake 0", "first", "trilog-wake 2", "late"],
      ...["go", "trilog-wake 5", "second", "last"],
    ]);

    // A signal that the wait accepts wins against the early timeout.
    await queue.pause();
    await job.signal(WAKE_SIGNAL);
    await job.signal("last", 7);
    await queue.resume();
    assertEquals(await job.result(), [null, { name: "last", value: 7 }]);
    await worker.stop();
  }));

Deno.test("a job without room for another step ignores the wake signal and survives", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const worker = queue.process(async (job) => {
      const names = Array.from({ length: MAX_STEPS - 1 }, (_, at) => String(at));
      await Promise.all(names.map((name) => job.step(name, () => {})));
      await job.sleep("last", 5_000);
      return "rested";
    });
    const job = await queue.add(1);
    await untilState(job, "suspended");
    await job.signal(WAKE_SIGNAL);
    await wait(1_000);
    assertEquals((await job.status()).state, "suspended");
    assertEquals(await job.result(), "rested");
    await worker.stop();
  }));
