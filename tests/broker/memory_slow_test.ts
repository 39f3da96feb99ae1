/**
 * These tests check what a cluster evicts, refuses, keeps doing and reports when a server has little
 * memory. The mix checks the bounds of results and errors under faults.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { MemoryBudget } from "../../lib/base/load/memory_budget.ts";
import { DEFAULT_LIMITS } from "../../lib/base/server_limits.ts";
import { rebalanceMethod } from "../../lib/protocol/mod.ts";
import { readFindings } from "../../lib/verify/sim/mix/findings.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { codeOf } from "./cluster.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const RESULT = "r".repeat(1_000);

async function start(budgets, shares, prepare?) {
  const brokers = budgets.length;
  const options = { managers: 1, brokers, retentionEveryMs: 500, memory: { budgets, shares } };
  const cluster = await VirtualCluster.start(1, options, undefined, prepare);
  const { program: { client }, deployment: { brokers: machines } } = cluster;
  const usedBytes = ({ broker }, share) =>
    [...broker.hosting.served()].reduce((sum, one) => sum + (one.tableBytes()[share] ?? 0), 0);
  const findings = async (prefix) =>
    (await cluster.settle(readFindings({ client })))
      .filter(({ code }) => code.startsWith(prefix)).map(({ text }) => text);
  /** Runs jobs one at a time, and returns their handles. */
  const runJobs = (name, count) =>
    cluster.settle((async () => {
      const queue = client.queue(name, { history: false });
      const worker = queue.process(() => RESULT);
      const jobs = await queue.addMany(Array.from({ length: count }, (_, data) => ({ data })));
      while ((await queue.counts()).completed < count) await sleep(cluster.program.clock, 100);
      await worker.stop();
      return jobs;
    })());
  return { cluster, client, machines, usedBytes, findings, runJobs };
}

Deno.test("all replicas evict the oldest results to fit the smallest budget", async () => {
  const { cluster, machines, usedBytes, findings, runJobs } = await start(
    [null, null, MIB],
    ["results"],
  );
  const [first, second] = [await runJobs("a", 40), await runJobs("b", 40)];
  await cluster.run(1_000);
  const sizes = machines.map((machine) => usedBytes(machine, "results"));
  const shareBytes = machines[2].budget.shareBytes("results");
  assertEquals(new Set(sizes).size, 1);
  assert(sizes[0] <= shareBytes && sizes[0] > shareBytes / 2, `${sizes[0]} of ${shareBytes}`);
  assertEquals(await cluster.settle(codeOf(first[0].result())), "forgotten");
  for (const jobs of [first, second]) assertEquals(await cluster.settle(jobs[39].result()), RESULT);
  assert((await findings("results_evicted")).some((text) => text.includes("memory for results")));
});

/** Returns the limits of the divided shares, for each group that has a coordinator. */
function limitsByGroup(machines) {
  const coordinators = machines.filter(({ running }) => running)
    .flatMap(({ broker }) => [...broker?.coordinators.leaderships.all.values() ?? []])
    .flatMap(({ work }) => work && !work.options.isOver() ? [work.options] : []);
  const names = ["results", "failures", "openIds", "jobRecords", "outbox"];
  return new Map(
    coordinators.flatMap(({ machine, leaderLimits }) =>
      [...machine.allSharePartitions()].map(({ group, table }) => [group, [
        ...names.map((name) => leaderLimits[`${name}Bytes`]),
        table.maxSpans,
      ]])
    ),
  );
}

Deno.test("added brokers change no limit of a table, and neither does the loss of one", async () => {
  const shares = ["results", "failures", "open_ids", "job_records", "outbox", "job_states"];
  const memory = { budgets: new Array(5).fill(4 * MIB), shares };
  const cluster = await VirtualCluster.start(1, { managers: 1, spares: 2, memory });
  const { program: { client }, deployment: { brokers: machines } } = cluster;
  for (const name of ["a", "b", "c", "d", "e", "f"]) {
    const queue = client.queue(name, { steps: true });
    const worker = queue.process(async (job) => {
      const value = await job.step("load", () => RESULT.repeat(8));
      if (job.data === "sleeps") await job.sleep("a day", 86_400_000);
      return value;
    }, { concurrency: 1 });
    await cluster.settle(queue.add("sleeps"));
    await cluster.settle(queue.add("ends").then((job) => job.result()).then(() => worker.stop()));
  }
  await cluster.run(2_000);
  const before = limitsByGroup(machines);
  assertEquals(before.size, 6);
  const runWithoutLowerLimits = async (durationMs) => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      await cluster.run(100);
      for (const [group, limits] of limitsByGroup(machines)) {
        assert(limits.every((limit, at) => limit >= before.get(group)[at]), `${group}: ${limits}`);
      }
    }
  };
  const isRebalancing = async () => {
    const progress = await cluster.settle(client.managers.request(rebalanceMethod, null, 5_000));
    return progress.moving + progress.planned > 0;
  };
  for (const spare of machines.slice(3)) {
    spare.lifecycle = "member";
    spare.start();
    await runWithoutLowerLimits(3_000);
    while (await isRebalancing()) await runWithoutLowerLimits(3_000);
  }
  assert(machines.every(({ broker }) => broker.memory.report().tables.length < 16));
  machines[0].stop("power");
  await runWithoutLowerLimits(5_000);
  assertEquals(limitsByGroup(machines), before);
});

