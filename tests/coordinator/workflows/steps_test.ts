/** These tests check steps, cursors, sleeps and signals through the queue object. */

import { assert, assertEquals } from "@std/assert";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { failure, scenario } from "../jobs/results/scenario.ts";
import { messagesIn, untilState } from "./observations.ts";
import { addWithoutVersion, switchStepsOff } from "./earlier_release.ts";

const DAY_MS = 86_400_000;

Deno.test("a retry skips stored steps, each step has its own retries, and its messages are sent once", () =>
  scenario(async ({ client, wait }) => {
    await client.createTopic("events");
    const queue = client.queue("orders", { steps: true, retries: 1, backoffMs: 10 });
    const [runs, keys] = [[], new Set()];
    const worker = queue.process(async (job) => {
      job.send("events", "outside");
      const values = [];
      for (const name of ["a", "b", "c"]) {
        values.push(
          await job.step(name, ({ idempotencyKey }) => {
            keys.add(idempotencyKey);
            job.send("events", name);
            runs.push(`${name}${job.attempt}`);
            if (job.attempt === 1) throw new Error("once");
            return { at: new Date(0) };
          }),
        );
      }
      return values.map(({ at }) => typeof at);
    }, { onError() {} });
    assertEquals(await (await queue.add(1)).result(), ["string", "string", "string"]);
    assertEquals([runs, keys.size], [["a1", "a2", "b1", "b2", "c1", "c2"], 3]);
    await wait(1_000);
    assertEquals(await messagesIn(client, "events"), ["a", "b", "c", "outside"]);
    await worker.stop();
  }));

Deno.test("a failed step waits for its parallel steps, and a cursor keeps its last value", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true, backoffMs: 10 });
    const [added] = await addWithoutVersion(client, queue, [1]);
    const runs = [];
    const worker = queue.process(async (job) => {
      const visits = job.saved("visits") ?? 0;
      await job.save("visits", visits + 1);
      await Promise.all([
        job.step("slow", () => wait(500).then(() => runs.push("slow"))),
        job.step("failing", () => assert(visits === 2)),
      ]);
      return job.saved("visits");
    }, { onError() {} });
    assertEquals([await added.result(), runs], [3, ["slow"]]);
    await worker.stop();
  }));

Deno.test("a sleeping job holds no worker, costs no attempt, and neither expires nor is retried early", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    const queue = client.queue("q", { steps: true, retries: 0 });
    const seen = [];
    const worker = queue.process(async (job) => {
      try {
        await job.sleep("nap", job.data);
        await job.sleepUntil("past", new Date(1));
        return job.attempt;
      } finally {
        seen.push(job.data);
      }
    });
    const long = await queue.add(20_000, { expiresInMs: 5_000 });
    assertEquals(await (await queue.add(100)).result(), 1);
    const { suspended, delayed, running } = await queue.counts();
    assertEquals([suspended, delayed, running, seen], [1, 0, 0, [100]]);
    assertEquals(await queue.retry({ state: "delayed" }), 0);
    assertEquals((await queue.list({ state: "suspended" })).jobs.map(({ address }) => address), [
      long.address,
    ]);
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
    await wait(10_000);
    assertEquals((await long.status()).state, "suspended");
    assertEquals(await long.result(), 1);
    await worker.stop();
  }));

Deno.test("a wait suspends its job even if it is shorter than the round that stores it", () =>
  scenario(async ({ client, coordinatorOf }) => {
    const queue = client.queue("q");
    await queue.counts();
    const { broker } = coordinatorOf("q");
    const { replica } = broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));
    // Simulated code takes no time, so every reading of the clock advances it instead.
    const logTimeMs = replica.logTimeMs.bind(replica);
    let spentMs = 0;
    replica.logTimeMs = () => logTimeMs() + (spentMs += 5);
    let runs = 0;
    const worker = queue.process(async (job) => {
      runs += 1;
      await job.sleep("nap", 1);
      await job.waitFor("paid", { timeoutMs: 1 });
    });
    await (await queue.add(1)).result();
    assertEquals(runs, 3);
    await worker.stop();
  }));

