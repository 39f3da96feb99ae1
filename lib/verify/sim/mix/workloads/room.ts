/**
 * This module declares the workload `room`, whose brokers store so much that their disks can be nearly
 * full. Whatever the managers copy by themselves must not be worse than doing nothing.
 */

import { limits } from "../../../../base/limits.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import type { BrokerMachine } from "../../deployment/servers.ts";
import { separate, servers } from "../cluster_plan.ts";
import { drawDuration } from "../faults/machines.ts";
import {
  cancelDraining,
  choosePartition,
  judgeDrains,
  movePartition,
  setDraining,
  setReplicaCount,
} from "../operator/placement.ts";
import { createTopic } from "../operator/topics.ts";
import { actionsOf, type RunningWorkload, type Workload } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { awaitIntactCluster, requireSoon } from "./final_faults.ts";

const BALLAST = { topic: "ballast", partitions: 8, messages: 16, messageBytes: 128 * 1024 };
const SHAPES = [servers(4), separate(1, 4), separate(1, 4), separate(1, 5)];
const REPLACE_AFTER_MS = 5_000;
/** The time for which the disks are watched once the managers want to copy. */
const WATCH_MS = 8_000;
const POLL_MS = 100;
/** Disks that are at most this full have room for every copy. */
const ROOMY_PERCENT = 25;

/** The events after which the managers want to copy replicas. */
const CAUSES = {
  loss: "one server stays down",
  drain: "one server is drained",
  raise: "the operator asks for five replicas",
} as const;

interface Crowding {
  readonly percent: number;
  readonly cause: keyof typeof CAUSES;
  readonly number: number;
}

type Settings = Record<string, never>;

class Room implements RunningWorkload {
  constructor(private readonly world: MixWorld) {}

  async setUp(): Promise<void> {
    const { world } = this;
    const { topic, partitions, messages, messageBytes } = BALLAST;
    await createTopic(world, { name: topic, partitions });
    // The first group creates the coordinator partitions, which would later take the room that is left.
    const { operator } = world;
    await operator.retried(() => operator.client.jobs("first").configure({ topics: [topic] }));
    for (let at = 0; at < messages; at += 1) await this.send(at % partitions, messageBytes);
  }

  async probe(): Promise<void> {
    await createTopic(this.world, { name: BALLAST.topic, partitions: BALLAST.partitions });
    await this.send(0, 1);
  }

  private send(partition: number, bytes: number): Promise<unknown> {
    const { operator } = this.world;
    const message = { partition, value: new Uint8Array(bytes) };
    return operator.retried(() => operator.client.producer().send(BALLAST.topic, message), [
      "disk_full",
    ]);
  }

  /** The managers cancel the copy when they hear of the disk, unless the copy has won the race. */
  async crowdCopy(number: number, afterMs: number, forMs: number): Promise<string | false> {
    const { world } = this;
    const chosen = choosePartition(world, { topic: BALLAST.topic, number });
    const holds = ({ replicaId }: BrokerMachine) => chosen!.record.replicas.includes(replicaId!);
    const target = chosen && world.memberBrokers.find((one) => one.running && !holds(one));
    if (!chosen || !target) return false;
    void movePartition(world, chosen, [target, ...world.memberBrokers.filter(holds)]);
    await world.sleep(afterMs);
    if (world.isHealed || !target.running) return false;
    fillTo(target, 100 * limits.criticalDiskRatio + 1);
    world.during("disk_full", target.name, forMs, () => target.disk.setCapacity(null));
    return target.name;
  }

  /** It happens last, because a fault that fills a disk would hide what the managers have done. */
  async crowd({ percent, cause, number }: Crowding): Promise<string | false> {
    const { world } = this;
    if (!await awaitIntactCluster(world)) return false;
    judgeDrains(world);
    // A drain with an unknown outcome may have stayed, and would make a further one illegal.
    const isDraining = world.deployment.metadata?.draining.size !== 0;
    if (world.judge.accepts(isDraining && "omitted_final_fault")) return false;
    world.updateClients();
    const brokers = world.memberBrokers;
    const leaving = cause === "raise" ? null : brokers[number % brokers.length];
    const staying = brokers.filter((one) => one !== leaving);
    const lost = cause === "loss" ? [leaving!] : [];
    const before = new Map(
      staying.map((one) => [one, new Set(one.replicas().map(({ group }) => group))]),
    );
    for (const machine of staying) fillTo(machine, percent);
    if (percent <= ROOMY_PERCENT) {
      // A drain may have left a broker so little that several times as much would be no room.
      const freeBytes = Math.max(...staying.map(({ disk }) => disk.freeBytes()!));
      for (const { disk } of staying) disk.fill(freeBytes);
    }
    await world.sleep(2 * world.plan.cluster.liveness.intervalMs);
    world.beginLastingFault({
      apply: () => lost.forEach((machine) => machine.keepDown("power")),
      end() {
        for (const machine of lost) machine.bringBack();
        for (const { disk } of staying) disk.setCapacity(null);
      },
      codes: [],
      servers: lost.map(({ name }) => name),
      stallsServers: lost.length > 0,
    });
    if (cause === "drain") await world.untilDone(() => setDraining(world, leaving!.name, true));
    if (cause === "raise") {
      await world.untilDone(() => setReplicaCount(world, limits.maxPartitionReplicas));
    }
    const delayMs = cause === "loss"
      ? world.plan.cluster.liveness.timeToDeadMs + REPLACE_AFTER_MS
      : 0;
    for (const untilMs = world.nowMs + delayMs + WATCH_MS; world.nowMs < untilMs;) {
      await world.sleep(POLL_MS);
      for (const [machine, groups] of before) this.requireNoHarm(machine, groups);
    }
    if (percent <= ROOMY_PERCENT) {
      await requireSoon(
        world,
        "Replicas are copied wherever there is room",
        () => this.uncopied(leaving),
      );
    }
    if (cause === "drain") await cancelDraining(world, leaving!.name);
    // The other workloads may need more than the space that the managers must leave.
    for (const { disk } of staying) disk.setCapacity(null);
    return leaving?.name ?? "all servers";
  }

