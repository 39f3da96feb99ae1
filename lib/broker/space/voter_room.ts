/** This module decides whether enough voters of a Raft group have room on their disks or in memory. */

import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { TcpPeers } from "../../consensus/net/peers.ts";
import { quorumValue } from "../../consensus/raft/quorum.ts";
import type { ReplicaId } from "../../consensus/raft/types.ts";

export type ReportingPeers = Pick<TcpPeers, "self" | "diskOf" | "isConnected">;

export class VoterRoom {
  /** `isFull` reads a peer's last report. */
  constructor(
    private readonly replica: Replica,
    private readonly peers: ReportingPeers,
    private readonly isFull: (peer: ReplicaId) => boolean,
  ) {}

  /** A peer that is down cannot stand in for a full one, but it is no reason to refuse by itself. */
  hasMajority(hasOwnRoom: boolean): boolean {
    const { self } = this.peers;
    const { membership } = this.replica.raft;
    const isFull = (id: ReplicaId) => id === self ? !hasOwnRoom : this.isFull(id);
    if (!membership.voters.some(isFull)) return true;
    const hasRoom = (id: ReplicaId) => id === self ? hasOwnRoom : this.peerHasRoom(id);
    return quorumValue(membership, (id) => Number(hasRoom(id))) === 1;
  }

  peerHasRoom(id: ReplicaId): boolean {
    const { peers } = this;
    return id !== peers.self && peers.isConnected(id) && !this.isFull(id);
  }

  /** Call it if the other replicas can accept new data without this one. */
  transferLeadership(): void {
    const { membership: { voters }, transferTo } = this.replica.status();
    const to = voters.find((id) => this.peerHasRoom(id));
    if (to !== undefined && transferTo === null) this.replica.transferLeadership(to);
  }
}
