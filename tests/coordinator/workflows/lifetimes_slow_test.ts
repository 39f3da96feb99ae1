/** These tests check restarts, messages at the end, cancellations, timeouts and signal ids. */

import { assertEquals, assertMatch } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { failure } from "../jobs/results/scenario.ts";
import { QUIET, releaseScenario } from "./releases.ts";

/** Returns a queue whose jobs add their data to `effects`. */
function recorder(client, effects) {
  const queue = client.queue("removals");
  queue.process((job) => void effects.push(job.data), QUIET);
  return queue;
}

Deno.test("a restart keeps the id and the signals, renews the keys, and takes the next version", () =>
  releaseScenario(async ({ client, orders, deploy, effects, wait }) => {
    const [removals, keys, seen] = [recorder(client, effects), new Set(), []];
    const parts = client.workflow("parts");
    parts.process((job) => void keys.add(job.idempotencyKey), QUIET);
    const handler = async (job) => {
      await job.step("bill", ({ idempotencyKey, sendAtEnd }) => {
        keys.add(idempotencyKey);
        if (job.restarts === 0) sendAtEnd(removals, "end");
        return "x".repeat(250_000);
      });
      await job.children("parts", [parts.child(1)]);
      seen.push([job.data, job.version, (await job.waitFor("paid")).value]);
      if (job.data === 3) return;
      job.send(removals, `month ${job.data}`);
      await job.restart(job.data + 1);
    };
    await deploy(1, handler);
    const job = await orders.add(1, { id: "subscriber" });
    await wait(5_000);
    await deploy(2, handler);
    for (const id of ["a", "a", "b", "a", "c"]) {
      assertEquals(await job.signal("paid", id, { id }), true);
    }
    await orders.job({ id: "subscriber" }).result();
    assertEquals(await job.signal("paid", "c", { id: "c" }), true);
    await wait(3_000);
    assertEquals(seen, [[1, 1, "a"], [2, 2, "b"], [3, 2, "c"]]);
    assertEquals([keys.size, effects], [6, ["month 1", "month 2", "end"]]);
  }));

Deno.test("a burst of signals with ids stays within the limit", () =>
  releaseScenario(async ({ orders, deploy, reaches }) => {
    const worker = await deploy(1, (job) => job.waitFor("go"));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await worker.stop();
    await Promise.allSettled(
      Array.from({ length: 150 }, (_, at) => job.signal("go", at, { id: `${at}` })),
    );
    assertMatch(String((await job.timeline()).signals.length), /^10[01]$/);
    await failure(job.signal("go", 0, { id: "more" }), "storage_full", "at most 100 signals");
  }));

Deno.test("the repetitions of a signal that takes the last room succeed, even in its round", () =>
  releaseScenario(async ({ orders, deploy, reaches }) => {
    await deploy(1, (job) => job.sleep("rest", 3_600_000));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    const send = (id) => job.signal("go", 0, { id: `${id}` });
    await Promise.all(Array.from({ length: 98 }, (_, id) => send(id)));
    assertEquals(await Promise.all([98, 99, 99, 99].map(send)), [true, true, true, true]);
    assertEquals((await job.timeline()).signals.length, 100);
  }));

Deno.test("a dead job keeps its clean-up until it is removed, and refuses retries after ifDead", () =>
  releaseScenario(async ({ client, orders, deploy, effects, reaches, wait }) => {
    const removals = recorder(client, effects);
    await deploy(1, async (job) => {
      await job.step(
        "box",
        (step) => step.sendAtEnd(removals, job.data, { ifDead: job.data === "early" }),
      );
      throw new PermanentError("broken");
    });
    const jobs = await orders.addMany([{ data: "late" }, { data: "early" }]);
    for (const job of jobs) await reaches(job, "dead");
    assertEquals(await orders.retry({ state: "dead" }), 1);
    await wait(3_000);
    assertEquals(effects, ["early"]);
    await orders.cancel({ state: "dead" });
    await wait(3_000);
    assertEquals(effects, ["early", "late"]);
  }));

for (
  const how of [
    "directly",
    "in an ordered workflow",
    "through its parent",
    "in its last step",
    "in a loop",
  ]
) {
  Deno.test(`a job that is cancelled ${how} stores its running step before its clean-up`, () =>
    releaseScenario(async ({ client, orders, deploy, steps, effects, wait }) => {
      const removals = recorder(client, effects);
      await deploy(1, async (job) => {
        await job.step("name", (step) => step.sendAtEnd(removals, "remove"));
        await job.step("create", async () => {
          await wait(10_000);
          effects.push("create");
          while (how === "in a loop") await job.save("page", 1);
        });
        if (how !== "in its last step") await steps(job, "publish");
      });
      const parents = client.workflow("parents");
      parents.process((job) => job.children("order", [orders.child(1)]), QUIET);
      const queue = how === "through its parent" ? parents : orders;
      const job = await queue.add(1, { key: "k" });
      await wait(5_000);
      assertEquals(await queue.cancel(job.address), 1);
      await wait(15_000);
      assertEquals([effects, (await orders.counts()).cancelled], [["create", "remove"], 1]);
    }, { ordered: how.includes("ordered") }));
}

Deno.test("a step's timeout fails one try, and discards what its function does afterwards", () =>
  releaseScenario(async ({ client, orders, deploy, effects, wait }) => {
    const [removals, reasons] = [recorder(client, effects), []];
    await deploy(1, async (job) => {
      const slow = async ({ signal, send }) => {
        await wait(2_000);
        reasons.push(signal.reason.name);
        send(removals, "late");
        job.send(removals, "late too");
        await job.save("page", 1);
      };
      const error = await job.step("book", slow, { timeoutMs: 1_000 }).catch((error) => error);
      await job.step("undo", () => wait(3_000));
      return [error.name, error.mayHaveSucceeded];
    });
    assertEquals(await (await orders.add(1)).result(), ["TimeoutError", true]);
    await wait(3_000);
    assertEquals([reasons, effects], [Array(3).fill("TimeoutError"), []]);
  }));

Deno.test("a job that has restarted no longer expires", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, async (job) => {
      await job.sleep("month", 10_000);
      return job.data < 3 ? await job.restart(job.data + 1) : job.data;
    });
    const job = await orders.add(1, { expiresInMs: 5_000 });
    assertEquals(await job.result({ timeoutMs: 60_000 }), 3);
  }));
