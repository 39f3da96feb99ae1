/**
 * This module executes the decisions of `member_plan.ts` and `voter_plan.ts`, one membership change at a time. Nodes
 * send join requests to the leader. Any node accepts a command to add, replace or remove a member
 * and forwards it to the leader.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { sleep } from "../../base/time/clock.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { RunningTime } from "../../base/time/running_time.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { Call } from "../net/rpc.ts";
import { encodeMembership } from "../raft/membership.ts";
import { CandidateChecks, type Examiner } from "./candidate_checks.ts";
import { findLeader, forwardToLeader, type NodeContext } from "./context.ts";
import type { Invitations } from "./invitations.ts";
import * as plan from "./member_plan.ts";
import {
  type JoinRequest,
  joinResponseCodec,
  MEMBER_METHOD,
  type MemberChange,
  memberChangeCodec,
  type MemberState,
  memberStateCodec,
} from "./protocol.ts";
import { invitationCommand } from "./sessions.ts";
import { isChangeRequested, planVoters } from "./voter_plan.ts";
import { type ReceivedRequest, UNIDENTIFIED } from "../../base/requests/received_request.ts";
import { errorReason } from "../../base/async/failures.ts";
import type { Text } from "../../base/text/sentence.ts";

export interface MemberServiceOptions extends NodeContext {
  readonly rules: plan.MemberRules;
  /**
   * Returns the group's invitations as applied on this node. An invitation allows a node with a
   * given name and address to join.
   */
  readonly invitations: () => Invitations;
  /** Transfers leadership to another member. */
  readonly transferLeadership: () => void;
  /** Without it, a learner is promoted as soon as it has stored the log. */
  readonly examiner?: Examiner | undefined;
}

/** The interval at which the progress of a change is checked. */
const CHECK_INTERVAL_MS = 25;
/** The part of a call's timeout that is reserved for the response to travel back. */
const ROUND_TRIP_MS = 100;

export class MemberService {
  /** The pending join requests by name. They are kept while this node is the leader. */
  private readonly joinRequests = new Map<string, JoinRequest>();
  /** The time of the last liveness check, for each name that is being removed. */
  private readonly livenessChecksMs = new Map<string, number>();
  private changing = false;
  private readonly runningTime: RunningTime;
  private readonly checks: CandidateChecks | undefined;

  constructor(private readonly options: MemberServiceOptions) {
    this.runningTime = new RunningTime(options.clock);
    this.checks = options.examiner && new CandidateChecks(options, options.examiner);
  }

  /** Serves another node's request like {@link join}, but first examines a node that is new. */
  serveJoin(request: JoinRequest): Packable | Promise<Packable> {
    const replica = this.options.replica();
    if (this.checks === undefined || !replica?.isLeader) return this.join(request);
    const isNew = replica.raft.membership.nodes[request.replicaId] === undefined;
    const isAdmitted = isNew && plan.planJoin(request, this.view(replica)).kind === "change";
    if (!isAdmitted) return this.join(request);
    return this.checks.requireAdmissible(request).then(() => this.join(request));
  }

