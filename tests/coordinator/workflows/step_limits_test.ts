/** These tests reach the limits of job records and of the outbox, and read what `explain` says. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { CoordinatorOutbox } from "../../../lib/coordinator/workflows/outbox/outbox.ts";
import { OutboxSender } from "../../../lib/coordinator/workflows/outbox/outbox_sender.ts";
import { StepLimits } from "../../../lib/coordinator/workflows/step_limits.ts";
import { WAKE_SIGNAL } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { failure } from "../jobs/results/scenario.ts";
import { messagesIn, untilState } from "./observations.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/server_limits.ts";

const LIMIT_BYTES = 100_000;
const LARGE = "x".repeat(9_000);
const ONE_AT_A_TIME = { concurrency: 1, onError() {} };
/** A group that shares its coordinator partition, and therefore its limits, with `a`. */
const NEIGHBOUR = Array.from({ length: 200 }, (_, at) => `b${at}`)
  .find((name) => coordinatorPartitionOf(name) === coordinatorPartitionOf("a"))!;

async function limited(test, limits = { jobRecordsBytes: LIMIT_BYTES }): Promise<void> {
  const world = await World.start(1, {
    ...{ managers: 1, brokers: 1, heartbeatMs: 200, electionTimeoutMs: 1_000 },
    ...{ retentionEveryMs: 2_000, segmentBytes: 2 ** 22, limits },
  });
  const { client } = world;
  const findings = async () => {
    const [status] = await readStatus(client.managers.request.bind(client.managers));
    const contacts = await readContacts(status, client.askServer.bind(client), 5_000);
    return explainJobs(evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) }));
  };
  const codes = async () => (await findings()).map(({ code }) => code);
  const wait = (ms: number) => sleep(client.clock, ms);
  await world.settle(test({ client, findings, codes, wait }));
}

async function addJobs(queue, count: number, options = {}) {
  const jobs = [];
  while (jobs.length < count) jobs.push(await queue.add(jobs.length, options));
  return jobs;
}

Deno.test("at three quarters of the limit, children overtake fresh parents, and everything ends", () =>
  limited(async ({ client, codes, wait }) => {
    const queue = client.queue("a", { steps: true });
    const parents = await addJobs(queue, 30);
    const worker = queue.process(async (job) => {
      if (job.parent !== null) return job.data;
      await job.step("large", () => LARGE);
      await job.waitFor("go");
      return (await job.children("part", [queue.child(job.data)]))[0].result;
    }, { concurrency: 1 });
    await wait(2_000);
    const { suspended, ready } = await queue.counts();
    // Three quarters of the limit hold eight records, and jobs that are already delivered still run.
    assert(suspended >= 8 && suspended <= 10 && ready === 30 - suspended, `${suspended}`);
    assertEquals(await codes(), ["job_records_large"]);
    await parents[0].signal("go");
    assertEquals(await parents[0].result(), 0);
    for (const parent of parents.slice(1)) await parent.signal("go");
    assertEquals(await Promise.all(parents.map((job) => job.result())), [...parents.keys()]);
    assertEquals(await codes(), []);
    await worker.stop();
  }));

Deno.test("an ordered group keeps the limit although it has dead, delayed and keyless children", () =>
  limited(async ({ client, wait }) => {
    const queue = client.queue("a", { steps: true, ordered: true });
    const first = await queue.add("first");
    let mostBytes = 0;
    let open = 0;
    const handler = async (job) => {
      if (job.data === "dead") throw new PermanentError("it broke");
      if (job.parent !== null) return;
      if (job.data === "first") {
        const later = queue.child("later", { key: "later", delayMs: 1e9 });
        return await job.children("parts", [queue.child("dead", { key: "dead" }), later]);
      }
      await job.step("large", () => {
        mostBytes = Math.max(mostBytes, (open += 1) * LARGE.length);
        return LARGE;
      });
      await job.children("part", [queue.child(0, { delayMs: 1_000 })]);
      open -= 1;
    };
    const worker = queue.process(handler, { ...ONE_AT_A_TIME, prefetch: 0 });
    await untilState(first, "suspended");
    await wait(500);
    await queue.pause();
    const parents = [];
    for (let key = 0; key < 25; key += 1) parents.push(await queue.add(0, { key: `${key}` }));
    await queue.resume();
    await Promise.all(parents.map((job) => job.result()));
    assert(mostBytes <= LIMIT_BYTES, `${mostBytes}`);
    await worker.stop();
  }));

