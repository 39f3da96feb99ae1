/**
 * These tests run managers and brokers on virtual time, network and disks, and check that the
 * metadata is durable and reaches the brokers quickly.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import {
  deleteTopicMethod,
  drainBrokerMethod,
  movePartitionMethod,
} from "../../../lib/protocol/mod.ts";
import { METADATA_GROUP } from "../../../lib/verify/sim/deployment/machine.ts";
import type { BrokerMachine } from "../../../lib/verify/sim/deployment/servers.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { sweepSize } from "../../runner/sweeps.ts";

const liveness = { intervalMs: 500, timeToDeadMs: 5_000, takeoverMs: 10_000 };
const moveSettings = { replaceAfterMs: 2_000, rebalancing: "auto" } as const;

function started(seed: number, brokers = 3): Promise<VirtualCluster> {
  return VirtualCluster.start(seed, {
    brokers,
    liveness,
    maintenance: moveSettings,
    managerSegmentBytes: 8 * 1024,
  });
}

function aliveBrokers({ deployment }: VirtualCluster): string[] {
  return deployment.metadata!.sortedBrokers().filter(({ alive }) => alive).map(({ id }) => id);
}

function hostedBy({ broker }: BrokerMachine): string[] {
  return [...broker!.hosting.all()].map(({ manifest }) => manifest.raftGroupId).sort();
}

Deno.test("assignments reach brokers within milliseconds, not heartbeat intervals", async () => {
  const world = await started(1);
  await world.run(2_000);
  const beforeMs = world.nowMs;
  await world.settle(world.createTopic("logs", 2));
  const { brokers } = world.deployment;
  await world.until("all host it", () => brokers.every((one) => hostedBy(one).length === 2));
  assert(world.nowMs - beforeMs < liveness.intervalMs / 4);
});

Deno.test("the leading manager dies while topics are created: each exists once, none is lost", async () => {
  const world = await started(2);
  const { deployment } = world;
  // This request opens the client's connections.
  await world.settle(world.createTopic("first"));
  const creating = Array.from({ length: 12 }, (_, at) => world.createTopic(`t${at}`, 2));
  await world.run(2);
  const { machine } = deployment.leader(METADATA_GROUP)!;
  machine.stop("power");
  await world.settle(Promise.all(creating));
  await world.until("a follower shows them", () => deployment.metadata!.topics.size === 13);
  assertEquals(deployment.metadata!.counters.get("topic"), 14, "no number used twice or in vain");
  machine.start();
  const { metadata } = deployment.managers.find((manager) => manager === machine)!;
  await world.until("it is level", () => metadata.state.version === deployment.metadata!.version);
  assert(metadata.state.version > 12);
});

Deno.test("after a failover only brokers without heartbeats are declared dead, and in time", async () => {
  const world = await started(3);
  const { deployment } = world;
  await world.run(4_000);
  deployment.brokers[0].stop("kill");
  await world.run(1_000);
  deployment.leader(METADATA_GROUP)!.machine.stop("power");
  const killedMs = world.nowMs;
  await world.until("the dead one is declared", () => aliveBrokers(world).length === 2);
  const tookMs = world.nowMs - killedMs;
  assertEquals(aliveBrokers(world), ["b2", "b3"]);
  assert(tookMs >= liveness.timeToDeadMs - 2_000, `took ${tookMs} ms`);
  assert(tookMs < liveness.timeToDeadMs + 3_000, `took ${tookMs} ms`);
  deployment.brokers[0].start();
  await world.until("it is alive again", () => aliveBrokers(world).length === 3, 2_000);
});

Deno.test("all metadata survives a simultaneous power loss of every server", async () => {
  const world = await started(4);
  const { deployment } = world;
  await world.settle(world.createTopic("logs", 2));
  const groups = () =>
    deployment.metadata!.topics.get("logs")!.partitions.map((one) => one.raftGroupId);
  const before = groups();
  for (const machine of deployment.machines) deployment.crash(machine, "power", 60_000);
  await world.run(60_000);
  await world.until("a leader", () => deployment.leader(METADATA_GROUP) !== null);
  await world.run(2_000);
  assertEquals(groups(), before);
  assertEquals(aliveBrokers(world), ["b1", "b2", "b3"]);
});

/** A client that makes random changes and records what must be true at the end. */
class Operator {
  /** Whether each topic exists, for the topics whose state is certain. */
  readonly certain = new Map<string, boolean>();
  acknowledged = 0;
  private number = 0;

  constructor(private readonly world: VirtualCluster) {}

