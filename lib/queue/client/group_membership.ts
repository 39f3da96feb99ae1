/**
 * A consumer's membership in its group: joins, sends heartbeats, takes assignments, releases
 * partitions, leaves. A member that was expelled returns by itself under a new name.
 *
 * States of a member:
 * - joining: it chose a random name and asks to join under it
 * - assigned: it claims what it is granted, fetches, hands out and commits
 * - revoking, for one partition: it hands out nothing more and commits what is done; it releases
 *   the partition when nothing is uncommitted, or after `revokeMs`
 * - fenced: the coordinator has expelled it, or another member has a partition; it drops everything
 *   and joins under a new name, or fails
 * - left: for good, or with an `instanceId` until a process of that name comes
 *
 * Windows of each state (tests: consumer_states_test.ts, consumer_rebalance_test.ts):
 * - joining, the answer is lost: the join is repeated under the same name, so there is one member
 * - joining, `stop` comes before the answer: the member leaves when the answer comes
 * - assigned, a claim's answer is lost: a claim of the same generation and member may be repeated
 * - assigned, the process sleeps for half a session: it hands out nothing until the
 *   coordinator has answered, since fetched messages may be another's
 * - assigned, a partition fails while another has a backlog: `next` rejects once before it hands
 *   out anything else; the others go on
 * - revoking, messages are done and not committed: they are committed at once, until it succeeds
 * - revoking, the program never asks for the next message: the partition goes after `revokeMs`, and
 *   the message in hand is delivered again
 * - revoking, the partition becomes its own again: it goes on under the same generation
 * - revoking, the release's answer is lost: heartbeats carry the release until an assignment shows
 *   it
 * - revoking, `onRevoked` does not resolve: `revokeMs` bounds it
 * - fenced while it holds messages: its commits are refused, and the messages are delivered again
 * - fenced, another process joins under its `instanceId`: the iteration ends for good, since two of
 *   one name would take turns without end
 * - left, the answer is lost: it has left; where the request was lost, the session timeout expels
 *   it
 * - left, the last commit fails: `stop` rejects, and has left
 * - left, a namesake comes within the session: it gets the partitions under a new generation
 * - left, an instance stops while a partition is on its way: that one is released at once
 */

import { Backoff, type PauseRange } from "../../base/backoff.ts";
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import { every } from "../../base/periodic.ts";
import type { Random } from "../../base/prng.ts";
import type { ConsumerSettings } from "./consumer_options.ts";
import type { GroupRequests } from "./group_requests.ts";
import {
  type GrantedPartition,
  type GroupAssignment,
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
} from "../protocol/mod.ts";

/** What a membership needs of its client. */
export interface GroupAccess {
  readonly clock: Clock;
  readonly random: Random;
  readonly groups: Pick<GroupRequests, "request">;
  /** A name that was never used before. */
  newRequestId(): string;
}

export interface MembershipOptions extends ConsumerSettings {
  readonly group: string;
  readonly topics: readonly string[];
  /** A newer assignment of the member of that name: called in order of generation. */
  readonly onAssigned: (assignment: GroupAssignment, member: string) => void;
  /** Nothing that was assigned is this consumer's any more. */
  readonly onExpelled: () => void;
  /** It is a member beyond doubt again; see {@link GroupMembership.isSure}. */
  readonly onSure: () => void;
  /** It will not go on by itself. */
  readonly onFailed: (error: TrilogError) => void;
}

/** Heartbeats in a session timeout: so many may be lost, less one. */
const HEARTBEATS_IN_SESSION = 4;
const JOIN_MS = 5_000;
const LEAVE_MS = 3_000;
const PAUSES: PauseRange = { firstMs: 50, longestMs: 1_000 };

export class GroupMembership {
  /** This member's name, null while it is none. */
  private member: string | null = null;
  /** The name it asked to join under: kept until it is certain whether it did. */
  private joining: string | null = null;
  /** Whether it was a member before. */
  private returning = false;
  /** The newest one; null before the first. */
  assignment: GroupAssignment | null = null;
  private readonly released = new Map<string, GrantedPartition>();
  private readonly heartbeatMs: number;
  private readonly backoff: Backoff;
  /** Whether something was released since releases were last sent, and whether they are now. */
  private unreported = false;
  private reporting: Promise<void> | null = null;
  private stopped = false;
  private departs = true;
  private heardMs: number;
  /** When this process was last seen awake, and when it last found that it had been asleep. */
  private awakeMs: number;
  private doubtMs = -Infinity;
  private timer: Timer | null = null;

  constructor(private readonly access: GroupAccess, private readonly options: MembershipOptions) {
    this.heartbeatMs = Math.floor(options.sessionTimeoutMs / HEARTBEATS_IN_SESSION);
    this.backoff = new Backoff(access.random, PAUSES);
    this.heardMs = this.awakeMs = access.clock.monotonicMs();
  }

  start(): void {
    void this.run();
    this.timer = every(this.access.clock, this.heartbeatMs, () => this.noticeSleep());
  }

  /**
   * False when this process was asleep (paused, or busy without a break) for half a session and
   * has not heard the coordinator since: it may have been expelled, and should deliver nothing until
   * it has an answer. A mere lack of a coordinator is no reason, since no member is expelled then.
   */
  isSure(): boolean {
    this.noticeSleep();
    return this.doubtMs === -Infinity;
  }

