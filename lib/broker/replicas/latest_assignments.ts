/**
 * This module holds the newest assignments that this broker has received from the managers. The
 * assignments list the replicas that the broker should host, and the addresses of its peers. They
 * are indexed by Raft group, by partition and by replica id.
 */

import { formerName } from "../../consensus/node/member_plan.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import type { AssignedReplica, Assignments, Peer } from "../../protocol/mod.ts";

/** The parts of assignments that are always complete. */
type CompleteParts = Omit<Assignments, "replicas" | "changedTopics">;

const NO_ASSIGNMENTS: CompleteParts = {
  version: 0,
  tombstones: [],
  peers: [],
  superseded: [],
  isClosed: false,
};

export class LatestAssignments {
  /** The current assignments. Their version is 0 until the first ones arrive. */
  current: CompleteParts = NO_ASSIGNMENTS;
  private peers = new Map<ReplicaId, Peer>();
  private readonly byRaftGroupId = new Map<string, AssignedReplica>();
  /** The assigned replicas by topic and partition. */
  private readonly byTopic = new Map<string, Map<number, AssignedReplica>>();

  get version(): number {
    return this.current.version;
  }

  replicas(): AssignedReplica[] {
    return [...this.byRaftGroupId.values()];
  }

  /** Returns whether new assignments differ from the current ones only in the replicas they list. */
  changeOnlyTopics({ changedTopics, tombstones, peers, superseded }: Assignments): boolean {
    const { current } = this;
    return changedTopics !== null && tombstones.length === 0 &&
      JSON.stringify([peers, superseded]) === JSON.stringify([current.peers, current.superseded]);
  }

  /**
   * Stores the assignments if they are newer than the current ones, and returns whether it did.
   * Older ones are ignored, so that replica placement never reverts.
   */
  update(assignments: Assignments): boolean {
    if (assignments.version <= this.version) return false;
    this.current = assignments;
    this.peers = new Map(assignments.peers.map((peer) => [peer.replicaId, peer]));
    for (const topic of assignments.changedTopics ?? this.byTopic.keys()) {
      this.byTopic.get(topic)?.forEach(({ raftGroupId }) => this.byRaftGroupId.delete(raftGroupId));
      this.byTopic.delete(topic);
    }
    for (const replica of assignments.replicas) {
      this.byRaftGroupId.set(replica.raftGroupId, replica);
      const ofTopic = this.byTopic.get(replica.topic) ?? new Map<number, AssignedReplica>();
      this.byTopic.set(replica.topic, ofTopic.set(replica.partition, replica));
    }
    return true;
  }

  /** Returns this broker's assignment for a Raft group, or undefined if it has not received one. */
  replica(raftGroupId: string): AssignedReplica | undefined {
    return this.byRaftGroupId.get(raftGroupId);
  }

  /**
   * Returns this broker's assignment for a topic partition, or undefined if it has not received
   * one.
   */
  replicaOf(topic: string, partition: number): AssignedReplica | undefined {
    return this.byTopic.get(topic)?.get(partition);
  }

  /** Returns the address that the managers have recorded for a broker. */
  addressOf(id: ReplicaId): string | undefined {
    return this.peers.get(id)?.address;
  }

  /**
   * Returns why an earlier identity of the broker `name` is no longer a member, in the same words
   * that the managers use.
   */
  supersededReason(name: string): string | undefined {
    if (this.version === 0) return undefined;
    const { peers, superseded } = this.current;
    const successor = peers.find(({ id, replicaId }) =>
      id === name && !superseded.includes(replicaId)
    );
    return successor === undefined
      ? "it was removed from the cluster"
      : `it was replaced by ${successor.replicaId}`;
  }

  /**
   * Returns the name and address of a broker for a Raft membership, or `fallback` if the managers
   * do not list the broker. Names must be unique within a membership. If a broker with a new data
   * directory has taken over the name, the old broker's name therefore includes a prefix of its
   * replica id.
   */
  nodeOf(id: ReplicaId, fallback?: NodeInfo): NodeInfo {
    const peer = this.peers.get(id);
    if (peer === undefined) return fallback ?? { name: id, address: "unknown:0" };
    const replaced = this.current.superseded.includes(id);
    return { name: replaced ? formerName(peer.id, id) : peer.id, address: peer.address };
  }
}
