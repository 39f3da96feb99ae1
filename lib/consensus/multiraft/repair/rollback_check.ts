/**
 * This module runs the rollback check of a newly opened replica, which detects that the replica's
 * files were replaced by an older copy. Each acknowledgement or vote that a replica sends is a
 * "promise" that its state is durable. The replica asks every member which promises that member has
 * received from it, and answers the same query from others. A promise that is reported back is a
 * "claim" (see acknowledged.ts).
 *
 * A query is retried because connections may not exist yet. The retries are limited because a
 * member that is down remembers nothing when it restarts.
 *
 * The query also wakes a leader that has quiesced without this replica. A leader that the query
 * does not reach finds the replica by itself (see left_out_members.ts).
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Message, ReplicaId } from "../../raft/types.ts";
import { type Claim, NO_CLAIM, type PromiseTracker } from "./acknowledged.ts";
import { claimCodec, FrameKind } from "../frames.ts";
import type { GroupMember, ReplicaContext } from "../replica_context.ts";

/** The delay before the first retry. It doubles with each retry, up to {@link MAX_RETRY_DELAY_MS}. */
const FIRST_RETRY_DELAY_MS = 100;
const MAX_RETRY_DELAY_MS = 5_000;
const MAX_ATTEMPTS = 12;

export class RollbackCheck<HostedReplica extends GroupMember> {
  private readonly responded = new Set<ReplicaId>();
  private attempts = 0;
  /** The time of the next attempt. */
  nextAttemptMs = -Infinity;

  constructor(
    private readonly context: ReplicaContext<HostedReplica>,
    private readonly replica: HostedReplica,
    private readonly promiseTracker: PromiseTracker,
  ) {}

  /** Queries the members that have not responded yet, if an attempt is due. */
  tick(nowMs: number): void {
    if (nowMs < this.nextAttemptMs) return;
    const { group, raft } = this.replica;
    const { self } = this.context;
    const pending = Object.keys(raft.membership.nodes)
      .filter((id) => id !== self && !this.responded.has(id));
    const isRetried = pending.length > 0;
    this.nextAttemptMs = nowMs +
      Math.min(FIRST_RETRY_DELAY_MS * 2 ** this.attempts, MAX_RETRY_DELAY_MS);
    if (isRetried) this.attempts += 1;
    if (!isRetried || this.attempts === MAX_ATTEMPTS) this.nextAttemptMs = Infinity;
    for (const id of pending) this.context.sendFrame(id, group, [FrameKind.opened, null]);
  }

  /**
   * Returns the promises that a member made to this replica, by term, or `NO_CLAIM` if there are
   * none.
   */
  claimsOf(peer: ReplicaId): readonly Claim[] {
    const claims = this.promiseTracker.claimsOf(peer);
    return claims.length > 0 ? claims : [NO_CLAIM];
  }

  /** Sends a member the promises that it made to this replica. */
  sendClaims(peer: ReplicaId): void {
    for (const claim of this.claimsOf(peer)) {
      const body = [FrameKind.acknowledged, claimCodec.encode(claim)];
      this.context.sendFrame(peer, this.replica.group, body);
    }
  }

  /** Records an outgoing message. */
  recordSent(message: Message): void {
    this.promiseTracker.recordSent(message);
  }

  /**
   * Records a member's message. If the message contradicts the member's earlier promises, those
   * promises are sent back to the member.
   */
  recordReceived(message: Message): void {
    if (this.promiseTracker.recordReceived(message)) this.sendClaims(message.from);
  }

  /**
   * Checks a member's report of what this replica acknowledged. Throws `rolled_back` if the local
   * log lacks the reported entry or vote.
   */
  onClaim(peer: ReplicaId, claim: Claim): void {
    this.responded.add(peer);
    if (!this.promiseTracker.isForgotten(claim)) return;
    const { raft, group } = this.replica;
    const { name } = raft.membership.nodes[peer] ?? { name: peer };
    const promised = claim.index === 0
      ? `this replica voted in term ${claim.term}`
      : `this replica stored entry ${claim.index} in term ${claim.term}`;
    const reason =
      `${name} has recorded that ${promised}, but the local log does not show that, so the ` +
      "local files are an older copy";
    throw new TrilogError("rolled_back", `Cannot rejoin ${group}: ${reason}`);
  }
}