  /** `groups` are those that the broker had before the managers wanted to copy anything. */
  private requireNoHarm(machine: BrokerMachine, groups: ReadonlySet<string>): void {
    const { usedBytes, freeBytes } = machine.broker!.space.usage();
    if (usedBytes === null || freeBytes === null) return this.world.judge.excuse("failed_read");
    const copiedBytes = machine.replicas().filter(({ group }) => !groups.has(group))
      .reduce((sum, { store }) => sum + store.bytes(), 0);
    const totalBytes = usedBytes + freeBytes;
    const percentOf = (bytes: number) => Math.round(100 * bytes / totalBytes);
    this.world.judge.require(
      usedBytes < limits.criticalDiskRatio * totalBytes ||
        usedBytes - copiedBytes >= limits.nearlyFullDiskRatio * totalBytes,
      "Repair never fills a disk",
      () =>
        `the disk of ${machine.name} is ${percentOf(usedBytes)} % full, and would be ` +
        `${percentOf(usedBytes - copiedBytes)} % full without the managers' copies`,
    );
  }

  private uncopied(leaving: BrokerMachine | null): string[] {
    const partitions = this.world.deployment.metadata?.topics.get(BALLAST.topic)?.partitions;
    if (partitions === undefined) return [`no manager knows the topic ${BALLAST.topic}`];
    return partitions.filter(({ voters }) =>
      leaving === null
        ? voters.length < limits.maxPartitionReplicas
        : voters.includes(leaving.lastReplicaId!)
    ).map(({ raftGroupId }) => `${raftGroupId} has not been copied`);
  }
}

/** Shrinks a disk until its broker uses this share of the space that is available to it. */
function fillTo(machine: BrokerMachine, percent: number): void {
  // A disk without a size reports no usage.
  machine.disk.fill(0);
  const usedBytes = machine.broker!.space.usage().usedBytes!;
  machine.disk.fill(Math.ceil(usedBytes * (100 - percent) / percent));
}

const action = actionsOf<Settings, Room>();

export const room: Workload<Settings, Room> = {
  name: "room",
  summary: "the managers replace, drain and add replicas while the disks are nearly full",
  weight: 0,
  favours: ["drain"],
  plan(random, draft) {
    const { cluster } = draft;
    const maintenance = { ...cluster.maintenance, replaceAfterMs: REPLACE_AFTER_MS };
    draft.cluster = { ...cluster, ...random.pick(SHAPES), maintenance };
    return {};
  },
  describe: () => `the topic ${BALLAST.topic} takes most of the disks' space`,
  start: (world) => new Room(world),
  actions: {
    crowd_copy: action({
      role: "fault",
      summary: "a disk becomes nearly full while a partition is copied to it",
      weight: 5,
      draw: (random) => ({
        number: random.below(BALLAST.partitions),
        afterMs: random.below(random.pick([1, 30, 300])),
        forMs: drawDuration(random),
      }),
      describe: ({ afterMs, forMs }) =>
        `the operator moves a partition to a disk that is nearly full ${afterMs} ms later, for ${
          formatDuration(forMs)
        }`,
      run: ({ number, afterMs, forMs }, running) => running.crowdCopy(number, afterMs, forMs),
    }),
    crowd_disks: action({
      role: "fault",
      summary: "all disks have little room when the managers want to copy replicas",
      atLeast: () => 1,
      atMost: 1,
      outlivesSessions: true,
      draw: (random, { cluster }): Crowding => ({
        percent: random.pick([ROOMY_PERCENT, 65, 76, 76, 80]),
        cause: random.pick(
          [
            "loss",
            "drain",
            cluster.brokers < limits.maxPartitionReplicas ? "loss" : "raise",
          ] as const,
        ),
        number: random.below(20),
      }),
      describe: ({ percent, cause }) =>
        `once the other faults have healed, all disks are ${percent} % full and ${CAUSES[cause]}`,
      run: (crowding, running) => running.crowd(crowding),
    }),
  },
};
