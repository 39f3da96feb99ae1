/**
 * This module checks whether a deployment (a simulated cluster of managers and brokers) has
 * recovered after all faults have ended. If not, the module describes the deployment's state.
 */

import { raftGroupName } from "../../../broker/replicas/replica_manifest.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { votersAmong } from "../../../consensus/node/member_plan.ts";
import { replicaCountOf } from "../../../manager/metadata/replica_count.ts";
import { replicationFactorOf } from "../../../manager/metadata/replication_factor.ts";
import { votersOf } from "../../../protocol/cluster/voters.ts";
import type { Deployment } from "./deployment.ts";
import { METADATA_GROUP } from "./machine.ts";

/** Returns the index that all replicas of a leader's group must have applied. */
type RequiredIndex = (leader: Replica) => number;

const lastIndexOf: RequiredIndex = (leader) => leader.status().last.index;

/**
 * Returns the problems that keep the deployment from being healthy. The list is empty if it is
 * healthy.
 */
export function healthProblems(deployment: Deployment, requiredIndex = lastIndexOf): string[] {
  return [
    ...managerProblems(deployment, requiredIndex),
    ...brokerProblems(deployment),
    ...partitionProblems(deployment, requiredIndex),
  ];
}

/**
 * Returns {@link healthProblems} as a function to poll. A busy group is never idle, so its replicas
 * need only the entries that their leader had at the previous poll.
 */
export function healthPoll(deployment: Deployment): () => string[] {
  let current = new Map<Replica, number>();
  return () => {
    const previous = current;
    current = new Map();
    return healthProblems(deployment, (leader) => {
      const lastIndex = lastIndexOf(leader);
      current.set(leader, lastIndex);
      return Math.min(lastIndex, previous.get(leader) ?? Infinity);
    });
  };
}

/** Describes every machine and its replicas, to help diagnose a run that makes no progress. */
export function describe(deployment: Deployment): string {
  return deployment.machines.map((machine) => {
    const replicas = machine.replicas().map((replica) => {
      const { role, term, commit, applied, last, membership, leader } = replica.status();
      const members = JSON.stringify({ ...membership, nodes: undefined });
      const quiescentSuffix = replica.quiescent ? ", quiescent" : "";
      return `  ${replica.group} ${role} term ${term} commit ${commit} applied ${applied} ` +
        `last ${last.index} leader ${leader} ${members}${quiescentSuffix}`;
    });
    const state = machine.running ? `runs as ${machine.replicaId}` : "is down";
    return [`${machine.name} ${state}`, ...replicas].join("\n");
  }).join("\n");
}

function managerProblems(deployment: Deployment, requiredIndex: RequiredIndex): string[] {
  const leader = deployment.leader(METADATA_GROUP)?.replica;
  if (leader === undefined) return ["the managers have no leader"];
  const managers = deployment.currentManagers;
  const ids = managers.map((one) => one.serverOf(METADATA_GROUP)?.directory.replicaId ?? "?");
  const chosen = deployment.metadata?.chosenReplicas ?? Infinity;
  const chosenOrDefault = chosen <= ids.length ? chosen : votersAmong(ids.length);
  const voters = deployment.options.growth === null ? ids.length : chosenOrDefault;
  const problems = membershipProblem(leader, ids, voters);
  if (problems !== null) return [`managers: ${problems}`];
  const registered = ids.map((id) => leader.raft.membership.nodes[id].address);
  const staleAddressIndex = managers.findIndex(({ address }, at) => registered[at] !== address);
  if (staleAddressIndex >= 0) {
    return [
      `${managers[staleAddressIndex].name} is registered at the old address ${
        registered[staleAddressIndex]
      }`,
    ];
  }
  const replicas = managers.map((manager) => manager.replica(METADATA_GROUP));
  return lagProblems(leader, replicas, requiredIndex(leader));
}

function brokerProblems(deployment: Deployment): string[] {
  const { metadata } = deployment;
  if (metadata === null) return ["no manager has metadata"];
  return deployment.brokers.flatMap(({ name, lifecycle, replicaId, address }) => {
    if (lifecycle === "spare" || lifecycle === "gone") return [];
    const registered = metadata.brokers.get(name);
    if (registered === undefined || registered.replicaId !== replicaId) {
      return [`${name} is not registered`];
    }
    if (registered.address !== address) {
      return [`${name} is registered at the old address ${registered.address}`];
    }
    return registered.alive ? [] : [`${name} is considered dead`];
  });
}

function partitionProblems(deployment: Deployment, requiredIndex: RequiredIndex): string[] {
  const { metadata } = deployment;
  const topics = metadata?.sortedTopics() ?? [];
  const problems = topics.flatMap((topic) =>
    topic.partitions.flatMap((partition, number) => {
      const group = raftGroupName(partition);
      const label = `${topic.name}/${number} (${group})`;
      const leader = deployment.leader(group)?.replica;
      if (leader === undefined) return [`${label} has no leader`];
      const replicaCount = partition.replicas.length;
      if (replicaCount < replicationFactorOf(metadata!)) {
        return [`${label} has only ${replicaCount} replicas`];
      }
      if (replicaCount > replicaCountOf(metadata!)) {
        return [`${label} still has ${replicaCount} replicas`];
      }
      const { length: voters } = votersOf(partition.replicas);
      const members = membershipProblem(leader, partition.replicas, voters);
      if (members !== null) return [`${label}: ${members}`];
      const replicas = partition.replicas.map((id) =>
        deployment.brokers.find(({ replicaId }) => replicaId === id)?.host?.replica(group)
      );
      return lagProblems(leader, replicas, requiredIndex(leader));
    })
  );
  const tombstones = metadata?.tombstones.size ?? 0;
  return tombstones === 0
    ? problems
    : [...problems, `${tombstones} replicas are still to be deleted`];
}

/** Checks that the group has exactly the expected members, and that `count` of them are voters. */
function membershipProblem(
  leader: Replica,
  expected: readonly string[],
  count: number,
): string | null {
  const { voters, outgoing, learners } = leader.raft.membership;
  const isCorrect = outgoing.length === 0 && voters.length === count &&
    [...voters, ...learners].sort().join() === [...expected].sort().join();
  return isCorrect
    ? null
    : `voters are ${voters.join()} and should be ${count} of ${expected.join()}`;
}

/** Checks that all replicas have applied the leader's log up to `end`, and nothing beyond that log. */
function lagProblems(
  leader: Replica,
  replicas: readonly (Replica | undefined)[],
  end: number,
): string[] {
  const laggingCount = replicas.map((replica) => replica?.appliedIndex ?? -1)
    .filter((applied) => applied < end || applied > lastIndexOf(leader)).length;
  return laggingCount === 0
    ? []
    : [`${leader.group}: ${laggingCount} replicas have not applied index ${end}`];
}