Deno.test("a signal may precede its wait, is consumed by it, and finds a job whose topic forgot the id", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    const job = await queue.add(1, { id: "order", uniqueForMs: 1_000 });
    assertEquals(await job.signal("yes", 1), true);
    const worker = queue.process(async (job) => [
      await job.waitFor("first", { signals: ["no", "yes"], timeoutMs: DAY_MS }),
      await job.waitFor("brief", { signals: ["yes"], timeoutMs: 100 }),
      await job.waitFor("yes"),
    ]);
    await wait(3_000);
    await failure(switchStepsOff(client, "q"), "group_not_empty", "Finish or cancel");
    assertEquals(await job.signal("other"), true);
    const { steps, signals } = await job.timeline();
    assertEquals(steps.map(({ name, signal, endedAtMs }) => [name, signal, endedAtMs === null]), [
      ["first", "yes", false],
      ["brief", null, false],
      ["yes", null, true],
    ]);
    assertEquals(signals.map(({ name }) => name), ["other"]);
    assertEquals(await queue.job({ id: "order" }).signal("yes", { by: "ann" }), true);
    assertEquals(await job.result(), [
      { name: "yes", value: 1 },
      null,
      { name: "yes", value: { by: "ann" } },
    ]);
    await failure(job.signal("yes"), "job_finished");
    await failure(queue.job({ id: "other" }).signal("yes"), "no_such_job");
    await switchStepsOff(client, "q");
    await worker.stop();
  }));

Deno.test("a dead job keeps its steps for a retry, and a value past a limit makes a job dead", () =>
  scenario(
    async ({ client }) => {
      const queue = client.queue("q", { steps: true, retries: 0 });
      const [runs, dead] = [[], []];
      let isBroken = true;
      const worker = queue.process(async (job) => {
        await job.step("first", () => runs.push(job.data));
        if (job.data === "large") {
          await job.step("value", () => "x".repeat(4_200_000)).catch(() => {});
        }
        for (let at = 0; job.data === "many"; at += 1) {
          await job.step(`${at}`, () => "x".repeat(60_000));
        }
        assert(!isBroken);
      }, { onError() {}, onDead: (_, { data }) => dead.push(data) });
      await failure((await queue.add("large")).result(), "job_failed", "limit of 4194304 bytes");
      await failure((await queue.add("many")).result(), "job_failed", "at most 1,000,000 bytes");
      const job = await queue.add("broken");
      await failure(job.result(), "job_failed");
      isBroken = false;
      await queue.retry(job.address);
      await job.result();
      await worker.stop();
      assertEquals([runs, dead], [["large", "many", "broken"], ["large", "many", "broken"]]);
    },
    undefined,
    { limits: { valueBytesPerJob: 1_000_000 } },
  ));

Deno.test("mistakes in a handler fail its attempt with an error that names them", () =>
  scenario(async ({ client }) => {
    await client.createTopic("q", { retentionMs: DAY_MS });
    const queue = client.queue("q", { steps: true, retries: 0 });
    const plain = client.queue("plain", { retries: 0 });
    const idle = plain.process((job) => job.step("a", () => 1).catch(() => {}), { onError() {} });
    await idle.ready;
    await switchStepsOff(client, "plain");
    const mistakes = {
      "used this name already": async (
        job,
      ) => [await job.step("a", () => 1), await job.sleep("a", 1)],
      "a step cannot wait": (job) => job.step("a", () => job.sleep("b", 1)),
      "Await one at a time": (job) => Promise.all([job.sleep("a", 1e6), job.sleep("b", 1)]),
      'returned during wait "forgotten"': (job) => void job.children("forgotten", [queue.child(1)]),
      'wait "limit": it is in a race': (job) =>
        Promise.race([job.step("a", () => 1), job.sleep("limit", 1e6)]),
      "begin wait: the first argument must be a name": (job) => job.sleep(100),
      "must be a queue, an event or the name": (job) => job.send({ name: "plain" }, 1),
      'the value of step "a"': (job) => job.step("a", () => new Set([1])),
      "retention time of queue q": (job) => job.sleep("a", DAY_MS),
      "queue plain does not have steps": (job) => job.children("a", [plain.child(1)]),
      "Cannot send the messages": (job) => job.send("missing", 1),
      "is internal": (job) => job.step("a", () => job.send("trilog.internal.groups", 1)),
    };
    const workers = [
      queue.process((job) => mistakes[job.data](job), { onError() {} }),
      idle,
    ];
    for (const text of Object.keys(mistakes)) {
      await failure((await queue.add(text)).result(), "job_failed", text);
    }
    await failure((await plain.add(1)).result(), "job_failed", "Restart the worker");
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("a worker that has lost its job stores no step, sends no message and cannot finish it", () =>
  scenario(async ({ client, wait }) => {
    await client.createTopic("events");
    const queue = client.queue("q", { steps: true, timeoutMs: 1_000, backoffMs: 10 });
    const errors = [];
    const worker = queue.process(async (job) => {
      if (await job.step("start", () => true) && errors.length === 0) {
        errors.push("late");
        await job.step("slow", () => wait(5_000)).catch(({ code }) => errors.push(code));
        return job.send("events", "stale");
      }
      await job.waitFor("go");
    }, { concurrency: 2, onError() {} });
    const job = await queue.add(1);
    await wait(8_000);
    await untilState(job, "suspended");
    assertEquals([errors, await messagesIn(client, "events")], [["late"], []]);
    await worker.stop();
  }));
