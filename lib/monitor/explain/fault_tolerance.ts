/**
 * PURE. This module determines whether any one server can fail without stopping the cluster or
 * losing data. That is the case if the managers and every partition, including the coordinator
 * partitions, keep a majority of their voters after the loss of any single server. Non-voting
 * replicas do not count.
 */

import { limits } from "../../base/limits.ts";
import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../queue/protocol/mod.ts";
import { counted } from "../../base/text/units.ts";
import { brokerState, isOutOfContact } from "./cluster_state.ts";
import type { Evidence } from "./evidence.ts";
import { brokenLinksOf } from "./fitness_findings.ts";
import {
  currentVoters,
  growthOf,
  isPartOfServer,
  listNames,
  MIN_FAULT_TOLERANT_VOTERS,
  serverOf,
  votingManagers,
} from "./growth.ts";
import { absenceOf } from "./outage.ts";

/**
 * A replica that lacks more log entries than this is catching up. The limit is above the lag that a
 * normal burst of traffic causes.
 */
const CATCHING_UP_ENTRIES = 500;

export interface FaultTolerance {
  readonly anyServerMayFail: boolean;
  /**
   * The reason why some server must not fail, as a sentence without its period. It is null if any
   * one server can fail.
   */
  readonly reason: string | null;
}

/**
 * Returns whether any one server can fail. A server counts as available only if the leader of the
 * managers was in contact with it within `contactWithinMs`.
 *
 * Only a recent heartbeat proves that a voter still exists. The managers take seconds to detect a
 * failure, and a response to a direct request may come from a new process that has the same address
 * but an empty disk.
 */
export function faultToleranceOf(evidence: Evidence, contactWithinMs = Infinity): FaultTolerance {
  const reason = evidence.stale
    ? "no majority of the managers answers"
    : tooFewServers(evidence.status) ?? unavailableVoters(evidence, contactWithinMs) ??
      withoutLeaders(evidence.status) ?? brokenLink(evidence);
  return { anyServerMayFail: reason === null, reason };
}

/** The two ends of a broken link cannot form a majority without a third server. */
function brokenLink(evidence: Evidence): string | null {
  const [link] = brokenLinksOf(evidence);
  return link === undefined ? null : `the link between ${listNames(link.ends)} is broken`;
}

function tooFewServers(status: ClusterStatus): string | null {
  const growth = growthOf(status);
  if (growth !== null) {
    return growth.needsServer ? `${growth.text}; a third server has to join` : growth.text;
  }
  const voters = votingManagers(status);
  if (voters.length === 1 && isPartOfServer(voters[0], status)) {
    return `${voters[0].id} is the only server; two more have to join`;
  }
  if (voters.length < MIN_FAULT_TOLERANT_VOTERS) {
    return `${
      listNames(voters.map(({ id }) => id))
    } must not fail: three voting managers are needed`;
  }
  const { size } = new Set(status.brokers.map((broker) => serverOf(broker, status)));
  if (size >= limits.partitionReplicas) return null;
  return `topics need brokers on ${limits.partitionReplicas} servers, and there are brokers on ` +
    `${size}`;
}

/** Describes the unavailable voters of the Raft groups that one more failure would stop. */
function unavailableVoters(evidence: Evidence, contactWithinMs: number): string | null {
  const { status, contacts } = evidence;
  const problems = new Set<string>();
  const check = (voterProblems: readonly (string | null)[]) => {
    const missing = voterProblems.filter((problem) => problem !== null);
    const survivors = voterProblems.length - missing.length - 1;
    if (2 * survivors <= voterProblems.length) {
      for (const problem of missing) problems.add(problem);
    }
  };
  check(
    votingManagers(status).map((manager) => managerProblem(manager, evidence, contactWithinMs)),
  );
  const brokers = new Map(status.brokers.map((broker) => [
    broker.replicaId,
    { id: broker.id, problem: brokerProblem(broker, evidence, contactWithinMs) },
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
      return lagging.has(`${partition.raftGroupId} ${replicaId}`)
        ? `${broker.id} is catching up`
        : null;
    };
    check(currentVoters(partition).map(replicaProblem));
    // During a move, the new voters may already be needed before the managers are notified of the
    // change.
    check(partition.replicas.map(replicaProblem));
  }
  return problems.size === 0 ? null : listNames([...problems]);
}

function managerProblem(
  manager: ManagerStatus,
  { contacts }: Evidence,
  contactWithinMs: number,
): string | null {
  const { id, lastHeardMs: lastContactMs, behind } = manager;
  if (isOutOfContact(manager) || contacts.get(id)?.failure != null) return `${id} does not answer`;
  if ((lastContactMs ?? 0) > contactWithinMs) return `${id} has not been in contact yet`;
  return (behind ?? 0) > CATCHING_UP_ENTRIES ? `${id} is catching up` : null;
}

function brokerProblem(
  broker: BrokerStatus,
  evidence: Evidence,
  contactWithinMs: number,
): string | null {
  const { id, lastHeartbeatMs } = broker;
  const state = brokerState(broker, evidence.status, false);
  const absence = absenceOf(id, evidence);
  if (absence === "full") return `the disk of ${id} is full`;
  if (absence !== null || state === "late") return `${id} does not answer`;
  return (lastHeartbeatMs ?? 0) > contactWithinMs ? `${id} has not been in contact yet` : null;
}

function withoutLeaders({ partitions }: ClusterStatus): string | null {
  const { length } = partitions.filter(({ leader, voters, replicas }) =>
    leader === null || Math.min(voters.length, replicas.length) < MIN_FAULT_TOLERANT_VOTERS
  );
  if (length === 0) return null;
  return `${counted(length, "partition")} ${length === 1 ? "has" : "have"} ` +
    "no leader or fewer than three voters";
}
