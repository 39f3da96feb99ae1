/**
 * PURE. This module determines how many servers can fail without stopping the cluster or losing data.
 * The managers and every partition, including the coordinator partitions, must keep a majority of
 * available voters, whichever servers those are. Non-voting replicas do not count.
 */

import { limits } from "../../../base/limits.ts";
import type { ClusterStatus } from "../../../protocol/mod.ts";
import { counted } from "../../../base/text/units.ts";
import type { Evidence } from "../evidence.ts";
import { brokenLinksOf } from "../findings/fitness_findings.ts";
import {
  currentVoters,
  growthOf,
  isPartOfServer,
  listNames,
  MIN_FAULT_TOLERANT_VOTERS,
  serverOf,
  votingManagers,
} from "./growth.ts";
import { type Unavailability, VoterAvailability } from "./voter_availability.ts";

export interface FaultTolerance {
  readonly anyServerMayFail: boolean;
  /** The number of servers that may fail together, in addition to those that are unavailable. */
  readonly tolerableFailures: number;
  /**
   * The reason why some server must not fail, as a sentence without its period. It is null if any
   * one server can fail.
   */
  readonly reason: string | null;
}

/** The voters of one Raft group. */
interface VoterSet {
  /** The number of available voters beyond a majority. It is negative if there is no majority. */
  readonly spareVoters: number;
  readonly problems: readonly Unavailability[];
}

/** `contactWithinMs` is that of {@link VoterAvailability}. */
export function faultToleranceOf(evidence: Evidence, contactWithinMs = Infinity): FaultTolerance {
  const intolerant = (reason: string) => ({
    anyServerMayFail: false,
    tolerableFailures: 0,
    reason,
  });
  if (evidence.stale) return intolerant("no majority of the managers answers");
  const voterSets = voterSetsOf(evidence, contactWithinMs);
  const reason = tooFewServers(evidence.status) ?? unavailableVoters(voterSets) ??
    withoutLeaders(evidence.status);
  if (reason !== null) return intolerant(reason);
  // The two ends of a broken link do not count towards the same majority.
  const links = brokenLinksOf(evidence);
  const tolerableFailures = voterSets
    .reduce((fewest, { spareVoters }) => Math.min(fewest, spareVoters), Infinity) - links.length;
  if (tolerableFailures > 0) return { anyServerMayFail: true, tolerableFailures, reason };
  return intolerant(`the link between ${listNames(links[0].ends)} is broken`);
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

function voterSetsOf(evidence: Evidence, contactWithinMs: number): VoterSet[] {
  const { status } = evidence;
  const availability = new VoterAvailability(evidence, contactWithinMs);
  const voterSet = (voters: readonly (Unavailability | null)[]) => {
    const problems = voters.filter((problem) => problem !== null);
    const majority = Math.floor(voters.length / 2) + 1;
    return { spareVoters: voters.length - problems.length - majority, problems };
  };
  return [
    voterSet(votingManagers(status).map((manager) => availability.ofManager(manager))),
    // During a move, the new voters may already be needed before the managers are notified of the
    // change.
    ...status.partitions.flatMap((partition) =>
      [currentVoters(partition), partition.replicas].map((voters) =>
        voterSet(voters.map((replicaId) => availability.ofReplica(partition, replicaId)))
      )
    ),
  ];
}

/** Describes the unavailable voters of the Raft groups that one more failure would stop. */
function unavailableVoters(voterSets: readonly VoterSet[]): string | null {
  const problems = voterSets.flatMap(({ spareVoters, problems }) =>
    spareVoters < 1 ? problems : []
  );
  // A server that is down also leaves the followers of its partitions unconfirmed.
  const causes = problems.some(({ kind }) => kind === "down")
    ? problems.filter(({ kind }) => kind !== "unconfirmed")
    : problems;
  return causes.length === 0 ? null : listNames([...new Set(causes.map(({ text }) => text))]);
}

function withoutLeaders({ partitions }: ClusterStatus): string | null {
  const { length } = partitions.filter(({ leader, voters, replicas }) =>
    leader === null || Math.min(voters.length, replicas.length) < MIN_FAULT_TOLERANT_VOTERS
  );
  if (length === 0) return null;
  return `${counted(length, "partition")} ${length === 1 ? "has" : "have"} ` +
    "no leader or fewer than three voters";
}