Deno.test("a server opens more results than its new budget allows, and then evicts them", async () => {
  const { cluster, machines: [machine], usedBytes, runJobs } = await start([null]);
  const jobs = await runJobs("a", 40);
  machine.budget = new MemoryBudget(MIB, ["results"]);
  machine.stop("power");
  machine.start();
  const fits = () => usedBytes(machine, "results") <= machine.budget.shareBytes("results");
  await cluster.run(5_000);
  assert(fits());
  assertEquals(await cluster.settle(jobs[39].result()), RESULT);
});

/** Restarts the broker while the manager is down, so that workers reach it before its assignments. */
async function restartWithoutManager(cluster, machine) {
  const [manager] = cluster.deployment.managers;
  manager.stop("power");
  machine.stop("power");
  machine.start();
  await cluster.run(15_000);
  assertEquals(machine.broker.replicas.coordinatorPartitions(), []);
  return [...machine.broker.coordinators.leaderships.all.values()].flatMap(({ work }) =>
    work ?? []
  );
}

Deno.test("a restarted broker keeps its results before it has heard from a manager", async () => {
  const { cluster, client, machines: [machine], usedBytes, runJobs } = await start(
    [MIB],
    ["results"],
  );
  await runJobs("a", 10);
  client.queue("a").process(() => RESULT);
  await cluster.run(1_000);
  const bytes = usedBytes(machine, "results");
  assert(bytes > machine.budget.shareBytes("results") / 16);
  assertEquals((await restartWithoutManager(cluster, machine)).length, 1);
  assertEquals(usedBytes(machine, "results"), bytes);
});

Deno.test("a restarted broker divides the reading ahead before it has heard from a manager", async () => {
  const { cluster, client, machines: [machine] } = await start([256 * MIB], ["read_ahead"]);
  const queues = Array.from({ length: 8 }, (_, at) => client.queue(`q${at}`));
  for (const queue of queues) {
    await cluster.settle(queue.addMany(Array.from({ length: 100 }, (_, data) => ({ data }))));
    queue.process(() => sleep(cluster.program.clock, 1_000));
  }
  await cluster.run(1_000);
  const windowsOf = (coordinators) =>
    new Set(coordinators.map(({ options }) => options.leaderLimits.maxWindowBytes));
  const windowBytes = Math.floor(machine.budget.shareBytes("read_ahead") / queues.length / 4);
  assertEquals(windowsOf(await restartWithoutManager(cluster, machine)), new Set([windowBytes]));
});

Deno.test("with ample memory, a leader has the limits of its state machine", async () => {
  const { machines: [{ broker }], runJobs } = await start([8 * 1024 * MIB]);
  await runJobs("a", 1);
  const [{ options, bounds }] = [...broker.coordinators.leaderships.all.values()]
    .flatMap(({ work }) => work?.options.machine.group("a") ? [work] : []);
  const { maxWindowBytes, lineBytes, debouncedKeysBytes: _, ...limits } = options.leaderLimits;
  const { projectRecordsBytes, ...fixedLimits } = limits;
  assertEquals(fixedLimits, DEFAULT_LIMITS);
  assertEquals(projectRecordsBytes(0), broker.memory.budget.shareBytes("job_records"));
  assert(maxWindowBytes >= 16 * MIB);
  assertEquals(lineBytes, 64 * MIB);
  assertEquals(bounds.forEntry(), null);
  assertEquals(options.machine.sharePartitionsOf("a")[0].table.maxSpans, DEFAULT_LIMITS.tableSpans);
});

