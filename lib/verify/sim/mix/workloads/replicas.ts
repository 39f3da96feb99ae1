/**
 * This module declares the workload `replicas`, whose cluster changes between three and five replicas.
 * With five, any two servers may fail or lose their disks. The other workloads judge the data.
 */

import { limits } from "../../../../base/limits.ts";
import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import { healthProblems } from "../../deployment/health.ts";
import { METADATA_GROUP } from "../../deployment/machine.ts";
import type { BrokerMachine } from "../../deployment/servers.ts";
import { separate, servers } from "../cluster_plan.ts";
import { drawDuration } from "../faults/machines.ts";
import { setReplicaCount } from "../operator/placement.ts";
import { createTopic } from "../operator/topics.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { awaitHealth, awaitIntactCluster, requireSoon } from "./final_faults.ts";

const { partitionReplicas: THREE, maxPartitionReplicas: FIVE } = limits;
const SHAPES = [servers(5), servers(5), servers(6), separate(1, 5), separate(1, 5), separate(1, 6)];
const SETTLING_MS = 4_000;
const POLL_MS = 200;
/** A leader takes a silent follower for caught up during three election timeouts. */
const SILENT_TIMEOUTS = 4;

interface Settings {
  readonly startsWithFive: boolean;
}

interface Pair {
  /** The position of the first of two brokers, and the distance to the second. */
  readonly first: number;
  readonly distance: number;
}

class Replicas implements RunningWorkload {
  private probes = 0;

  constructor(private readonly world: MixWorld, private readonly settings: Settings) {}

  async setUp(): Promise<void> {
    const { world } = this;
    await this.probe();
    if (!this.settings.startsWithFive) return;
    await world.untilDone(() => setReplicaCount(world, FIVE));
    const untilMs = world.nowMs + SETTLING_MS;
    do await world.sleep(POLL_MS); while (
      world.nowMs < untilMs && healthProblems(world.deployment).length > 0
    );
  }

  /** A new topic needs the managers, and a majority of the replicas that they choose. */
  async probe(): Promise<void> {
    const { world, world: { operator } } = this;
    const name = `replicas-${this.probes += 1}`;
    await createTopic(world, { name, partitions: 1 });
    await operator.retried(() => operator.client.enqueue(name, new Uint8Array(1)));
  }

  setCount(count: number) {
    const { world } = this;
    return (count === FIVE || world.injector.budget.permitLowering()) &&
      setReplicaCount(world, count);
  }

  crashTwo(pair: Pair, how: "kill" | "power", forMs: number): string {
    const machines = this.machinesOf(pair);
    for (const machine of machines) this.world.crash(machine, how, forMs);
    return namesOf(machines);
  }

  /** The second returns later, so that one replacement must not wait for the other. */
  wipeTwo(pair: Pair, forMs: number, laterMs: number): string | false {
    const { world, world: { deployment, injector } } = this;
    const machines = this.machinesOf(pair);
    if (!injector.budget.mayLoseDisks(machines)) return false;
    machines.forEach((machine, at) => {
      world.during("wipe", machine.name, forMs + at * laterMs);
      deployment.rebuild(machine, forMs + at * laterMs);
    });
    return namesOf(machines);
  }

  /** It happens last, because a third fault is too many. */
  async loseTwo(pair: Pair, lowers: boolean): Promise<string | false> {
    const { world } = this;
    if (!await awaitIntactCluster(world)) return false;
    await world.untilDone(() => setReplicaCount(world, FIVE));
    await awaitHealth(world);
    world.updateClients();
    const lost = this.machinesOf(pair);
    const names = world.beginLastingFault({
      apply: () => lost.forEach((machine) => machine.keepDown("power")),
      end: () => lost.forEach((machine) => machine.bringBack()),
      codes: [],
      servers: lost.map(({ name }) => name),
      stallsServers: true,
    });
    if (!lowers) return names;
    await world.sleep(SILENT_TIMEOUTS * world.plan.cluster.electionTimeoutMs);
    await world.untilDone(() => setReplicaCount(world, THREE));
    await requireSoon(
      world,
      "A cluster returns to three running replicas while two servers are down",
      () => this.unlowered(lost),
    );
    return names;
  }

