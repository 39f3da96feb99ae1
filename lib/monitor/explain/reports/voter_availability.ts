/**
 * PURE. This module decides whether a voter is available, which means that its group could rely on it
 * for a majority right now. `cluster status --wait`, `explain --if-down` and the readiness probe all
 * ask here, so that none of them allows a stop that another would forbid.
 */

import type { BrokerStatus, ManagerStatus, PartitionStatus } from "../../../protocol/mod.ts";
import { brokerState, isOutOfContact } from "../cluster_state.ts";
import type { Evidence } from "../evidence.ts";
import { hasLostData } from "../findings/identities.ts";
import { absenceOf, hasEnded } from "../findings/outage.ts";

/**
 * A replica that lacks more log entries than this is catching up. The limit is above the lag that a
 * normal burst of traffic causes.
 */
const CATCHING_UP_ENTRIES = 500;

/** The reason why a voter is not available. */
export interface Unavailability {
  /**
   * - `down`: its server does not respond, or its data is lost or damaged.
   * - `full`: its disk is full.
   * - `behind`: it is catching up.
   * - `unconfirmed`: nothing proves that it is running and has caught up.
   */
  readonly kind: "down" | "full" | "behind" | "unconfirmed";
  /** A sentence without its period. */
  readonly text: string;
}

interface KnownBroker {
  readonly id: string;
  readonly problem: Unavailability | null;
}

export class VoterAvailability {
  /** The brokers, by replica id. */
  private readonly brokers: ReadonlyMap<string, KnownBroker>;
  /** The followers that are far behind or of unknown lag, as `RAFT_GROUP_ID REPLICA_ID`. */
  private readonly lags = new Map<string, "behind" | "unconfirmed">();

  /**
   * A server counts as available only if the leader of the managers was in contact with it within
   * `contactWithinMs`, because the managers take seconds to detect a failure.
   */
  constructor(private readonly evidence: Evidence, private readonly contactWithinMs = Infinity) {
    this.brokers = new Map(evidence.status.brokers.map((broker) => [
      broker.replicaId,
      { id: broker.id, problem: this.ofBroker(broker) },
    ]));
    const lags = [...evidence.contacts.values()].flatMap(({ replicaLags = [] }) => replicaLags);
    for (const { group, replicaId, entries } of lags) {
      // The name of a partition's Raft group ends with its epoch.
      const key = `${group.replace(/@\d+$/, "")} ${replicaId}`;
      if ((entries ?? 0) > CATCHING_UP_ENTRIES) this.lags.set(key, "behind");
      else if (entries === null && !this.lags.has(key)) this.lags.set(key, "unconfirmed");
    }
  }

  /** Returns null if the manager is available. */
  ofManager(manager: ManagerStatus): Unavailability | null {
    const { id, lastHeardMs: lastContactMs, behind } = manager;
    if (hasLostData("manager", manager, this.evidence)) return lostData(id);
    const hasFailed = this.evidence.contacts.get(id)?.failure != null;
    if (isOutOfContact(manager) || hasFailed) return silent(id);
    if ((lastContactMs ?? 0) > this.contactWithinMs) return notInContact(id);
    return (behind ?? 0) > CATCHING_UP_ENTRIES ? catchingUp(id) : null;
  }

  /** Returns null if the replica is available, or would be if it voted. */
  ofReplica(partition: PartitionStatus, replicaId: string): Unavailability | null {
    const broker = this.brokers.get(replicaId);
    if (broker === undefined) {
      return { kind: "down", text: "replicas of a lost disk are not rebuilt yet" };
    }
    const { id, problem } = broker;
    if (problem?.kind === "down") return problem;
    if (partition.quarantined.includes(replicaId) || partition.repairing.includes(replicaId)) {
      return { kind: "down", text: `${id} has a damaged replica` };
    }
    if (problem !== null) return problem;
    const lag = this.lags.get(`${partition.raftGroupId} ${replicaId}`);
    if (lag === "behind") return catchingUp(id);
    if (lag === "unconfirmed") {
      return { kind: lag, text: `${id} has not answered the leader of a partition yet` };
    }
    return replicaId === partition.leader ? null : this.lackOfReport(partition);
  }

  /** Only a partition's leader knows the lag of the followers, so its missing metrics prove nothing. */
  private lackOfReport({ leader }: PartitionStatus): Unavailability | null {
    const id = this.brokers.get(leader ?? "")?.id;
    const contact = id === undefined ? undefined : this.evidence.contacts.get(id);
    if (contact === undefined || (contact.failure === null && !contact.lacksMetrics)) return null;
    return { kind: "unconfirmed", text: `${id} has not reported how far its followers are` };
  }

  private ofBroker(broker: BrokerStatus): Unavailability | null {
    const { id, lastHeartbeatMs } = broker;
    const absence = absenceOf(id, this.evidence);
    if (absence === "lost") return lostData(id);
    if (absence !== null && absence !== "full") return silent(id);
    const contact = this.evidence.contacts.get(id);
    if (contact?.failure != null) {
      // Its heartbeats still arrive, so a server that has not refused the request may only be slow.
      return { ...silent(id), kind: hasEnded(contact.failure) ? "down" : "unconfirmed" };
    }
    if (absence === "full" || contact?.disk?.isFull) {
      return { kind: "full", text: `the disk of ${id} is full` };
    }
    if (brokerState(broker, this.evidence.status, false) === "late") return silent(id);
    return (lastHeartbeatMs ?? 0) > this.contactWithinMs ? notInContact(id) : null;
  }
}

function silent(id: string): Unavailability {
  return { kind: "down", text: `${id} does not answer` };
}

function lostData(id: string): Unavailability {
  return { kind: "down", text: `${id} has lost its data` };
}

function catchingUp(id: string): Unavailability {
  return { kind: "behind", text: `${id} is catching up` };
}

function notInContact(id: string): Unavailability {
  return { kind: "unconfirmed", text: `${id} has not been in contact yet` };
}
