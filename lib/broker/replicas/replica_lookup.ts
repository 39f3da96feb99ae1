/** This module finds a broker's open replicas by their partition, Raft group or role. */

import { TrilogError } from "../../base/errors.ts";
import { CoordinatorPartition } from "../../coordinator/coordinator_partition.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  internalTopicError,
  type KnownLeader,
  leadersMethod,
  type RequestOf,
} from "../../protocol/mod.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { ServedPartition } from "../served_partition.ts";
import type { Hosting } from "./hosting.ts";
import type { LatestAssignments } from "./latest_assignments.ts";

/** The class `ServedReplica` or one of its subclasses. */
export type ReplicaClass<Served> = abstract new (...parameters: never[]) => Served;

export class ReplicaLookup {
  /** Whether no replica may be used until the jump of `recovery/copy_jump.ts` is done. */
  isJumping = false;

  constructor(
    private readonly brokerName: string,
    private readonly hosting: Hosting,
    private readonly assignments: LatestAssignments,
  ) {}

  /** Returns this broker's open replica of a topic partition, or undefined if it has none. */
  servedReplica(topic: string, partition: number): ServedReplica | undefined {
    if (this.isJumping) return undefined;
    const assigned = this.assignments.replicaOf(topic, partition);
    const served = this.hosting.get(assigned?.raftGroupId ?? "")?.partition ?? undefined;
    // A replica of an obsolete epoch stays open for a moment after the new assignment has arrived.
    return served?.epoch === assigned?.epoch ? served : undefined;
  }

  /**
   * Returns this broker's replica of a Raft group, which must be an instance of `kind`. Throws
   * `unknown_group` if there is none, which means that the caller's metadata or this broker's
   * assignments are out of date.
   */
  requireReplica<Served extends ServedReplica>(
    raftGroupId: string,
    epoch: number,
    kind: ReplicaClass<Served>,
  ): Served {
    if (this.isJumping) {
      const reason = "the server has started on a copy, which it is making consistent";
      throw new TrilogError("unavailable", `Cannot serve ${raftGroupId} yet: ${reason}`);
    }
    const hosted = this.hosting.get(raftGroupId);
    const partition = hosted?.partition instanceof kind ? hosted.partition : null;
    if (partition?.epoch === epoch) return partition;
    if (hosted?.partition && partition === null && isForMessages(kind)) throw internalTopicError();
    const reason = hosted?.manifest.state === "quarantined"
      ? `its replica on ${this.brokerName} is quarantined`
      : partition === null
      ? "this broker has no open replica of that Raft group"
      : `this broker's replica is in epoch ${partition.epoch}`;
    throw new TrilogError(
      "unknown_group",
      `Cannot serve ${raftGroupId} in epoch ${epoch}: ${reason}`,
    );
  }

  /** Returns the coordinator partitions that have a replica on this broker. */
  coordinatorPartitions(): CoordinatorPartition[] {
    return Array.from(
      { length: COORDINATOR_PARTITIONS },
      (_, partition) => this.servedReplica(COORDINATOR_TOPIC, partition),
    ).filter((servedReplica) => servedReplica instanceof CoordinatorPartition);
  }

  /** A restarted broker serves its replicas before a manager has sent it their assignments. */
  openCoordinatorPartitions(): CoordinatorPartition[] {
    const assigned = this.coordinatorPartitions();
    if (assigned.length > 0 || this.isJumping) return assigned;
    return [...this.hosting.served()].filter((served) => served instanceof CoordinatorPartition);
  }

  /**
   * Returns the leader that the local replica of each Raft group follows. Groups without a known
   * leader are omitted.
   */
  knownLeaders(groups: RequestOf<typeof leadersMethod>["groups"]): KnownLeader[] {
    return groups.flatMap(({ raftGroupId, epoch }) => {
      const partition = this.hosting.get(raftGroupId)?.partition ?? null;
      const address = partition?.replica.leaderAddress();
      if (partition?.epoch !== epoch || address === undefined) return [];
      return [{ raftGroupId, address, term: partition.replica.raft.term }];
    });
  }

  ledPartitions(): ServedPartition[] {
    return [...this.hosting.partitions()].filter(({ replica }) => replica.isLeader);
  }
}

function isForMessages(kind: ReplicaClass<ServedReplica>): boolean {
  return kind === ServedPartition;
}