  private unlowered(lost: readonly BrokerMachine[]): string[] {
    const { deployment } = this.world;
    if (deployment.metadata === null) return ["no manager has the metadata"];
    const lostIds = lost.flatMap((one) => [one.lastReplicaId, one.lastIdIn(METADATA_GROUP)]);
    const groups = deployment.metadata.sortedTopics().flatMap(({ partitions }) => partitions)
      .map(({ raftGroupId, voters }) => ({ name: raftGroupId, voters }));
    if (deployment.options.growth !== null) {
      const voters = deployment.leader(METADATA_GROUP)?.replica.raft.membership.voters ?? [];
      groups.push({ name: METADATA_GROUP, voters });
    }
    return groups.filter(({ voters }) =>
      voters.length !== THREE || voters.filter((id) => lostIds.includes(id)).length > 1
    )
      .map(({ name, voters }) =>
        `${name} has the voters ${voters.map((id) => deployment.nameOf(id))}`
      );
  }

  private machinesOf({ first, distance }: Pair): BrokerMachine[] {
    const brokers = this.world.memberBrokers;
    const second = first + 1 + distance % (brokers.length - 1);
    return [first, second].map((at) => brokers[at % brokers.length]);
  }
}

function namesOf(machines: readonly BrokerMachine[]): string {
  return machines.map(({ name }) => name).join(" and ");
}

const drawPair = (random: Prng): Pair => ({ first: random.below(30), distance: random.below(20) });
const action = actionsOf<Settings, Replicas>();

export const replicas: Workload<Settings, Replicas> = {
  name: "replicas",
  summary: "a cluster changes between three and five replicas, and loses two servers",
  weight: 0,
  favours: ["crash", "power", "wipe", "drain"],
  plan(random, draft) {
    draft.cluster = { ...draft.cluster, ...random.pick(SHAPES) };
    return { startsWithFive: random.chance(0.7) };
  },
  describe: ({ startsWithFive }) =>
    `the cluster starts with ${startsWithFive ? FIVE : THREE} replicas`,
  start: (world, { settings }) => new Replicas(world, settings),
  actions: {
    set_replicas: action({
      role: "operator",
      summary: "the operator sets the number of replicas",
      weight: 3,
      atMost: 5,
      atLeast: (_, { startsWithFive }) => startsWithFive ? 0 : 2,
      draw: (random) => ({ count: random.pick([THREE, FIVE, FIVE]) }),
      describe: ({ count }) => `the operator asks for ${count} replicas`,
      run: ({ count }, running) => running.setCount(count),
    }),
    crash_two: action({
      role: "fault",
      summary: "two servers fail at once",
      weight: 3,
      draw: (random) => ({
        ...drawPair(random),
        how: random.pick(["kill", "power"] as const),
        forMs: drawDuration(random),
      }),
      describe: ({ forMs }) => `two servers are down for ${formatDuration(forMs)}`,
      run: ({ how, forMs, ...pair }, running) => running.crashTwo(pair, how, forMs),
    }),
    wipe_two: action({
      role: "fault",
      summary: "two servers lose their disks at once",
      damages: true,
      weight: 5,
      atMost: 2,
      draw: (random) => ({
        ...drawPair(random),
        forMs: drawDuration(random),
        laterMs: drawDuration(random),
      }),
      describe: ({ forMs }) =>
        `two servers lose their disks, and the first returns after ${formatDuration(forMs)}`,
      run: ({ forMs, laterMs, ...pair }, running) => running.wipeTwo(pair, forMs, laterMs),
    }),
    lose_two: action({
      role: "fault",
      summary: "two servers of a cluster with five replicas lose power, and stay down",
      weight: 10,
      atMost: 1,
      outlivesSessions: true,
      draw: (random) => ({ ...drawPair(random), lowers: random.chance(0.5) }),
      describe: ({ lowers }) =>
        "two servers are chosen to fail once the other faults have healed" +
        (lowers ? ", after which the operator asks for three replicas" : ""),
      run: ({ lowers, ...pair }, running) => running.loseTwo(pair, lowers),
    }),
  },
};