Deno.test("the store refuses writes beyond the smallest share until keys are deleted", async () => {
  const { cluster, client, findings } = await start([null, MIB, null], ["store"]);
  await cluster.settle(client.kv.set("large", "v".repeat(32 * KIB)));
  await cluster.run(1_000);
  assertEquals((await findings("memory_nearly_full")).length, 1);
  await cluster.settle(client.kv.set("last", "v".repeat(4 * KIB)));
  const error = await assertRejects(() => cluster.settle(client.kv.set("new", "value")));
  assertEquals(error.code, "disk_full");
  assert(error.message.includes("a server's memory for keys and values is full"), error.message);
  assertEquals(await findings("memory_"), [
    "The memory of b2 for the key-value store is full, so writes and new locks are refused",
  ]);
  assert(await cluster.settle(client.kv.delete("large")));
  await cluster.run(1_000);
  await cluster.settle(client.kv.set("new", "value"));
  assertEquals(await findings("memory_"), []);
});

Deno.test("the job ids of all topics have one share, and new ones wait until others expire", async () => {
  const { cluster, client } = await start([null, null, 64 * KIB], ["job_ids"]);
  const enqueue = (topic, id) =>
    cluster.settle(client.enqueue(topic, 1, { id, uniqueForMs: 45_000 }));
  for (const topic of ["a", "b"]) {
    await cluster.settle(client.createTopic(topic));
    await cluster.settle(Promise.all(
      Array.from(
        { length: 6 },
        (_, at) => client.enqueue(topic, 1, { id: `${at}`, uniqueForMs: 45_000 }),
      ),
    ));
  }
  await cluster.run(1_000);
  assertEquals((await enqueue("a", "0")).duplicate, true);
  await cluster.settle(client.enqueue("a", "a job without an id"));
  await assertRejects(() => enqueue("a", "new"), Error, "memory for job ids is full");
  await cluster.run(20_000);
  assertEquals((await enqueue("a", "new")).duplicate, false);
});

Deno.test("request ids that are older than a minute are evicted to fit their share", async () => {
  const { cluster, client, machines: [machine], usedBytes } = await start([64 * KIB], ["senders"]);
  await cluster.settle(client.createTopic("t"));
  for (let at = 0; at < 10; at += 1) await cluster.settle(client.enqueue("t", at, { id: `${at}` }));
  const bytes = usedBytes(machine, "senders");
  assert(bytes > machine.budget.shareBytes("senders"));
  await cluster.run(55_000);
  assertEquals(usedBytes(machine, "senders"), bytes);
  await cluster.run(25_000);
  assertEquals(usedBytes(machine, "senders"), 0);
});

/** Returns the bytes that each broker's process seems to use, and a function that installs them. */
function fakeProcesses() {
  const bytes = new Map();
  const prepare = ({ deployment }) => {
    for (const machine of deployment.brokers) {
      const usage = () => {
        const used = bytes.get(machine) ?? 0;
        return { residentBytes: used, allocatedBytes: used };
      };
      machine.runtimeMemory = {
        usage,
        collector: { collectYoung() {}, collectAll() {}, shrink() {} },
      };
    }
  };
  return { bytes, prepare };
}

Deno.test("a full process refuses new jobs, while running ones finish", async () => {
  const { bytes, prepare } = fakeProcesses();
  const { cluster, client, machines: [machine], findings } = await start(
    [256 * MIB],
    undefined,
    prepare,
  );
  const queue = client.queue("a");
  const job = await cluster.settle(queue.add(1));
  bytes.set(machine, 250 * MIB);
  await cluster.run(1_000);
  await assertRejects(
    () => cluster.settle(queue.add(2), 200_000),
    Error,
    "the server's memory is full",
  );
  assertEquals((await findings("memory_full")).length, 1);
  queue.process(() => RESULT);
  assertEquals(await cluster.settle(job.result()), RESULT);
  bytes.clear();
  await cluster.settle(queue.add(3));
});

Deno.test("a full leader lets another replica accept the messages", async () => {
  const { bytes, prepare } = fakeProcesses();
  const budgets = [256 * MIB, 256 * MIB, 256 * MIB];
  const { cluster, client, machines } = await start(budgets, undefined, prepare);
  await cluster.settle(client.createTopic("t").then(() => client.enqueue("t", 1)));
  const leader = () => machines.find(({ broker }) => broker.servedReplica("t", 0).replica.isLeader);
  const first = leader();
  bytes.set(first, 250 * MIB);
  await cluster.run(1_000);
  await cluster.settle(client.enqueue("t", 2));
  await cluster.run(15_000);
  assert(leader() !== first);
});
