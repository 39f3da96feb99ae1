/**
 * This module injects the faults that concern the replicas of a cluster of managers and brokers. Each
 * runs alone, because it checks what the cluster must do while exactly these servers are down.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { partitionRows } from "../../monitor/explain/cluster_state.ts";
import type { ClusterStatus } from "../../protocol/mod.ts";
import { type ActiveFault, namesOf } from "./faults.ts";
import type { Fleet, Server } from "./fleet.ts";
import type { ClusterFaultName, FaultName, Settings, WorkloadName } from "./settings.ts";
import { silence } from "./silence.ts";
import type { ClusterControl, ClusterFaultContext } from "./workload.ts";

const { partitionReplicas: THREE, maxPartitionReplicas: FIVE } = limits;
const TIMEOUT_MS = 30_000;
/** The share of its disk that each broker uses during `disk-low`. */
const LOW_DISK_RATIO = 0.9;
/** The time after a broker is declared dead within which the managers would begin to replace it. */
const REPLACEMENT_MS = 3_000;

export const CLUSTER_FAULTS: Readonly<
  Record<ClusterFaultName, (context: ClusterFaultContext) => Promise<ActiveFault>>
> = {
  "kill-two": killTwo,
  replicas: changeReplicas,
  "disk-low": diskLow,
  silence,
};

export function isClusterFault(fault: FaultName): fault is ClusterFaultName {
  return fault in CLUSTER_FAULTS;
}

/** Returns why a run cannot have a fault, or null if it can. */
export function obstacleTo(
  fault: FaultName,
  workload: WorkloadName,
  { nodes, replicas }: Settings,
): string | null {
  if (!isClusterFault(fault)) return null;
  if (workload === "bank" || workload === "register") {
    return "it needs the workload queue, store or steps";
  }
  if (fault === "silence") return null;
  if (fault === "kill-two") return replicas === FIVE ? null : `it needs --replicas ${FIVE}`;
  const needed = fault === "replicas" ? FIVE : replicas + 1;
  return nodes >= needed ? null : `it needs --nodes ${needed}`;
}

/** Every partition must get a leader, and a new topic must work, before the two return. */
async function killTwo(
  { fleet, cluster, random, victim }: ClusterFaultContext,
): Promise<ActiveFault> {
  const servers = [victim, random.pick(fleet.servers.filter((server) => server !== victim))];
  await Promise.all(servers.map((server) => fleet.kill(server)));
  return withRestart(fleet, servers, `kill -9 of ${namesOf(servers)}`, async () => {
    await fleet.waitUntil(`leaders without ${namesOf(servers)}`, TIMEOUT_MS, async () => {
      const { length } = partitionRows(await cluster.status())
        .filter(({ leader }) => leader === null || servers.some(({ name }) => name === leader));
      return length === 0 ? null : `${length} partitions have none`;
    });
    await cluster.writeToNewTopic();
  });
}

/** A server fails just after the number has changed, and the number changes back while it is down. */
async function changeReplicas(
  { fleet, cluster, victim }: ClusterFaultContext,
): Promise<ActiveFault> {
  const other = cluster.replicas === THREE ? FIVE : THREE;
  await cluster.setReplicas(other);
  await fleet.kill(victim);
  const description = `change to ${other} replicas, and kill -9 of ${victim.name}`;
  let isChangedBack = false;
  const fault = withRestart(fleet, [victim], description, async () => {
    isChangedBack = await trySetReplicas(cluster);
  });
  const end = async () => {
    await fault.end();
    await fleet.waitUntil(
      `${cluster.replicas} replicas`,
      TIMEOUT_MS,
      async () =>
        isChangedBack || await trySetReplicas(cluster) ? null : "too few servers are running",
    );
    return true;
  };
  return { ...fault, end };
}

/** Restores the number of replicas. Returns false if too few servers are running for it. */
async function trySetReplicas(cluster: ClusterControl): Promise<boolean> {
  try {
    await cluster.setReplicas(cluster.replicas);
    return true;
  } catch (thrown) {
    if (thrown instanceof TrilogError && thrown.code === "not_enough_brokers") return false;
    throw thrown;
  }
}

/** A broker dies while the other disks are nearly full. Its replicas must not be rebuilt there. */
async function diskLow({ fleet, cluster, random }: ClusterFaultContext): Promise<ActiveFault> {
  const { brokers, heartbeatIntervalMs } = await cluster.status();
  const lost = random.pick(brokers.filter(({ held }) => held > 0));
  const serverOf = (id: string) => fleet.servers.find(({ name }) => name === id)!;
  const others = brokers.filter((broker) => broker !== lost);
  for (const { id, usedBytes } of others) {
    serverOf(id).disk!.fillExcept(
      Math.floor((usedBytes ?? 0) * (1 - LOW_DISK_RATIO) / LOW_DISK_RATIO),
    );
  }
  await sleep(systemClock, 2 * heartbeatIntervalMs);
  const before = await cluster.status();
  const victim = serverOf(lost.id);
  await fleet.kill(victim);
  const description = `kill -9 of ${victim.name}, while the other disks are ${
    100 * LOW_DISK_RATIO
  } % full`;
  return withRestart(fleet, [victim], description, async () => {
    await fleet.waitUntil(`the death of ${lost.id}`, TIMEOUT_MS, async () => {
      const { brokers } = await cluster.status();
      return brokers.some(({ id, alive }) => id === lost.id && alive) ? "it counts as alive" : null;
    });
    await sleep(systemClock, REPLACEMENT_MS);
    requireNoCopyToFullDisks(before, await cluster.status());
    for (const { id } of others) serverOf(id).disk!.free();
  });
}

/** Throws if a broker whose disk was nearly full at both times has gained a replica in between. */
export function requireNoCopyToFullDisks(before: ClusterStatus, after: ClusterStatus): void {
  const isNearlyFull = ({ brokers }: ClusterStatus, id: string) =>
    brokers.some(({ replicaId, usedBytes, freeBytes }) =>
      replicaId === id && usedBytes !== null && freeBytes !== null &&
      usedBytes >= limits.nearlyFullDiskRatio * (usedBytes + freeBytes)
    );
  for (const { topic, partition, raftGroupId, replicas } of after.partitions) {
    const earlier = before.partitions.find((one) => one.raftGroupId === raftGroupId);
    if (earlier === undefined) continue;
    const target = replicas.find((id) =>
      ![...earlier.replicas, ...earlier.voters].includes(id) && isNearlyFull(before, id) &&
      isNearlyFull(after, id)
    );
    if (target === undefined) continue;
    const { id } = after.brokers.find(({ replicaId }) => replicaId === target)!;
    throw new TrilogError(
      "corrupt",
      `Cannot accept the repair of ${topic}/${partition}: it was copied to ${id}, whose disk is nearly full`,
    );
  }
}

/** Returns a fault that runs `whileDown` at its end, and then restarts the killed servers. */
function withRestart(
  fleet: Fleet,
  servers: readonly Server[],
  description: string,
  whileDown: () => Promise<void>,
): ActiveFault {
  return {
    description,
    servers,
    async end() {
      await whileDown();
      for (const server of servers) fleet.restart(server);
      await fleet.listening(servers);
      return true;
    },
  };
}
