/** These tests count the timers, reads and calls that a job costs a single server. */

import { assert, assertEquals } from "@std/assert";
import { Host } from "../../lib/consensus/multiraft/host.ts";
import { Replica } from "../../lib/consensus/multiraft/replica.ts";
import { Node } from "../../lib/consensus/node/node.ts";
import { Reconciler } from "../../lib/broker/replicas/reconciler.ts";
import { FetchService } from "../../lib/broker/fetch/fetching.ts";
import { LeaderWatch } from "../../lib/client/connection/leader_watch.ts";
import { WorkGroupCoordinator } from "../../lib/coordinator/jobs/coordinator.ts";
import { CoordinatorService } from "../../lib/coordinator/service/coordinator_service.ts";
import { UserOffers } from "../../lib/broker/links/user_offers.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

const LAYOUT = {
  ...serversOptions(1),
  brokers: 1,
  syncMs: [0.1, 0.3],
  segmentBytes: 2 ** 24,
  hasOracles: false,
  checksInvariants: true,
};

async function startQueue(handler = () => "done") {
  const cluster = await VirtualCluster.start(1, LAYOUT);
  const queue = cluster.program.client.queue("mail");
  queue.process(handler, { concurrency: 10 });
  await cluster.settle(queue.add(null).then((job) => job.result()));
  await cluster.run(3_000);
  return { cluster, queue };
}

const COUNTED = {
  ticks: [Host.prototype, "tick"],
  nodeTicks: [Node.prototype, "tick"],
  replicaChecks: [Reconciler.prototype, "check"],
  leadershipChecks: [CoordinatorService.prototype, "checkLeaderships"],
  userChecks: [UserOffers.prototype, "check"],
  checks: [WorkGroupCoordinator.prototype, "check"],
  reads: [FetchService.prototype, "fetch"],
  calls: [LeaderWatch.prototype, "watch"],
  blockingSyncs: [Replica.prototype, "syncNow"],
};

/** Calls `act` ten times a second for five seconds. */
async function countsDuring(cluster: VirtualCluster, act: () => unknown) {
  using restorations = new DisposableStack();
  const counts = {};
  for (const [name, [owner, method]] of Object.entries(COUNTED)) {
    const original = owner[method];
    counts[name] = 0;
    owner[method] = function (...args) {
      counts[name] += 1;
      return original.apply(this, args);
    };
    restorations.defer(() => owner[method] = original);
  }
  for (let count = 0; count < 50; count += 1, await cluster.run(100)) act();
  return counts;
}

Deno.test("jobs cause no wake-ups, and each takes one read and four calls with its result", async () => {
  const { cluster, queue } = await startQueue();
  const idle = await countsDuring(cluster, () => {});
  const busy = await countsDuring(cluster, () => queue.add(null).then((job) => job.result()));
  const seen = JSON.stringify({ idle, busy });
  assert(idle.checks === 5 && busy.checks <= 6, seen);
  assert(idle.ticks <= 102 && busy.ticks <= 102, seen);
  // A sample for the dashboard calls each of the 16 coordinators.
  assert(busy.reads === 50 && busy.calls <= 4 * 50 + 20, seen);
});

Deno.test("an idle server ticks rarely, and takes none of its waits for a pause", async () => {
  const { cluster, queue } = await startQueue();
  const { host } = cluster.deployment.brokers[0].server;
  const idle = await countsDuring(cluster, () => {});
  assert(idle.ticks <= 40 && idle.nodeTicks <= 20 && idle.replicaChecks <= 20, Deno.inspect(idle));
  assert(idle.leadershipChecks <= 15 && idle.userChecks <= 15, Deno.inspect(idle));
  const { pausedMs } = host;
  for (let waitMs = 0; waitMs < 500; waitMs += 110) {
    while (!host.idleMode.isOn) await cluster.run(10);
    await cluster.run(waitMs);
    await cluster.settle(queue.add(null).then((job) => job.result()));
    await cluster.run(110);
    assert(!host.idleMode.isOn && !host.hasWoken, "the reconciler has not seen the woken groups");
  }
  assertEquals(host.pausedMs, pausedMs);
});

Deno.test("an idle server is late after a long pause, but not after one delayed tick", async () => {
  const { cluster } = await startQueue();
  const { process, server: { host, loopDelay } } = cluster.deployment.brokers[0];
  for (const [pauseMs, isLate] of [[120, false], [2_000, true]]) {
    await cluster.run(host.nextTickMs - host.options.clock.monotonicMs() - 1);
    process.pause();
    await cluster.run(pauseMs);
    process.resume();
    await cluster.run(10);
    assertEquals([loopDelay.isLate, host.idleMode.isOn], [isLate, false]);
    await cluster.run(5_000);
    assert(!loopDelay.isLate);
  }
});

Deno.test("a running job causes no wake-ups and no reads", async () => {
  const { cluster, queue } = await startQueue(({ data }) => data && new Promise(() => {}));
  await cluster.settle(queue.add("endless"));
  await cluster.run(100);
  const { checks, reads } = await countsDuring(cluster, () => {});
  assert(checks <= 6, `${checks} checks`);
  assertEquals(reads, 0);
});

Deno.test("a single server blocks for fast syncs, and stops at the first slow one", async () => {
  const { cluster, queue } = await startQueue();
  assert((await countsDuring(cluster, () => queue.add(null))).blockingSyncs >= 100);
  cluster.deployment.brokers[0].disk.setSlow(400);
  // The manager and the broker each find out for themselves.
  assert((await countsDuring(cluster, () => queue.add(null))).blockingSyncs <= 2);
});
