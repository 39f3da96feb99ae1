/** The newest assignments that this broker has heard of, by group and by replica id. */

import { formerName } from "../../consensus/node/member_plan.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import type { AssignedReplica, Assignments, Peer } from "../protocol/mod.ts";
import { labelOf } from "./hosting_notes.ts";

const NONE: Assignments = { version: 0, replicas: [], tombstones: [], peers: [], superseded: [] };

export class LatestAssignments {
  /** Version 0 before the first ones came. */
  current: Assignments = NONE;
  private peers = new Map<ReplicaId, Peer>();
  private wanted = new Map<string, AssignedReplica>();
  /** The same by `TOPIC/PARTITION`. */
  private byLabel = new Map<string, AssignedReplica>();

  get version(): number {
    return this.current.version;
  }

  /** Keeps newer assignments. Older ones change nothing: placements never go back. */
  take(assignments: Assignments): boolean {
    if (assignments.version <= this.version) return false;
    this.current = assignments;
    this.peers = new Map(assignments.peers.map((peer) => [peer.replicaId, peer]));
    this.wanted = new Map(assignments.replicas.map((replica) => [replica.groupId, replica]));
    this.byLabel = new Map(assignments.replicas.map((replica) => [labelOf(replica), replica]));
    return true;
  }

  /** What is wanted of a group here; undefined where nothing is, or where it is not known yet. */
  replica(groupId: string): AssignedReplica | undefined {
    return this.wanted.get(groupId);
  }

  /** The same for a topic's partition. */
  replicaOf(topic: string, partition: number): AssignedReplica | undefined {
    return this.byLabel.get(labelOf({ topic, partition }));
  }

  /** Address of a broker, as the managers have it. */
  addressOf(id: ReplicaId): string | undefined {
    return this.peers.get(id)?.address;
  }

  /** Why an identity of a broker of this name takes no part any more, as the managers would say. */
  whyFormer(name: string): string | undefined {
    if (this.version === 0) return undefined;
    const { peers, superseded } = this.current;
    const holder = peers.find(({ id, replicaId }) =>
      id === name && !superseded.includes(replicaId)
    );
    return holder === undefined
      ? "it was removed from the cluster"
      : `it was replaced by ${holder.replicaId}`;
  }

  /**
   * A broker as a member of a group; `known` where the managers do not name it. Names are unique
   * within a membership: a replaced identity carries the beginning of its replica id.
   */
  nodeOf(id: ReplicaId, known?: NodeInfo): NodeInfo {
    const peer = this.peers.get(id);
    if (peer === undefined) return known ?? { name: id, address: "unknown:0" };
    const replaced = this.current.superseded.includes(id);
    return { name: replaced ? formerName(peer.id, id) : peer.id, address: peer.address };
  }
}