  async makeRandomChange(): Promise<void> {
    const { random, deployment, program: { client: { managers } } } = this.world;
    const name = `t${random.below(6)}`;
    const requestId = `q${++this.number}`;
    const brokers = random.shuffled(deployment.brokers.map(({ name }) => name)).slice(0, 3);
    const count = (request: Promise<unknown>) =>
      request.then(() => this.acknowledged += 1, () => {});
    const draw = random.next();
    if (draw < 0.45) {
      await this.change(name, true, this.world.createTopic(name, 2, requestId, 4_000));
    } else if (draw < 0.65) {
      const deleted = managers.request(deleteTopicMethod, { requestId, name }, 4_000);
      await this.change(name, false, deleted);
    } else if (draw < 0.75) {
      const drain = { requestId, broker: brokers[0], draining: random.chance(0.4) };
      await count(managers.request(drainBrokerMethod, drain, 4_000));
    } else {
      const move = { requestId, topic: name, partition: random.below(2), brokers };
      await count(managers.request(movePartitionMethod, move, 4_000));
    }
  }

  private async change(name: string, exists: boolean, request: Promise<unknown>): Promise<void> {
    try {
      await request;
      this.acknowledged += 1;
      this.certain.set(name, exists);
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "outcome_unknown") this.certain.delete(name);
      else if (code === "topic_exists") this.certain.set(name, true);
      else if (code === "no_such_topic") this.certain.set(name, false);
    }
  }
}

/** Starts or ends a random fault of a manager or a broker. */
function injectFault({ random, deployment: { links, managers, brokers } }: VirtualCluster): void {
  const broker = random.pick(brokers);
  if (random.chance(0.3)) {
    if (!broker.running) broker.start();
    else if (brokers.every(({ running }) => running)) broker.stop("kill");
    return;
  }
  const manager = random.pick(managers);
  const other = random.pick(managers);
  const draw = random.below(6);
  if (draw < 2 && manager.running) manager.stop("power");
  else if (draw < 4 && !manager.running) manager.start();
  else if (draw === 4 && manager !== other) links.cut(manager.name, other.name);
  else links.heal();
}

/**
 * Checks that no manager assigns, or counts as a voter, a replica that a broker deletes. The
 * returned function counts the deletions.
 */
function watchDeletions({ scheduler, deployment }: VirtualCluster): () => number {
  const watched = new WeakSet<object>();
  const wrong: string[] = [];
  let deletions = 0;
  scheduler.afterEachStep(() => {
    for (const { broker, name, lastReplicaId } of deployment.brokers) {
      const { hosting } = broker!;
      if (watched.has(hosting)) continue;
      watched.add(hosting);
      const remove = hosting.delete.bind(hosting);
      hosting.delete = (hosted) => {
        deletions += 1;
        const { raftGroupId } = hosted.manifest;
        const { replicas = [], voters = [] } = deployment.metadata?.recordOf(raftGroupId) ?? {};
        if ([...replicas, ...voters].includes(lastReplicaId!)) {
          wrong.push(`${name}: ${raftGroupId}`);
        }
        remove(hosted);
      };
    }
  });
  return () => (assertEquals(wrong, [], "deleted though wanted, or a voter"), deletions);
}

for (let seed = 1; seed <= sweepSize({ sample: 1, full: 6 }); seed += 1) {
  Deno.test(`managers under random faults keep what they acknowledged, seed ${seed}`, async () => {
    const world = await started(seed, 5);
    const { deployment } = world;
    const deletions = watchDeletions(world);
    const operator = new Operator(world);
    let working = true;
    const work = (async () => {
      while (working) {
        await operator.makeRandomChange();
        await sleep(world.program.clock, 40);
      }
    })();
    for (let fault = 0; fault < 40; fault += 1) {
      await world.run(world.random.between(50, 1_500));
      injectFault(world);
    }
    deployment.links.heal();
    for (const machine of deployment.machines) machine.start();
    await world.until("the cluster works again", () => deployment.leader(METADATA_GROUP) !== null);
    working = false;
    await world.settle(work);
    await settled(world);
    for (const [name, exists] of operator.certain) {
      assertEquals(deployment.metadata!.topics.has(name), exists, name);
    }
    assert(operator.acknowledged > 20, `only ${operator.acknowledged} were acknowledged`);
    assert(deletions() > 10, `only ${deletions()} replicas were deleted`);
  });
}

/** Waits until all managers have the same state and all brokers host their assigned replicas. */
async function settled(world: VirtualCluster): Promise<void> {
  const { deployment } = world;
  await world.until("brokers host what is wanted and nothing else", () => {
    const state = deployment.metadata!;
    if (state.tombstones.size > 0) return false;
    const partitions = [...state.topics.values()].flatMap(({ partitions }) => partitions);
    return deployment.brokers.every((broker) => {
      const wanted = partitions.filter(({ replicas }) => replicas.includes(broker.replicaId!));
      return wanted.map(({ raftGroupId }) => raftGroupId).sort().join() === hostedBy(broker).join();
    });
  });
  await world.run(1_000);
  // Automatic rebalancing may still be moving replicas.
  await world.until("all managers have one state", () => {
    const states = deployment.managers.map(({ metadata }) => String(metadata.snapshot()));
    return new Set(states).size === 1;
  });
  assertEquals(aliveBrokers(world).length, deployment.brokers.length, "all brokers are alive");
}
