/**
 * This module manages a consumer's membership in its group. It joins, sends heartbeats, receives
 * assignments, releases partitions and leaves. An expelled member rejoins automatically under a new
 * member id.
 *
 * A member is in one of these states:
 * - Joining. It has chosen a random member id and asks to join with it.
 * - Assigned. It claims its partitions (registers as their owner), then consumes them.
 * - Revoking, for one partition. It stops delivering and commits the messages that are done. It
 *   releases the partition when everything is committed, or after `revokeMs`.
 * - Fenced. The coordinator has expelled it, or another member owns its partition. It drops its
 *   state and rejoins under a new member id, or fails.
 * - Left. This is permanent, unless it has an `instanceId` and a process with that id joins.
 *
 * Failures are handled as follows (see consumer_states_test.ts and consumer_rebalance_test.ts):
 * - If the response to a join is lost, the join is retried with the same id, so only one member is
 *   created.
 * - If `stop` is called during a join, the member leaves when the response arrives.
 * - If the response to a claim is lost, the claim is retried with the same generation and member.
 * - If the process stalls for half a session timeout, it delivers nothing until the coordinator has
 *   responded, because its fetched messages may now belong to another member.
 * - If a partition fails while another has a backlog, `next` rejects once before it delivers
 *   anything else. The other partitions continue.
 * - If a revoked partition has messages that are done but not committed, they are committed
 *   immediately, with retries.
 * - If the application never requests the next message, a revoked partition is released after
 *   `revokeMs`, and the current message is redelivered.
 * - If a revocation is cancelled, the partition continues under the same generation.
 * - If the response to a release is lost, heartbeats repeat the release until an assignment
 *   reflects it.
 * - If `onRevoked` does not resolve, the partition is released after `revokeMs`.
 * - If the member is fenced while it holds messages, its commits are refused and the messages are
 *   redelivered.
 * - If another process joins with the same `instanceId`, the iteration ends permanently, because
 *   the two would otherwise fence each other forever.
 * - If the response to a leave is lost, the member has still left. If the request is lost, the
 *   session timeout expels the member.
 * - If the last commit fails, `stop` rejects, but the member has left.
 * - If a process with the same `instanceId` joins within the session timeout, it gets the
 *   partitions under a new generation.
 * - If a static member stops while a partition is being revoked, that partition is released
 *   immediately.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { Backoff, type BackoffRange } from "../../base/async/backoff.ts";
import { type Clock, sleep, type Timer } from "../../base/time/clock.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import { every } from "../../base/async/periodic.ts";
import type { Random } from "../../base/prng.ts";
import type { ConsumerSettings } from "./consumer_options.ts";
import type { GroupRequests } from "./group_requests.ts";
import {
  type GrantedPartition,
  type GroupAssignment,
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
} from "../../protocol/mod.ts";

/** The part of the client that a group membership uses. */
export interface GroupAccess {
  readonly clock: Clock;
  readonly random: Random;
  readonly groups: Pick<GroupRequests, "request">;
  /** Returns an id that has never been used before. */
  newRequestId(): string;
}

export interface MembershipOptions extends ConsumerSettings {
  readonly group: string;
  readonly topics: readonly string[];
  /** Called with each new assignment of the member, in order of generation. */
  readonly onAssigned: (assignment: GroupAssignment, member: string) => void;
  /** Called when the member has been expelled and has lost all of its partitions. */
  readonly onExpelled: () => void;
  /**
   * Called when the coordinator confirms the membership after this process was paused or blocked.
   * See {@link GroupMembership.isConfirmed}.
   */
  readonly onConfirmed: () => void;
  /** Called when the membership has failed permanently. */
  readonly onFailed: (error: TrilogError) => void;
}

/** The number of heartbeats per session timeout. The session survives if all but one are lost. */
const HEARTBEATS_PER_SESSION = 4;
const JOIN_TIMEOUT_MS = 5_000;
const LEAVE_TIMEOUT_MS = 3_000;
const RETRY_BACKOFF: BackoffRange = { firstMs: 50, longestMs: 1_000 };

