/** These tests check that idle queues cost almost nothing, and that they still notice every change. */

import { assert, assertEquals } from "@std/assert";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { PartitionJobs } from "../../../lib/coordinator/jobs/dispatch/partition_jobs.ts";
import { MetadataState } from "../../../lib/manager/metadata/state.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const MINUTE_MS = 60_000;
const OPTIONS = { managers: 1, hasOracles: false, checksInvariants: true };

/** Creates queues that have each run one job, and returns their waiting workers. */
function createQueues(cluster: VirtualCluster, from: number, to: number) {
  return cluster.settle(Promise.all(Array.from({ length: to - from }, async (_, at) => {
    const queue = cluster.program.client.queue(`queue-${from + at}`);
    const worker = queue.process(() => "done");
    await (await queue.add(null)).result();
    return worker;
  })));
}

/** Counts the calls of some methods, and the timers of the test's client, during a minute. */
async function workPerMinute(cluster: VirtualCluster) {
  const methods = {
    checks: [PartitionJobs.prototype, "check"],
    rounds: [PartitionJobs.prototype, "open"],
    groupLists: [GroupMachine.prototype, "list"],
    topicLists: [MetadataState.prototype, "sortedTopics"],
    clientTimers: [cluster.program.clock, "after"],
  };
  const counts = {};
  const restorations = Object.entries(methods).map(([name, [owner, method]]) => {
    const original = owner[method];
    counts[name] = 0;
    owner[method] = function (...args) {
      counts[name] += 1;
      return original.apply(this, args);
    };
    return () => owner[method] = original;
  });
  try {
    await cluster.run(MINUTE_MS);
  } finally {
    for (const restore of restorations) restore();
  }
  return counts;
}

Deno.test("idle queues: periodic work does not grow with their number", async () => {
  const cluster = await VirtualCluster.start(3, OPTIONS);
  const [few, many] = [16, 48];
  const workers = await createQueues(cluster, 0, few);
  await cluster.run(35_000);
  const before = await workPerMinute(cluster);
  workers.push(...await createQueues(cluster, few, many));
  // The copies to the histories are put off for a while.
  await cluster.run(35_000 + MINUTE_MS);
  const withWorkers = await workPerMinute(cluster);
  await cluster.settle(Promise.all(workers.map((worker) => worker.stop())));
  const withoutWorkers = await workPerMinute(cluster);
  for (const counts of [withWorkers, withoutWorkers]) {
    // A queue's read is renewed up to twice in a minute, and its worker's request six times.
    assert(counts.checks <= 2 * many, `${counts.checks} checks`);
    assertEquals([counts.rounds, counts.topicLists], [0, 0]);
    assert(counts.groupLists < 2 * before.groupLists, `${counts.groupLists} lists of groups`);
    const addedTimers = counts.clientTimers - before.clientTimers;
    assert(addedTimers <= 6 * (many - few), `${addedTimers} more timers`);
  }
});

Deno.test("idle queues: jobs, delays and the expiry of results are on time after a long rest", async () => {
  const cluster = await VirtualCluster.start(2, OPTIONS);
  const queue = cluster.program.client.queue("mail", { keepResultsMs: 100_000 });
  let startedMs = 0;
  queue.process(() => startedMs = cluster.nowMs);
  const waitOf = async (options = {}) => {
    const addedMs = cluster.nowMs;
    await cluster.settle(queue.add(null, options).then((job) => job.result()));
    return startedMs - addedMs;
  };
  await waitOf();
  // The clock of the client differs from those of the servers.
  const usualDelayMs = await waitOf({ delayMs: 3_000 });
  const fetches = () =>
    cluster.deployment.brokers.reduce(
      (sum, { broker }) => sum + broker.metrics.fetched.requests,
      0,
    );
  for (let round = 0; round < 2; round += 1) {
    await cluster.run(15_000);
    const before = fetches();
    await cluster.until("the long read ends", () => fetches() > before);
    const waitMs = await waitOf();
    assert(waitMs < 40, `the job waited for ${waitMs} ms`);
  }
  await cluster.run(MINUTE_MS);
  const delayMs = await waitOf({ delayMs: 3_000 });
  assert(Math.abs(delayMs - usualDelayMs) < 600, `the job waited for ${delayMs} ms`);
  const storedBytes = () =>
    cluster.deployment.brokers.flatMap(({ broker }) =>
      [...broker.process.host.replicas()].map(({ machine }) => machine.results?.bytes ?? 0)
    ).reduce((sum, bytes) => sum + bytes);
  await cluster.run(99_000);
  assert(storedBytes() > 0);
  await cluster.until("the results are deleted", () => storedBytes() === 0, 15_000);
});