  /**
   * Accepts a join request and returns the membership. Throws the refusal, or `not_leader` with the
   * leader's address.
   */
  join(request: JoinRequest): Packable {
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      throw new TrilogError(
        "not_leader",
        `Cannot admit ${request.name}: this node is not the leader`,
        {
          leader: replica?.leaderAddress(),
        },
      );
    }
    const retryLaterError = (state: string) =>
      new TrilogError("unavailable", `Cannot admit ${request.name} yet: ${state}`);
    if (replica.quiescent) {
      wake(replica);
      throw retryLaterError("the cluster was idle and is waking up. The request will be repeated");
    }
    const step = plan.planJoin(request, this.view(replica));
    if (step.kind === "refuse") throw step.error;
    // Once its request is accepted, a node permanently considers itself a member of this cluster. A
    // new node is therefore refused while the leader cannot act on its request.
    const { membership } = replica.raft;
    const isMember = membership.nodes[request.replicaId] !== undefined;
    if (step.kind === "wait" && !isMember) {
      throw retryLaterError("a membership change is in progress");
    }
    this.joinRequests.set(request.name, request);
    return joinResponseCodec.encode({ membership: encodeMembership(membership) });
  }

  /**
   * Takes the next step for the pending join requests and the choice of voters. Call it a few times
   * per second.
   */
  tick(): void {
    this.runningTime.nowMs();
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      this.joinRequests.clear();
      this.checks?.clear();
      return this.livenessChecksMs.clear();
    }
    for (const [name, request] of this.joinRequests) {
      if (this.changing) return;
      const step = plan.planJoin(request, this.view(replica));
      if (step.kind === "change") {
        if (this.mayBegin(step, request, replica)) this.begin(step, replica);
      } else if (step.kind !== "wait") this.joinRequests.delete(name);
    }
    if (this.options.rules.growth !== undefined) this.chooseVoters(replica);
  }

  /** A promotion waits until the learner has passed its examination. */
  private mayBegin({ target }: plan.Change, request: JoinRequest, { raft }: Replica): boolean {
    const id = request.replicaId;
    const isPromotion = target.voters.includes(id) && !raft.membership.voters.includes(id);
    return !isPromotion || (this.checks?.mayPromote(request) ?? true);
  }

  private chooseVoters(replica: Replica): void {
    const view = this.view(replica);
    if (view.isQuiescent) {
      if (isChangeRequested(view)) wake(replica);
      return;
    }
    const step = planVoters(view);
    if (step?.kind === "change") this.begin(step, replica);
    else if (step !== null) this.options.transferLeadership();
  }

  /** Serves {@link MEMBER_METHOD}. */
  async serve(
    params: Packable,
    { signal, received }: Partial<Pick<Call, "signal" | "received">>,
  ): Promise<Packable> {
    received?.requireRecent();
    const { deadlineMs, ...change } = memberChangeCodec.decode(params, "member change");
    return memberStateCodec.encode(await this.change(change, deadlineMs, signal, received));
  }

  /**
   * Adds, replaces or removes a member, and resolves with the state reached. It is safe to retry.
   * Throws `invalid_membership` if the change is refused, or the examiner's refusal of a new member.
   * Throws `unavailable` if no leader completed the change in time, or `outcome_unknown` if a removal
   * may have begun.
   *
   * The work stops when `signal` is aborted. The caller may have retried on another node and
   * received a refusal, and the change must not take effect after that. After a stall the signal
   * lags behind, so each step is admitted through `received`.
   */
  async change(
    change: MemberChange,
    timeoutMs: number,
    signal?: AbortSignal,
    received?: ReceivedRequest,
  ): Promise<MemberState> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    const endMs = startMs + timeoutMs;
    const isRemoval = change.action === "remove";
    const wasMember = this.hasMember(change.name);
    let mayHaveBegun = false;
    const code = () => isRemoval && mayHaveBegun ? "outcome_unknown" : "unavailable";
    const unavailable = (state: Text) => plan.refusal(change, state, code());
    let lastError = unavailable("the change is still in progress");
    while (true) {
      try {
        const held = received?.admitChange();
        if (held) await held;
      } catch (thrown) {
        throw unavailable(errorReason(toTrilogError(thrown)));
      }
      const remainingMs = endMs - clock.monotonicMs();
      if (mayHaveBegun && this.options.hasStopped?.()) {
        throw plan.refusal(change, "this node has stopped", "outcome_unknown");
      }
      if (signal?.aborted) throw unavailable("the caller has disconnected");
      try {
        const leader = findLeader(this.options, unavailable);
        const state = typeof leader === "string"
          ? await this.forward(change, leader, remainingMs, signal, received?.ageMs ?? 0)
          : await this.advance(change, leader, () => mayHaveBegun = true);
        if (state === "voter" || state === "removed") return state;
        const refusal = isRemoval ? null : this.checks?.refusalSince(change.name, startMs);
        if (refusal) throw refusal;
        if (remainingMs <= CHECK_INTERVAL_MS && state !== null) return state;
      } catch (thrown) {
        lastError = toTrilogError(thrown);
        mayHaveBegun ||= lastError.outcomeUnknown;
        if (isRemoval && (wasMember || mayHaveBegun) && plan.isAlreadyRemoved(lastError)) {
          return "removed";
        }
        if (!lastError.retryable) throw lastError;
      }
      if (remainingMs <= CHECK_INTERVAL_MS) {
        if (!plan.isRefusal(lastError)) throw unavailable(sentenceOf(lastError));
        throw code() === "unavailable" ? lastError : new TrilogError(code(), sentenceOf(lastError));
      }
      await sleep(clock, CHECK_INTERVAL_MS);
    }
  }

  private async forward(
    change: MemberChange,
    leader: string,
    remainingMs: number,
    signal: AbortSignal | undefined,
    ageMs: number,
  ): Promise<MemberState> {
    const deadlineMs = Math.max(1, Math.floor(remainingMs - ROUND_TRIP_MS));
    const params = memberChangeCodec.encode({ ...change, deadlineMs });
    const attempt = { ...UNIDENTIFIED, ageMs };
    const options = { deadlineMs: deadlineMs + ROUND_TRIP_MS, signal, attempt };
    const response = await forwardToLeader(this.options, leader, MEMBER_METHOD, params, options);
    return memberStateCodec.decode(response, "member state");
  }

  /** Takes one step of a command on the leader. Returns null if the command is not finished. */
  private async advance(
    change: MemberChange,
    replica: Replica,
    onBegun: () => void,
  ): Promise<MemberState | null> {
    const { name } = change;
    const isRemoval = change.action === "remove";
    if (isRemoval) this.joinRequests.delete(name);
    const view = this.view(replica);
    const step = plan.planCommand(change, view, this.livenessChecksMs.get(name));
    if (isRemoval && step.kind !== "wait") this.livenessChecksMs.delete(name);
    if (step.kind === "check_liveness") this.livenessChecksMs.set(name, view.nowMs);
    if (step.kind === "check_liveness" || view.isQuiescent) wake(replica);
    if (step.kind === "refuse") throw step.error;
    if (step.kind === "transfer_leadership") this.options.transferLeadership();
    if (step.kind === "change") {
      onBegun();
      this.begin(step, replica);
    }
    if (step.kind !== "answer") return null;
    if (step.record === undefined) return step.state;
    // The proposal is idempotent, so an unknown outcome can be reported as retryable.
    await replica.propose(invitationCommand(step.record)).catch((thrown) => {
      throw new TrilogError("unavailable", toTrilogError(thrown).message, { cause: thrown });
    });
    return step.state;
  }

  private begin({ target, node, why }: plan.Change, replica: Replica): void {
    if (this.changing) return;
    this.changing = true;
    const { logger } = this.options;
    logger.info("changing the membership", { node, why });
    replica.changeMembers(target)
      .catch((error) => logger.warn("membership change failed", { node, error: String(error) }))
      .finally(() => this.changing = false);
  }

  private view(replica: Replica): plan.MemberView {
    const { rules, clock, invitations } = this.options;
    return {
      ...rules,
      status: replica.status(),
      nowMs: clock.monotonicMs(),
      logTimeMs: () => replica.logTimeMs(),
      isQuiescent: replica.quiescent,
      // No member could respond while this process was paused.
      awakeSinceMs: Math.max(replica.awakeSinceMs, this.runningTime.resumedAtMs()),
      invitations: invitations(),
    };
  }

  private hasMember(name: string): boolean {
    const replica = this.options.replica();
    return replica !== null && plan.identitiesOf(replica.raft.membership, name).length > 0;
  }
}

/**
 * Wakes a quiescent group (an idle group that sends no heartbeats) with a read, which makes all
 * members respond.
 */
function wake(replica: Replica): void {
  replica.readBarrier().catch(ignoreBecause("only the read's messages matter"));
}