  /** Reports partitions as given up; resolves when the coordinator has answered, or is unreachable. */
  async release(partitions: readonly GrantedPartition[]): Promise<void> {
    for (const { groupId, generation } of partitions) {
      this.released.set(groupId, { groupId, generation });
    }
    this.unreported ||= partitions.length > 0;
    await this.reportReleases();
  }

  /** Whether a partition was given up under this generation. */
  hasReleased({ groupId, generation }: GrantedPartition): boolean {
    return this.released.get(groupId)?.generation === generation;
  }

  /**
   * Ends the membership here. With `depart` the coordinator is asked to remove the member at once
   * (what fails is left to the session timeout); without, the partitions wait for the next member
   * of the same instance.
   */
  async leave(depart: boolean): Promise<void> {
    this.stopped = true;
    this.departs = depart;
    this.timer?.cancel();
    const member = this.member ?? this.joining;
    this.member = null;
    if (member !== null && depart) await this.depart(member);
  }

  private async run(): Promise<void> {
    while (!this.stopped) {
      try {
        if (this.member === null) await this.join();
        else await this.heartbeat(this.member, this.heartbeatMs);
        this.heardMs = this.access.clock.monotonicMs();
        this.backoff.reset();
      } catch (thrown) {
        if (!await this.recover(toTrilogError(thrown))) return;
      }
    }
  }

  private async join(): Promise<void> {
    const { group, topics, strategy, sessionTimeoutMs, name, instanceId: instance } = this.options;
    const member = this.joining ??= this.access.newRequestId();
    const session = { strategy, sessionTimeoutMs, instance, returning: this.returning };
    const request = { group, member, client: name, topics, ...session };
    await this.access.groups.request(joinGroupMethod, request, JOIN_MS);
    if (this.stopped) return this.departs ? await this.depart(member) : undefined;
    this.joining = null;
    this.returning = true;
    this.member = member;
  }

  private noticeSleep(): void {
    const nowMs = this.access.clock.monotonicMs();
    const asleepMs = nowMs - this.awakeMs;
    this.awakeMs = nowMs;
    if (2 * asleepMs < this.options.sessionTimeoutMs || this.member === null) return;
    this.doubtMs = nowMs;
    // The heartbeat that waits for news there may wait for a while yet.
    this.heartbeat(this.member, 0).catch(() => {});
  }

  private async depart(member: string): Promise<void> {
    const { group } = this.options;
    await this.access.groups.request(leaveGroupMethod, { group, member }, LEAVE_MS)
      .catch(() => {});
  }

  private async heartbeat(member: string, maxWaitMs: number): Promise<void> {
    const { group, instanceId: instance } = this.options;
    const { clock, groups } = this.access;
    const generation = this.assignment?.generation ?? 0;
    const released = [...this.released.values()];
    const request = { group, member, instance, generation, released, maxWaitMs };
    // A coordinator that is asked to wait is given that time again to answer.
    const attemptMs = 2 * this.heartbeatMs;
    const askedMs = clock.monotonicMs();
    const answer = await groups.request(groupHeartbeatMethod, request, attemptMs, attemptMs);
    if (member !== this.member) return;
    this.take(answer, member);
    if (askedMs >= this.doubtMs) this.endDoubt();
  }

  private endDoubt(): void {
    if (this.doubtMs === -Infinity) return;
    this.doubtMs = -Infinity;
    this.options.onSure();
  }

  private take(assignment: GroupAssignment, member: string): void {
    if (assignment.generation <= (this.assignment?.generation ?? 0)) return;
    this.assignment = assignment;
    const listed = new Map(assignment.partitions.map((one) => [one.groupId, one.generation]));
    for (const { groupId, generation } of [...this.released.values()]) {
      if (listed.get(groupId) !== generation) this.released.delete(groupId);
    }
    this.options.onAssigned(assignment, member);
  }

  /** Sends what was released at once, beside the heartbeat that waits for news. */
  private reportReleases(): Promise<void> {
    if (this.reporting !== null) return this.reporting;
    if (!this.unreported || this.member === null) return Promise.resolve();
    return this.reporting = this.sendReleases();
  }

  private async sendReleases(): Promise<void> {
    try {
      while (this.unreported && this.member !== null) {
        this.unreported = false;
        await this.heartbeat(this.member, 0);
      }
    } catch {
      // The next heartbeat says it again.
    } finally {
      this.reporting = null;
    }
  }

  /** False where it is over. */
  private async recover(error: TrilogError): Promise<boolean> {
    if (this.stopped) return false;
    if (error.code === "no_such_member" || error.code === "no_such_group") {
      this.loseAll();
      return true;
    }
    const silentMs = this.access.clock.monotonicMs() - this.heardMs;
    if (!error.retryable || silentMs > this.options.patienceMs) {
      this.stopped = true;
      this.timer?.cancel();
      // Another process has its place: it must not go on beside it, nor return.
      if (error.code === "fenced") this.loseAll();
      this.options.onFailed(error);
      return false;
    }
    await sleep(this.access.clock, this.backoff.next());
    return true;
  }

  private loseAll(): void {
    this.member = null;
    this.assignment = null;
    this.options.onExpelled();
    this.released.clear();
    this.endDoubt();
  }
}