export class GroupMembership {
  /** The member id, or null while the consumer is not a member. */
  private member: string | null = null;
  /** The member id of the pending join. It is kept until the outcome of the join is known. */
  private joiningMemberId: string | null = null;
  /** Whether the consumer has been a member before. */
  private returning = false;
  /** The latest assignment, or null before the first one. */
  assignment: GroupAssignment | null = null;
  private readonly released = new Map<string, GrantedPartition>();
  private readonly heartbeatMs: number;
  private readonly backoff: Backoff;
  /** Whether any released partition has not been reported to the coordinator yet. */
  private hasUnreportedReleases = false;
  /** The request in flight that reports released partitions. */
  private reporting: Promise<void> | null = null;
  private stopped = false;
  private leavesGroup = true;
  private lastResponseMs: number;
  /** The time at which this process was last seen running. {@link isConfirmed} updates it. */
  lastRunningMs: number;
  /** The time at which a stall was detected, or -Infinity if the membership is confirmed. */
  private stallDetectedMs = -Infinity;
  private timer: Timer | null = null;

  constructor(private readonly access: GroupAccess, private readonly options: MembershipOptions) {
    this.heartbeatMs = Math.floor(options.sessionTimeoutMs / HEARTBEATS_PER_SESSION);
    this.backoff = new Backoff(access.random, RETRY_BACKOFF);
    this.lastResponseMs = this.lastRunningMs = access.clock.monotonicMs();
  }

  start(): void {
    void this.run();
    this.timer = every(this.access.clock, this.heartbeatMs, () => this.detectStall());
  }

  /**
   * Returns false if this process stalled (was paused, or blocked its event loop) for half a
   * session timeout and has had no response from the coordinator since. The member may then have
   * been expelled and must not deliver messages. An unavailable coordinator alone does not have
   * this effect, because it expels no members.
   */
  isConfirmed(): boolean {
    this.detectStall();
    return this.stallDetectedMs === -Infinity;
  }

  /**
   * Reports partitions as released. Resolves when the coordinator has responded or is unreachable.
   */
  async release(partitions: readonly GrantedPartition[]): Promise<void> {
    for (const { raftGroupId, generation } of partitions) {
      this.released.set(raftGroupId, { raftGroupId, generation });
    }
    this.hasUnreportedReleases ||= partitions.length > 0;
    await this.reportReleases();
  }

  /** Returns whether a partition was released in this generation. */
  hasReleased({ raftGroupId, generation }: GrantedPartition): boolean {
    return this.released.get(raftGroupId)?.generation === generation;
  }

  /**
   * Ends the membership locally. If `depart` is true, it asks the coordinator to remove the member
   * immediately, and relies on the session timeout if that fails. Otherwise the partitions stay
   * reserved for the next member with the same instance id.
   */
  async leave(depart: boolean): Promise<void> {
    this.stopped = true;
    this.leavesGroup = depart;
    this.timer?.cancel();
    const member = this.member ?? this.joiningMemberId;
    this.member = null;
    if (member !== null && depart) await this.depart(member);
  }

  private async run(): Promise<void> {
    while (!this.stopped) {
      try {
        if (this.member === null) await this.join();
        else await this.heartbeat(this.member, this.heartbeatMs);
        this.lastResponseMs = this.access.clock.monotonicMs();
        this.backoff.reset();
      } catch (thrown) {
        if (!await this.recover(toTrilogError(thrown))) return;
      }
    }
  }

  private async join(): Promise<void> {
    const { group, topics, strategy, sessionTimeoutMs, name, instanceId: instance } = this.options;
    const member = this.joiningMemberId ??= this.access.newRequestId();
    const session = { strategy, sessionTimeoutMs, instance, returning: this.returning };
    const request = { group, member, client: name, topics, ...session };
    await this.access.groups.request(joinGroupMethod, request, JOIN_TIMEOUT_MS);
    if (this.stopped) return this.leavesGroup ? await this.depart(member) : undefined;
    this.joiningMemberId = null;
    this.returning = true;
    this.member = member;
  }

