/** A parent reports its children and its last progress while it waits, and a step can be read in full. */

import { assert, assertEquals } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { run } from "../jobs/results/command_line.ts";
import { failure } from "../jobs/results/scenario.ts";
import { QUIET, releaseScenario } from "./releases.ts";

Deno.test("a watch sees children finish, die and get repaired, beside the last progress", () =>
  releaseScenario(async ({ client, orders, deploy, wait }) => {
    const parts = client.queue("parts", { retries: 0 });
    let isBroken = true;
    const worker = parts.process(async ({ data }) => {
      await wait(1_000 * data);
      if (data === 2) throw new PermanentError("refused");
      if (data === 3 && isBroken) throw new Error("broken");
    }, { ...QUIET, concurrency: 6 });
    await deploy(1, async (job) => {
      job.progress({ phase: "parts" });
      const outcomes = await job.children("all", [1, 2, 3, 4, 5, 6].map((n) => parts.child(n)));
      return outcomes.map(({ state }) => state);
    });
    const job = await orders.add(1);
    const seen = new Set();
    for await (const { state, children, progress } of job.watch()) {
      if (state !== "suspended") continue;
      assertEquals([children.total, progress], [6, { phase: "parts" }]);
      seen.add(`${children.done}+${children.dead}`);
      if (children.done + children.dead < 6 || !isBroken) continue;
      isBroken = false;
      await parts.retry({ state: "dead" }, { onWarning() {} });
    }
    for (const counts of ["0+0", "1+0", "1+1", "4+2", "4+1"]) assert(seen.has(counts), counts);
    assertEquals(await job.result(), ["done", "dead", "done", "done", "done", "done"]);
    assertEquals("children" in await job.status(), false);
    await worker.stop();
  }));

Deno.test("more than 1,000 children make their parent dead at once", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, (job) => job.children("all", Array(1_001).fill(orders.child(1))));
    const job = await orders.add(1);
    const { attempts } = await failure(job.result(), "job_failed", "the limit is 1,000 at once");
    assertEquals(attempts, 1);
  }));

Deno.test("the value of one step can be read in full, although the timeline omits it", () =>
  releaseScenario(async ({ world, orders, deploy, reaches }) => {
    const draft = "é".repeat(1_500_000);
    await deploy(1, async (job) => {
      await job.step("draft", () => ({ draft }));
      await job.step("count", () => 7);
      await job.waitFor("approved");
    });
    const job = await orders.add(1, { id: "a" });
    await reaches(job, "suspended");
    assertEquals((await job.timeline()).steps[0].omittedBytes > 3_000_000, true);
    assert((await job.stepValue("draft")).draft === draft);
    assertEquals(await job.stepValue("count"), 7);
    assertEquals((await run(world, "job show orders --id a --step count")).trim(), "7");
    await failure(job.stepValue("approved"), "no_such_step");
    await job.signal("approved");
    await job.result();
    await failure(job.stepValue("count"), "no_such_step", "history");
  }));
