/** These tests check restarts, messages at the end, cancellations, timeouts and signal ids. */

import { assertEquals } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { failure } from "../jobs/results/scenario.ts";
import { QUIET, releaseScenario } from "./releases.ts";

/** Returns a queue whose jobs add their data to `effects`. */
function recorder(client, effects) {
  const queue = client.queue("removals");
  queue.process((job) => void effects.push(job.data), QUIET);
  return queue;
}

/** Returns a handler that restarts its job with the next number after `period`, up to number 3. */
function restarting(period) {
  return async (job) => {
    await period(job);
    return job.data < 3 ? await job.restart(job.data + 1) : job.data;
  };
}

Deno.test("a restart keeps the id of its job", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, restarting(() => {}));
    await orders.add(1, { id: "subscriber" });
    assertEquals(await orders.job({ id: "subscriber" }).result(), 3);
  }));

Deno.test("a restart makes room for new steps", () =>
  releaseScenario(async ({ orders, deploy }) => {
    await deploy(1, restarting((job) => job.step("bill", () => "x".repeat(250_000))));
    assertEquals(await (await orders.add(1)).result(), 3);
  }));

Deno.test("a restart keeps the signals that its job has not consumed", () =>
  releaseScenario(async ({ orders, deploy, effects }) => {
    const job = await orders.add(1);
    for (const value of ["a", "b", "c"]) await job.signal("paid", value, { id: value });
    await deploy(1, restarting(async (job) => effects.push((await job.waitFor("paid")).value)));
    await job.result();
    assertEquals(effects, ["a", "b", "c"]);
  }));

Deno.test("a signal with a consumed id succeeds without effect, after a restart and after the end", () =>
  releaseScenario(async ({ orders, deploy, effects, wait }) => {
    await deploy(1, restarting(async (job) => effects.push((await job.waitFor("paid")).value)));
    const job = await orders.add(1);
    for (const id of ["a", "a", "b", "a", "c", "c"]) {
      assertEquals(await job.signal("paid", id, { id }), true);
      await wait(2_000);
    }
    assertEquals([effects, await job.result()], [["a", "b", "c"], 3]);
  }));

Deno.test("a restart renews the idempotency keys of steps and children", () =>
  releaseScenario(async ({ client, orders, deploy }) => {
    const [keys, parts] = [new Set(), client.workflow("parts")];
    parts.process((job) => void keys.add(job.idempotencyKey), QUIET);
    const period = async (job) => {
      await job.step("bill", ({ idempotencyKey }) => void keys.add(idempotencyKey));
      await job.children("parts", [parts.child(1)]);
    };
    await deploy(1, restarting(period));
    await (await orders.add(1)).result();
    assertEquals(keys.size, 6);
  }));

Deno.test("a restart takes the version of the newest worker", () =>
  releaseScenario(async ({ orders, deploy, effects, reaches }) => {
    const handler = restarting(async (job) => {
      if (job.data === 1) await job.waitFor("paid");
      effects.push(job.version);
    });
    await deploy(1, handler);
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await deploy(2, handler);
    await job.signal("paid");
    await job.result();
    assertEquals(effects, [1, 2, 2]);
  }));

Deno.test("a restart sends the messages of its run, and keeps those for the end of the job", () =>
  releaseScenario(async ({ client, orders, deploy, effects, wait }) => {
    const removals = recorder(client, effects);
    const period = async (job) => {
      if (job.restarts === 0) await job.step("bill", (step) => step.sendAtEnd(removals, "end"));
      if (job.data < 3) job.send(removals, `month ${job.data}`);
    };
    await deploy(1, restarting(period));
    await (await orders.add(1)).result();
    await wait(3_000);
    assertEquals(effects, ["month 1", "month 2", "end"]);
  }));

/** Returns a job that waits for the signal `go`, and has no worker that could consume a signal. */
async function unattendedJob({ orders, deploy, reaches }) {
  const worker = await deploy(1, (job) => job.waitFor("go"));
  const job = await orders.add(1);
  await reaches(job, "suspended");
  await worker.stop();
  return job;
}

/** Sends 150 signals with different ids at once, and returns how many of them were accepted. */
async function acceptedOfBurst(job, name: string): Promise<number> {
  const outcomes = await Promise.allSettled(
    Array.from({ length: 150 }, (_, at) => job.signal(name, at, { id: `${name}${at}` })),
  );
  return outcomes.filter(({ status }) => status === "fulfilled").length;
}

Deno.test("a burst of signals with ids stays within the limit", () =>
  releaseScenario(async (world) => {
    const job = await unattendedJob(world);
    assertEquals(await acceptedOfBurst(job, "note"), 100);
    assertEquals((await job.timeline()).signals.length, 100);
    await failure(job.signal("note", 0, { id: "more" }), "storage_full", "at most 100 signals");
  }));

// A job that is full of other signals could otherwise never end its wait.
Deno.test("one signal that ends a wait is accepted beyond the limit", () =>
  releaseScenario(async (world) => {
    const job = await unattendedJob(world);
    await acceptedOfBurst(job, "note");
    assertEquals(await acceptedOfBurst(job, "go"), 1);
    assertEquals((await job.timeline()).signals.length, 101);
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