  private detectStall(): void {
    const nowMs = this.access.clock.monotonicMs();
    const stalledMs = nowMs - this.lastRunningMs;
    this.lastRunningMs = nowMs;
    if (2 * stalledMs < this.options.sessionTimeoutMs || this.member === null) return;
    this.stallDetectedMs = nowMs;
    // Send an extra heartbeat, because the pending long poll may not return for a while.
    this.heartbeat(this.member, 0).catch(ignoreBecause("the regular heartbeats report it"));
  }

  private async depart(member: string): Promise<void> {
    const { group } = this.options;
    await this.access.groups.request(leaveGroupMethod, { group, member }, LEAVE_TIMEOUT_MS)
      .catch(ignoreBecause("the session expires instead"));
  }

  private async heartbeat(member: string, maxWaitMs: number): Promise<void> {
    const { group, instanceId: instance } = this.options;
    const { clock, groups } = this.access;
    const generation = this.assignment?.generation ?? 0;
    const released = [...this.released.values()];
    const request = { group, member, instance, generation, released, maxWaitMs };
    // The timeout is twice the long-poll time, which leaves the coordinator time to respond.
    const attemptMs = 2 * this.heartbeatMs;
    const sentMs = clock.monotonicMs();
    const response = await groups.request(groupHeartbeatMethod, request, attemptMs, attemptMs);
    if (member !== this.member) return;
    this.applyAssignment(response, member);
    if (sentMs >= this.stallDetectedMs) this.confirmMembership();
  }

  private confirmMembership(): void {
    if (this.stallDetectedMs === -Infinity) return;
    this.stallDetectedMs = -Infinity;
    this.options.onConfirmed();
  }

  private applyAssignment(assignment: GroupAssignment, member: string): void {
    if (assignment.generation <= (this.assignment?.generation ?? 0)) return;
    this.assignment = assignment;
    const generations = new Map(
      assignment.partitions.map((partition) => [partition.raftGroupId, partition.generation]),
    );
    for (const { raftGroupId, generation } of [...this.released.values()]) {
      if (generations.get(raftGroupId) !== generation) this.released.delete(raftGroupId);
    }
    this.options.onAssigned(assignment, member);
  }

  /** Sends releases immediately, in parallel with the long-polling heartbeat. */
  private reportReleases(): Promise<void> {
    if (this.reporting !== null) return this.reporting;
    if (!this.hasUnreportedReleases || this.member === null) return Promise.resolve();
    return this.reporting = this.sendReleases();
  }

  private async sendReleases(): Promise<void> {
    try {
      while (this.hasUnreportedReleases && this.member !== null) {
        this.hasUnreportedReleases = false;
        await this.heartbeat(this.member, 0);
      }
    } catch {
      // The next heartbeat repeats the releases.
    } finally {
      this.reporting = null;
    }
  }

  /** Handles a failed join or heartbeat. Returns false if the membership has ended. */
  private async recover(error: TrilogError): Promise<boolean> {
    if (this.stopped) return false;
    if (error.code === "no_such_member" || error.code === "no_such_group") {
      this.resetMembership();
      return true;
    }
    const unresponsiveMs = this.access.clock.monotonicMs() - this.lastResponseMs;
    if (!error.retryable || unresponsiveMs > this.options.patienceMs) {
      this.stopped = true;
      this.timer?.cancel();
      // Another process has taken over the instance id, so this one must neither continue nor
      // rejoin.
      if (error.code === "fenced") this.resetMembership();
      this.options.onFailed(error);
      return false;
    }
    await sleep(this.access.clock, this.backoff.next());
    return true;
  }

  private resetMembership(): void {
    this.member = null;
    this.assignment = null;
    this.options.onExpelled();
    this.released.clear();
    this.confirmMembership();
  }
}
