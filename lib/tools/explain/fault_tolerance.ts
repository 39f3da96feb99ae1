/**
 * PURE. Whether any one server may fail without stopping the cluster or losing data. That is so when
 * the managers and every partition, those that store the state of groups included, keep a majority
 * of their voters without any single one. Replicas without a vote do not count.
 */

import { limits } from "../../base/limits.ts";
import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../queue/protocol/mod.ts";
import { counted } from "../cli/units.ts";
import { brokerState, isSilent } from "./cluster_state.ts";
import type { Evidence } from "./evidence.ts";
import {
  currentVoters,
  growthOf,
  isOfServer,
  named,
  serverOf,
  TOLERANT_VOTERS,
  votingManagers,
} from "./growth.ts";
import { absenceOf } from "./outage.ts";

/** A replica that lacks more log entries than a moment of heavy traffic adds is catching up. */
const CATCHING_UP_ENTRIES = 500;

export interface FaultTolerance {
  readonly anyServerMayFail: boolean;
  /** Why some server may not fail, as a sentence without its period; null if any one may. */
  readonly reason: string | null;
}

/**
 * `heardWithinMs`: a server counts only if the leading manager heard it within this time. The
 * managers take seconds to notice a failure, and a process with an empty disk answers at the address
 * of the one that it replaces, so only a recent heartbeat proves that a voter still exists.
 */
export function faultToleranceOf(evidence: Evidence, heardWithinMs = Infinity): FaultTolerance {
  const reason = evidence.stale
    ? "no majority of the managers answers"
    : tooFewServers(evidence.status) ?? unavailableVoters(evidence, heardWithinMs) ??
      withoutLeaders(evidence.status);
  return { anyServerMayFail: reason === null, reason };
}

function tooFewServers(status: ClusterStatus): string | null {
  const growth = growthOf(status);
  if (growth !== null) {
    return growth.needsServer ? `${growth.text}; a third server has to join` : growth.text;
  }
  const voters = votingManagers(status);
  if (voters.length === 1 && isOfServer(voters[0], status)) {
    return `${voters[0].id} is the only server; two more have to join`;
  }
  if (voters.length < TOLERANT_VOTERS) {
    return `${named(voters.map(({ id }) => id))} may not fail: three managers have to vote`;
  }
  const { size } = new Set(status.brokers.map((broker) => serverOf(broker, status)));
  if (size >= limits.partitionReplicas) return null;
  return `topics need brokers on ${limits.partitionReplicas} servers, and there are brokers on ${size}`;
}

/** Names the voters that are missing from Raft groups which one more failure would stop. */
function unavailableVoters(evidence: Evidence, heardWithinMs: number): string | null {
  const { status, contacts } = evidence;
  const problems = new Set<string>();
  const check = (found: readonly (string | null)[]) => {
    const missing = found.filter((problem) => problem !== null);
    const survivors = found.length - missing.length - 1;
    if (2 * survivors <= found.length) { for (const problem of missing) problems.add(problem); }
  };
  check(votingManagers(status).map((one) => managerProblem(one, evidence, heardWithinMs)));
  const brokers = new Map(status.brokers.map((broker) => [
    broker.replicaId,
    { id: broker.id, problem: brokerProblem(broker, evidence, heardWithinMs) },
  ]));
  const lagging = new Set(
    [...contacts.values()].flatMap(({ replicaLags = [] }) => replicaLags)
      .filter(({ entries }) => entries > CATCHING_UP_ENTRIES)
      // The name of a partition's Raft group ends with its epoch.
      .map(({ group, replicaId }) => `${group.replace(/@\d+$/, "")} ${replicaId}`),
  );
  for (const partition of status.partitions) {
    const replicaProblem = (replicaId: string) => {
      const broker = brokers.get(replicaId);
      if (broker === undefined) return "replicas of a lost disk are not rebuilt yet";
      if (broker.problem !== null) return broker.problem;
      if ([...partition.quarantined, ...partition.repairing].includes(replicaId)) {
        return `${broker.id} has a damaged replica`;
      }
      return lagging.has(`${partition.groupId} ${replicaId}`)
        ? `${broker.id} is catching up`
        : null;
    };
    check(currentVoters(partition).map(replicaProblem));
    // During a move the next voters may already be needed, before the managers hear of that.
    check(partition.replicas.map(replicaProblem));
  }
  return problems.size === 0 ? null : named([...problems]);
}

function managerProblem(
  manager: ManagerStatus,
  { contacts }: Evidence,
  heardWithinMs: number,
): string | null {
  const { id, lastHeardMs, behind } = manager;
  if (isSilent(manager) || contacts.get(id)?.failure != null) return `${id} does not answer`;
  if ((lastHeardMs ?? 0) > heardWithinMs) return `${id} has not been heard yet`;
  return (behind ?? 0) > CATCHING_UP_ENTRIES ? `${id} is catching up` : null;
}

function brokerProblem(
  broker: BrokerStatus,
  evidence: Evidence,
  heardWithinMs: number,
): string | null {
  const { id, lastHeartbeatMs } = broker;
  const state = brokerState(broker, evidence.status, false);
  const absence = absenceOf(id, evidence);
  if (absence === "full") return `the disk of ${id} is full`;
  if (absence !== null || state === "late") return `${id} does not answer`;
  return (lastHeartbeatMs ?? 0) > heardWithinMs ? `${id} has not been heard yet` : null;
}

function withoutLeaders({ partitions }: ClusterStatus): string | null {
  const { length } = partitions.filter(({ leader, voters, replicas }) =>
    leader === null || Math.min(voters.length, replicas.length) < TOLERANT_VOTERS
  );
  if (length === 0) return null;
  return `${counted(length, "partition")} ${length === 1 ? "has" : "have"} ` +
    "no leader or fewer than three voters";
}
