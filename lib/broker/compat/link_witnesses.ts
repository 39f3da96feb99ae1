/**
 * This module finds out from brokers of releases up to 0.5.0 that a missing peer is running. Their
 * pings do not say whom they reach, but they answer which leaders they follow, and they would have
 * replaced a leader that is down.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { TcpPeers } from "../../consensus/net/peers.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { ReplicaId } from "../../consensus/raft/types.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";
import { callMethod } from "../../protocol/calls.ts";
import { leadersMethod } from "../../protocol/mod.ts";

/** The number of checks that a witness gets to notice that its leader is down. */
const GRACE_CHECKS = 3;
const MAX_QUERIED_GROUPS = 32;
const QUERY_TIMEOUT_MS = 1_000;

interface Absence {
  checks: number;
  /** It stays set while the link is down, because the peer then gives up its leaderships too. */
  wasSeenLeading: boolean;
}

export class LinkWitnesses {
  private absences = new Map<ReplicaId, Absence>();

  constructor(
    private readonly peers: Pick<TcpPeers, "linkStates">,
    private readonly caller: Caller,
    private readonly assignments: LatestAssignments,
  ) {}

  /** See `FitnessHooks.runningAmong`. */
  runningAmong(missing: readonly ReplicaId[]): ReplicaId[] {
    const linked = missing.length === 0 ? [] : this.peers.linkStates()
      .filter(({ isWorking }) => isWorking);
    const mustAsk = linked.length > 0 && linked.every(({ report }) => report === null);
    this.absences = new Map((mustAsk ? missing : []).map((peer) => [
      peer,
      this.absences.get(peer) ?? { checks: 0, wasSeenLeading: false },
    ]));
    for (const [peer, absence] of this.absences) {
      if (++absence.checks <= GRACE_CHECKS || absence.wasSeenLeading) continue;
      const witness = linked[absence.checks % linked.length].peer;
      this.followsAsLeader(witness, peer).then(
        (follows) => absence.wasSeenLeading ||= follows,
        ignoreBecause("the next check asks again"),
      );
    }
    return missing.filter((peer) => this.absences.get(peer)?.wasSeenLeading);
  }

  private async followsAsLeader(witness: ReplicaId, peer: ReplicaId): Promise<boolean> {
    const { assignments, caller } = this;
    const groups = assignments.replicas()
      .filter(({ replicas }) => replicas[0] === peer && replicas.includes(witness))
      .slice(0, MAX_QUERIED_GROUPS);
    const address = assignments.addressOf(witness);
    if (groups.length === 0 || address === undefined) return false;
    const response = await callMethod(caller, address, leadersMethod, { groups }, QUERY_TIMEOUT_MS);
    return response.leaders.some((leader) => leader.address === assignments.addressOf(peer));
  }
}
