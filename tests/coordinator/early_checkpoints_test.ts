/**
 * These tests run simulated servers whose internal logs take early checkpoints. The logs must stay
 * short, and a restart must lose nothing that a replay would have rebuilt.
 */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/client/mod.ts";
import { checkpointPolicyOf } from "../../lib/coordinator/checkpoint_policy.ts";
import { topicOptionsMethod } from "../../lib/protocol/mod.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { World } from "../support/backup_world.ts";
import { scenario } from "./jobs/results/scenario.ts";
import { awaitHistory } from "./jobs/history/stored_history.ts";

const KIB = 1024;
const serversOf = (brokers: number, checkpointLogBytes: number) => ({
  managers: 1,
  brokers,
  segmentBytes: 1024 * KIB,
  managerSegmentBytes: 1024 * KIB,
  limits: { checkpointLogBytes },
});

const deploymentOf = ({ world }) => world.cluster.deployment;
const checkpointsOf = (context) =>
  deploymentOf(context).coordinatorsOf("q").map(({ replica }) => replica.checkpoints);

/** Runs jobs that have one step and one error each, and returns their queue. */
async function runJobs({ client }, count: number) {
  const queue = client.queue("q", { history: true, steps: true, backoffMs: 10 });
  const worker = queue.process(async (job) => {
    await job.step("pad", () => "x".repeat(200));
    if (job.attempt === 1) throw new Error("the first attempt fails");
  }, { concurrency: 10, onError() {} });
  const jobs = await queue.addMany(Array.from({ length: count }, (_, data) => ({ data })));
  await Promise.all(jobs.map((job) => job.result()));
  await worker.stop();
}

async function assertAllDetails({ client }, count: number) {
  const offsetsOf = (entries) => new Set(entries.map(({ summary }) => summary.offset));
  const { entries, gaps } = await awaitHistory(
    client,
    ({ entries }) => offsetsOf(entries).size >= count,
  );
  assertEquals(gaps, []);
  for (const { summary, details } of entries) {
    assertEquals([summary.details, details.errors.length, details.steps.length], ["kept", 1, 1]);
  }
}

/** Makes the history refuse appends until its brokers restart. */
function stallHistory(context): void {
  for (const served of deploymentOf(context).replicasOf("q.history", 0)) {
    const requireRoom = () => {
      throw new TrilogError("overloaded", "Cannot append: the test refuses it");
    };
    served.memory = Object.create(served.memory, { requireRoom: { value: requireRoom } });
  }
}

async function restartAll(context, kind: "clean" | "kill") {
  const deployment = deploymentOf(context);
  if (kind === "clean") await Promise.all(deployment.brokers.map(({ broker }) => broker.stop()));
  for (const machine of deployment.brokers) deployment.crash(machine, "kill", 100);
  await context.wait(3_000);
}

for (const brokers of [1, 3]) {
  for (const kind of ["clean", "kill"] as const) {
    Deno.test(`a stalled history keeps its details when ${brokers} brokers restart (${kind})`, () =>
      scenario(
        async (context) => {
          await runJobs(context, 40);
          await assertAllDetails(context, 40);
          await context.wait(2_000);
          assert(checkpointsOf(context).every(({ newestIndex }) => newestIndex > 0));
          stallHistory(context);
          await runJobs(context, 120);
          assert(checkpointsOf(context).every(({ isBusy }) => isBusy), "all replicas wait");
          await restartAll(context, kind);
          await assertAllDetails(context, 160);
          await context.wait(3_000);
          assert(checkpointsOf(context).every(({ replayedBytes }) => replayedBytes < 16 * KIB));
        },
        undefined,
        serversOf(brokers, 8 * KIB),
      ));
  }
}

Deno.test("a clean stop copies the last jobs to their history, and the next start replays none", () =>
  scenario(
    async (context) => {
      await runJobs(context, 100);
      await assertAllDetails(context, 100);
      // The last job ends shortly after a pass of the history, so it has to wait for the next.
      await runJobs(context, 1);
      await context.wait(50);
      await runJobs(context, 1);
      await context.wait(20);
      const [{ machine, replica }] = deploymentOf(context).coordinatorsOf("q");
      const { appliedIndex } = replica;
      assert(machine.results.of("q").hasUnfinishedHistory);
      assertEquals(replica.checkpoints.newestIndex, 0);
      await deploymentOf(context).brokers[0].broker.stop();
      assert(replica.checkpoints.newestIndex >= appliedIndex);
      await restartAll(context, "kill");
      await assertAllDetails(context, 102);
    },
    undefined,
    serversOf(1, 256 * KIB),
  ));