Deno.test("children with keys overtake a long backlog at the limit, but no job with their key", () =>
  limited(async ({ client }) => {
    const queue = client.queue("a", { steps: true, ordered: true });
    const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
    const parents = [];
    for (const key of keys) parents.push(await queue.add({ childKey: key }));
    // These are more than the jobs whose keys are checked ahead of their delivery.
    const others = Array.from({ length: 1_100 }, (_, at) => `other${at}`);
    await queue.addMany([...others, ...keys, ...keys].map((key, at) => ({ data: { at }, key })));
    const runs = new Map(keys.map((key) => [key, []]));
    let [open, mostOpen] = [0, 0];
    const worker = queue.process(async (job) => {
      const { childKey, at = "child" } = job.data;
      if (childKey === undefined) return void runs.get(job.key)?.push(at);
      await job.step("large", () => {
        mostOpen = Math.max(mostOpen, open += 1);
        return LARGE;
      });
      await job.children("part", [queue.child({}, { key: childKey })]);
      open -= 1;
    }, { ...ONE_AT_A_TIME, prefetch: 0 });
    for (const parent of parents.slice(0, 15)) await parent.result();
    await worker.stop();
    assert(mostOpen * LARGE.length <= LIMIT_BYTES, `${mostOpen}`);
    for (const [at, key] of keys.slice(0, 15).entries()) {
      assertEquals(runs.get(key), [1_100 + at, 1_130 + at, "child"]);
    }
  }));

Deno.test("at the limit, a child in an ordered group gets its key from a fresh job", () =>
  limited(async ({ client }) => {
    const queue = client.queue("a", { steps: true, ordered: true });
    const [parent, holder] = [await queue.add("parent"), await queue.add(0, { key: "k" })];
    const worker = queue.process(async (job) => {
      if (job.data !== "parent") return;
      for (const name of "abcdefghijkl") await job.step(name, () => LARGE);
      return (await job.children("part", [queue.child(0, { key: "k" })]))[0].state;
    }, { concurrency: 1, prefetch: 0 });
    assertEquals([await parent.result(), await holder.result()], ["done", undefined]);
    await worker.stop();
  }));

Deno.test("at the limit, a child with a key starts after its group has ceased to be ordered", () =>
  limited(async ({ client, wait }) => {
    const queue = client.queue("a", { steps: true, ordered: true });
    const parent = await queue.add(0);
    const worker = queue.process(async (job) => {
      if (job.parent !== null) return;
      for (const name of "abcdefghi") await job.step(name, () => LARGE);
      await job.children("part", [queue.child(0, { key: "k", delayMs: 15_000 })]);
    });
    await wait(1_000);
    assertEquals((await queue.counts()).delayed, 1);
    await queue.configure({ ordered: false });
    await parent.result({ timeoutMs: 30_000 });
    await worker.stop();
  }));

Deno.test("at the limit, dead jobs that are retried get their keys from the withheld jobs", () =>
  limited(async ({ client, wait }) => {
    const queue = client.queue("a", { steps: true, ordered: true });
    const jobs = [];
    for (let at = 0; at < 21; at += 1) jobs.push(await queue.add(at, { key: `${at % 3}` }));
    const [finished, running] = [[[], [], []], new Set()];
    let isBroken = true;
    const worker = queue.process(async (job) => {
      await job.step("large", () => LARGE);
      if (isBroken) throw new PermanentError("it broke");
      if (running.has(job.key)) throw new PermanentError("two jobs have the key");
      running.add(job.key);
      await wait(20);
      running.delete(job.key);
      finished[job.key].push(job.data);
    }, { concurrency: 3, prefetch: 0, onError() {} });
    await wait(2_000);
    const { dead, ready } = await queue.counts();
    // The ninth record passes three quarters of the limit, when three more jobs may be running.
    assert(dead >= 9 && dead <= 12 && ready === 3, `${dead} dead, ${ready} ready`);
    isBroken = false;
    await queue.retry({ state: "dead" });
    await Promise.all(jobs.map((job) => job.result({ timeoutMs: 20_000 })));
    await worker.stop();
    // Once there is room again, a retried job waits behind those that have asked for its key.
    const fresh = finished.map((list) => list.filter((at) => at >= 12));
    assertEquals(fresh, [[12, 15, 18], [13, 16, 19], [14, 17, 20]]);
    assertEquals([finished.map(([first]) => first), finished.flat().length], [[0, 1, 2], 21]);
  }));

