/**
 * This module combines the local budget with the reports of the peers, to decide how large the
 * tables of a Raft group may become and whether the group has memory for new work.
 */

import { TrilogError } from "../../base/errors.ts";
import {
  MEMORY_SHARES,
  type MemoryBudget,
  type ShareName,
  type TableReport,
} from "../../base/load/memory_budget.ts";
import { WHOLE_PROCESS } from "../../consensus/net/reports/disk_report.ts";
import type { ReplicaId } from "../../consensus/raft/types.ts";
import type { ReplicaMemory } from "../../partition/replica/replica_memory.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import { type ReportingPeers, VoterRoom } from "../space/voter_room.ts";
import type { BrokerMemory } from "./broker_memory.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

export class RaftGroupMemory implements ReplicaMemory {
  private readonly voters: VoterRoom;

  constructor(
    private readonly served: ServedReplica,
    private readonly local: BrokerMemory,
    private readonly peers: ReportingPeers,
  ) {
    this.voters = new VoterRoom(served.replica, peers, (id) => this.hasUsedUp(id, WHOLE_PROCESS));
  }

  /** A member that is down counts with its last report, because it must catch up later. */
  smallestBudget(): MemoryBudget {
    const budgets = this.members().map((id) => this.peers.diskOf(id).memory?.budgetBytes);
    return this.local.budget.atMost(Math.min(...budgets.map((bytes) => bytes ?? Infinity)));
  }

  reportedTables(): TableReport[] {
    return this.members().flatMap((id) => this.peers.diskOf(id).memory?.tables ?? []);
  }

  /** The last report of a member that is down does not count, because it could never free memory. */
  isUsedUp(share: ShareName): boolean {
    return this.local.usedUp.includes(share) ||
      this.members().some((id) => this.peers.isConnected(id) && this.hasUsedUp(id, share));
  }

  requireRoom(action: string, share?: ShareName): void {
    const hasRoom = !this.local.usedUp.includes(WHOLE_PROCESS);
    const hasMajority = this.voters.hasMajority(hasRoom);
    if (!hasRoom && hasMajority) this.voters.transferLeadership();
    if (!hasRoom) throw this.refusal(action, "the server's memory is full");
    if (!hasMajority) throw this.refusal(action, "the memory of too many replicas is full");
    if (share === undefined) return;
    // The reports lag behind, and one replica's table can grow by many megabytes in that time.
    const ownBytes = this.served.tableBytes()[share] ?? 0;
    if (ownBytes < this.smallestBudget().shareBytes(share) && !this.isUsedUp(share)) return;
    throw this.refusal(action, `a server's memory for ${MEMORY_SHARES[share].holds} is full`);
  }

  private refusal(action: string, reason: string): TrilogError {
    const advice = "Give the servers more memory, or run `trilog explain` to see what fills it";
    const message = sentence`Cannot ${action} ${
      partitionNoun(this.served.label)
    }: ${reason}. ${advice}`;
    return new TrilogError("disk_full", message);
  }

  private members(): ReplicaId[] {
    return Object.keys(this.served.replica.raft.membership.nodes);
  }

  private hasUsedUp(peer: ReplicaId, name: string): boolean {
    return this.peers.diskOf(peer).memory?.usedUp.includes(name) ?? false;
  }
}