Deno.test("a clean stop takes a checkpoint of the managers' log", () =>
  scenario(
    async (context) => {
      const [manager] = deploymentOf(context).currentManagers;
      for (let at = 0; at < 30; at += 1) {
        await context.world.cluster.createTopic(`t${at}`.padEnd(200, "x"));
      }
      const [{ appliedIndex, checkpoints }] = manager.replicas();
      assertEquals(checkpoints.newestIndex, 0);
      await manager.stopGracefully();
      assert(checkpoints.newestIndex >= appliedIndex);
    },
    undefined,
    serversOf(1, 64 * KIB),
  ));

for (const kind of ["clean", "kill"] as const) {
  Deno.test(`the managers remember a deleted topic for ten minutes across a restart (${kind})`, async () => {
    const world = await World.start(1, serversOf(1, (kind === "clean" ? 64 : 4) * KIB));
    const { client, cluster, cluster: { deployment } } = world;
    const wait = (ms: number) => cluster.settle(sleep(client.clock, ms), 2 * ms);
    await world.createTopic("orders");
    await world.settle(client.deleteTopic("orders", { acceptLoss: true }));
    for (let at = 0; at < 30; at += 1) await world.createTopic(`t${at}`.padEnd(200, "x"));
    await wait(1_000);
    if (kind === "clean") await world.settle(deployment.currentManagers[0].stopGracefully());
    deployment.crash(deployment.managers[0], "kill", 100);
    await wait(3_000);
    const { deleted } = await world.ask(topicOptionsMethod, { consistency: "linearizable" });
    assertEquals(deleted.map(({ topic }) => topic), ["orders"]);
    if (kind === "kill") {
      const [{ appliedIndex, checkpoints }] = deployment.currentManagers[0].replicas();
      await wait(600_000);
      await world.createTopic("later");
      await wait(3_000);
      assert(checkpoints.newestIndex >= appliedIndex - 1, "the checkpoint waits no longer");
    }
  });
}

for (const brokers of [1, 3]) {
  Deno.test(`rate counters survive the checkpoints of ${brokers} brokers that stop in turn`, () =>
    scenario(
      async (context) => {
        const { client, wait, coordinatorOf } = context;
        const queue = client.queue("q", { perKey: { rate: { limit: 5, periodMs: 60_000 } } });
        await queue.addMany(Array.from({ length: 20 }, () => ({ data: 1, key: "acme" })));
        let starts = 0;
        const worker = queue.process(() => void (starts += 1), { onError() {}, concurrency: 100 });
        await wait(2_000);
        const leader = coordinatorOf("q");
        const others = deploymentOf(context).brokers.filter((machine) => machine !== leader);
        await leader.broker.stop();
        if (others.length > 0) {
          // A follower stops before a round has outdated the counters, and it is the next to lead.
          await wait(100);
          const successor = coordinatorOf("q");
          const follower = others.find((machine) => machine !== successor);
          await follower.broker.stop();
          deploymentOf(context).crash(successor, "kill", 3_600_000);
          deploymentOf(context).crash(follower, "kill", 100);
        }
        deploymentOf(context).crash(leader, "kill", 100);
        await wait(3_000);
        assert(checkpointsOf(context).some(({ newestIndex }) => newestIndex > 0));
        await wait(10_000);
        assertEquals(starts, 5);
        await worker.stop();
      },
      undefined,
      serversOf(brokers, 4 * KIB),
    ));
}

Deno.test("a checkpoint waits until the rate counters that a leader has passed on are outdated", () => {
  const machine = {
    results: { withUnfinishedHistories: () => [] },
    group: () => ({ settings: { perKey: { rate: { periodMs: 60_000 } } } }),
    passedRates: { timeMs: 1_000, groups: [{ group: "q" }] },
  };
  const isComplete = checkpointPolicyOf(machine, () => {}).watchOmitted();
  assertEquals([isComplete(60_999), isComplete(61_000)], [false, true]);
  machine.passedRates = null;
  assert(isComplete(2_000), "a round outdates the counters");
});