Deno.test("at the limit, early signals are refused, running jobs store their steps, and dead jobs are named", () =>
  limited(async ({ client, findings, wait }) => {
    const queue = client.queue("a", { steps: true });
    const [waiting, ...others] = await addJobs(queue, 4);
    const worker = queue.process(async (job) => {
      if (job.data === 0) return (await job.waitFor("go")).value;
      await job.sleep("first", 1_000);
      for (const name of "abcde") await job.step(name, () => LARGE);
      throw new PermanentError("it broke");
    }, ONE_AT_A_TIME);
    await wait(3_000);
    for (const job of others) assertEquals((await job.timeline()).steps.length, 6);
    await failure(waiting.signal("later", 1), "storage_full", "see trilog explain");
    assertEquals([await waiting.signal("go", 2), await waiting.result()], [true, 2]);
    const { fact, command } = (await findings()).find(({ code }) => code === "job_records_full");
    assertMatch(fact, /used 13\d% of .* dead jobs hold 13\d ?KiB/);
    assertMatch(command, /job list a --state dead/);
    await queue.cancel({ state: "dead" });
    assertEquals((await findings()).filter(({ code }) => code === "job_records_full"), []);
    await worker.stop();
  }));

Deno.test("at the limit, the wake signal still ends a sleep", () =>
  limited(async ({ client }) => {
    const queue = client.queue("a", { steps: true });
    const job = await queue.add(0);
    const worker = queue.process(async (job) => {
      for (const name of "abcdefghijkl") await job.step(name, () => LARGE);
      await job.sleep("long", 1e9);
      return "awake";
    }, ONE_AT_A_TIME);
    await untilState(job, "suspended");
    await failure(job.signal("early"), "storage_full");
    assertEquals([await job.signal(WAKE_SIGNAL), await job.result()], [true, "awake"]);
    await worker.stop();
  }));

Deno.test("signals that fill the records before any job has started do not keep the jobs from starting", () =>
  limited(async ({ client }) => {
    const queue = client.queue("a", { steps: true });
    const jobs = await addJobs(queue, 12);
    for (const job of jobs.slice(0, 11)) await job.signal("go", LARGE);
    await failure(jobs[11].signal("go", LARGE), "storage_full");
    const worker = queue.process(async (job) => (await job.waitFor("go")).value.length);
    for (const job of jobs.slice(0, 11)) assertEquals(await job.result(), LARGE.length);
    await worker.stop();
  }));

Deno.test("a queue whose jobs call no step keeps running while its neighbour fills the limit", () =>
  limited(async ({ client, codes, wait }) => {
    const [queue, mail] = [client.queue("a"), client.queue(NEIGHBOUR)];
    await queue.add(0);
    const filling = queue.process(async (job) => {
      for (let step = 0; step < 12; step += 1) await job.step(`large ${step}`, () => LARGE);
      await job.waitFor("go");
    });
    await wait(2_000);
    assert((await codes()).includes("job_records_full"));
    const worker = mail.process(({ data }) => data);
    const jobs = await addJobs(mail, 5);
    assertEquals(await Promise.all(jobs.map((job) => job.result())), [0, 1, 2, 3, 4]);
    await Promise.all([filling.stop(), worker.stop()]);
  }));

