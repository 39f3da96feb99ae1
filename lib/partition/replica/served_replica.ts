/**
 * This module defines the base class of all replicas that a broker serves. A served replica is an
 * open member of a Raft group together with its state machine. There is one subclass for each kind
 * of state: `ServedPartition` stores messages, and `CoordinatorPartition` stores group state.
 */

import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { PartitionRef } from "../../protocol/mod.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { type ReplicaSpace, UNLIMITED_SPACE } from "./replica_space.ts";
import { type ReplicaMemory, UNLIMITED_MEMORY } from "./replica_memory.ts";
import type { TableBytes } from "../../base/load/memory_budget.ts";
import type { Writer } from "../../protocol/cluster/disk_writers.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** A topic partition, together with the id and the epoch of its Raft group. */
export interface PartitionIdentity extends PartitionRef {
  readonly epoch: number;
}

export abstract class ServedReplica implements PartitionIdentity {
  readonly raftGroupId: string;
  readonly epoch: number;
  readonly topic: string;
  readonly partition: number;
  /** Whether a membership change that this broker has proposed is in flight. */
  changingMembers = false;
  /** Notifies waiting requests whenever entries have been applied. */
  readonly changes: ChangeNotifier;
  space: ReplicaSpace = UNLIMITED_SPACE;
  memory: ReplicaMemory = UNLIMITED_MEMORY;
  private closed = false;

  constructor(identity: PartitionIdentity, readonly replica: Replica, clock: Clock) {
    this.raftGroupId = identity.raftGroupId;
    this.epoch = identity.epoch;
    this.topic = identity.topic;
    this.partition = identity.partition;
    this.changes = new ChangeNotifier(clock);
    replica.onApplied(() => this.changes.notify());
  }

  /** The name `TOPIC/PARTITION`, for messages and logs. */
  get label(): string {
    return partitionLabel(this);
  }

  get hasClosed(): boolean {
    return this.closed;
  }

  /** The offsets that heartbeats report. Both are 0 if the replica stores no messages. */
  get offsetRange(): { readonly startOffset: number; readonly endOffset: number } {
    return { startOffset: 0, endOffset: 0 };
  }

  /** Returns the memory that the replicated tables take, by the shares of the budget. */
  abstract tableBytes(): TableBytes;

  /**
   * Throws `not_leader` unless this replica is the leader. The error includes the leader's address
   * if it is known. Throws `unknown_group` if the replica is closed to clients.
   */
  requireLeader(action: string): void {
    if (this.closed) {
      const reason = "its replica on this broker is closed";
      throw new TrilogError(
        "unknown_group",
        sentence`Cannot ${action} ${partitionNoun(this.label)}: ${reason}`,
      );
    }
    if (this.replica.isLeader) return;
    if (this.replica.isWaitingForSlot) this.replica.prioritizeCampaign();
    const leader = this.replica.leaderAddress();
    const missing = leader === undefined ? this.replica.missingQuorum() : null;
    const reason = this.notLeaderReason(leader, missing);
    const message = sentence`Cannot ${action} ${partitionNoun(this.label)}: ${reason}`;
    const subcode = missing === null ? undefined : "missing_quorum";
    throw new TrilogError("not_leader", message, { leader, subcode });
  }

  /** Throws `disk_full` unless `bytes` of new messages or keys may be proposed. */
  requireSpace(action: string, bytes: number, writer?: Writer): void {
    const refusal = this.space.refusal(action, bytes, writer);
    if (refusal !== null) throw refusal;
  }

  /** Returns whether this replica is the leader and its current term is `term`. */
  leadsIn(term: number): boolean {
    return this.replica.isLeader && this.replica.raft.term === term;
  }

  private notLeaderReason(leader: string | undefined, missing: Text | null): Text {
    if (leader !== undefined) return "another broker leads it";
    return missing === null
      ? `${this.label} has no leader just now`
      : sentence`${this.label} has no majority: ${missing}`;
  }

  /** Refuses clients from now on, because the replica is closed or about to be deleted. */
  close(): void {
    this.closed = true;
    this.wakeAll();
  }

  /** Wakes all waiting requests, so that they check whether the leader has changed. */
  wakeAll(): void {
    this.changes.release();
  }
}

/** Returns only the fields that identify a partition in a request to a coordinator. */
export function partitionRefOf({ topic, partition, raftGroupId }: PartitionRef): PartitionRef {
  return { topic, partition, raftGroupId };
}