Deno.test("two groups that grow in turn leave room for signals", () =>
  limited(async ({ client, wait }) => {
    const queues = ["a", NEIGHBOUR].map((name) => client.queue(name, { steps: true }));
    const [[first]] = await Promise.all(queues.map((queue) => addJobs(queue, 40)));
    const workers = queues.map((queue) =>
      queue.process(async (job) => {
        await job.step("medium", () => LARGE.slice(0, 2_000));
        await job.waitFor("go");
      }, ONE_AT_A_TIME)
    );
    await wait(5_000);
    for (const queue of queues) assert((await queue.counts()).ready > 0);
    assertEquals(await first.signal("go"), true);
    await first.result();
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

/** Makes every append to a topic fail until the result is disposed. */
function refuseAppends(topic: string): Disposable {
  const { append } = OutboxSender.prototype;
  OutboxSender.prototype.append = function (queue) {
    return queue.target.topic === topic
      ? Promise.reject(new Error("unavailable"))
      : append.call(this, queue);
  };
  return { [Symbol.dispose]: () => OutboxSender.prototype.append = append };
}

Deno.test("a full outbox stops only the group that fills it, and loses no message", () =>
  limited(async ({ client, findings, codes, wait }) => {
    for (const topic of ["stuck", "fine"]) await client.createTopic(topic);
    // With a concurrency limit, the worker prefetches no jobs.
    const [full, other] = [client.queue("a", { concurrency: 1 }), client.queue(NEIGHBOUR)];
    const workers = [
      full.process((job) => job.send("stuck", `${job.data} `.padEnd(250_000)), ONE_AT_A_TIME),
      other.process((job) => job.send("fine", job.data)),
    ];
    let jobs;
    {
      using _ = refuseAppends("stuck");
      jobs = await addJobs(full, 75);
      await wait(65_000);
      assertEquals((await full.counts()).ready, 7);
      await (await other.add(1)).result();
      assertEquals(await codes(), ["outbox_full", "outbox_failing"]);
      assertMatch((await findings())[1].text, /^Jobs of queue a .* send to stuck for 1m/);
    }
    await jobs.at(-1).result();
    await wait(6_000);
    const sent = (await messagesIn(client, "stuck")).map((text) => parseInt(text.replace('"', "")));
    assertEquals([sent, await messagesIn(client, "fine")], [[...jobs.keys()], ["1"]]);
    assertEquals(await codes(), []);
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("the cancellation of many jobs waits until the outbox has room for their outcomes", () =>
  limited(async ({ client, wait }) => {
    const queue = client.queue("a", { steps: true, outcomes: "stuck", concurrency: 1 });
    const worker = queue.process((job) => job.send("stuck", "x".repeat(250_000)), ONE_AT_A_TIME);
    let cancelled;
    {
      using _ = refuseAppends("stuck");
      const jobs = await addJobs(queue, 75);
      await wait(3_000);
      await worker.stop();
      await queue.cancel(jobs.at(-1).address);
      cancelled = queue.cancel({ state: "ready" });
      await wait(1_000);
      assertEquals((await queue.counts()).cancelled, 1);
    }
    assert(await cancelled > 1);
    assertEquals((await queue.counts()).ready, 0);
  }));

Deno.test("two groups that fill the outbox are both stopped", () => {
  const groupBytes = new Map([["a", 0.7 * DEFAULT_LIMITS.outboxBytes], [
    "b",
    0.6 * DEFAULT_LIMITS.outboxBytes,
  ]]);
  const machine = {
    outbox: { groupBytes, bytes: 1.3 * DEFAULT_LIMITS.outboxBytes },
    records: { bytes: 0 },
  };
  const limits = new StepLimits({ ...machine, limits: DEFAULT_LIMITS });
  assertEquals(
    ["a", "b", "c"].map((name) => limits.pressureOn({ name, settings: { steps: true } })),
    ["outbox_full", "outbox_full", null],
  );
});

Deno.test("messages for a deleted topic are reported until their group is deleted", () =>
  limited(async ({ client, findings, codes, wait }) => {
    await client.createTopic("gone");
    const queue = client.queue("a", { steps: true });
    const worker = queue.process((job) => job.send("gone", 1));
    {
      using _ = refuseAppends("gone");
      await (await queue.add(1)).result();
      await client.deleteTopic("gone", { acceptLoss: true });
    }
    await wait(8_000);
    const [{ text, fact }] = await findings();
    assertMatch(`${text} ${fact}`, /topic gone was deleted .* dropped 1 message$/);
    await worker.stop();
    await client.jobs("a").delete();
    assertEquals(await codes(), []);
  }));

Deno.test("the outbox remembers only the latest groups that have dropped messages", () => {
  const outbox = new CoordinatorOutbox();
  for (let at = 0; at < 150; at += 1) {
    outbox.add({ sender: `g${at}`, topic: "t", key: null, value: null, headers: [], child: null });
    outbox.drop("t", 1, at);
  }
  const { dropped } = outbox;
  assertEquals([dropped.size, dropped.has("g49"), dropped.has("g50")], [100, false, true]);
});

Deno.test("suspended jobs are neither a backlog, nor stuck keys, nor outnumbered by failures", () =>
  limited(async ({ client, codes, wait }) => {
    const queue = client.queue("a", { steps: true, ordered: true, backoffMs: 10 });
    const worker = queue.process(async (job) => {
      if (job.attempt === 1 && job.data < 6) throw new Error("once");
      await job.waitFor("go");
    }, ONE_AT_A_TIME);
    await (await queue.add(9, { key: "k" })).status();
    await wait(6_000);
    await queue.add(9, { key: "k" });
    await untilState((await addJobs(queue, 8)).at(-1), "suspended");
    await wait(70_000);
    const { suspended, blocked, failedAttempts, oldestReadyAgeMs } = await queue.counts();
    assertEquals([suspended, blocked, failedAttempts, oldestReadyAgeMs], [9, 1, 6, null]);
    assertEquals(await codes(), []);
    await worker.stop();
  }));

Deno.test("parents that fill the job table get their children, and their backlog shares spans", () =>
  limited(async ({ client, wait }) => {
    const queue = client.queue("a", { steps: true });
    const parents = [];
    for (let number = 0; number < 16; number += 1) {
      parents.push(await queue.add(number, { priority: number % 2 === 0 ? "high" : "low" }));
      await queue.counts();
    }
    const { unscanned } = await queue.counts();
    assertEquals(unscanned, 12);
    const released = Promise.withResolvers();
    const worker = queue.process(async (job) => {
      if (job.parent !== null) return job.data;
      if (job.data > 0) await released.promise;
      return (await job.children("part", [queue.child(job.data)]))[0].result;
    }, { concurrency: 1 });
    await wait(5_000);
    const { jobs } = await queue.list({ state: "ready" });
    const backlog = jobs.filter(({ data }) => data >= 4);
    assertEquals(backlog.map(({ priority }) => priority), Array(unscanned).fill("normal"));
    released.resolve();
    assertEquals(await Promise.all(parents.map((job) => job.result())), [...parents.keys()]);
    await worker.stop();
  }, { tableSpans: 4, copiedJobs: 1 }));

Deno.test("a child behind a full table starts when its parent's records withhold that table's jobs", () =>
  limited(async ({ client, wait }) => {
    const [queue, parts] = ["a", NEIGHBOUR].map((name) => client.queue(name, { steps: true }));
    // Only a group that has a record of its own is withheld.
    const firstWorker = parts.process((job) => job.waitFor("never"));
    await untilState(await parts.add("waits"), "suspended");
    await firstWorker.stop();
    for (let number = 0; number < 5; number += 1) {
      await parts.add(number, { priority: number % 2 === 0 ? "high" : "low" });
      await parts.counts();
    }
    assertEquals((await parts.counts()).unscanned, 2);
    const parent = await queue.add(0);
    const worker = queue.process(async (job) => {
      for (let at = 0; at < 12; at += 1) await job.step(`large ${at}`, () => LARGE);
      await job.children("part", [parts.child(0)]);
    });
    await untilState(parent, "suspended");
    const partWorker = parts.process(() => {});
    await wait(10_000);
    assertEquals([(await parent.status()).state, (await parts.counts()).ready], ["done", 0]);
    await Promise.all([worker.stop(), partWorker.stop()]);
  }, { tableSpans: 4, copiedJobs: 1, jobRecordsBytes: LIMIT_BYTES }));
