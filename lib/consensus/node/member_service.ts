/**
 * Carries out what `member_plan.ts` decides, one membership change after another. Nodes ask the
 * leader for a place; any node takes a command that adds, replaces or removes a member, and hands
 * it to the leader.
 */

import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { RunningTime } from "../../base/running_time.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { Call } from "../net/rpc.ts";
import { encodeMembership } from "../raft/membership.ts";
import { findLeader, type NodeContext } from "./context.ts";
import type { Invitations } from "./invitations.ts";
import * as plan from "./member_plan.ts";
import {
  joinAnswerCodec,
  type JoinRequest,
  MEMBER_METHOD,
  type MemberChange,
  memberChangeCodec,
  type MemberState,
  memberStateCodec,
} from "./protocol.ts";
import { invitationCommand } from "./sessions.ts";

export interface MemberServiceOptions extends NodeContext {
  readonly rules: plan.MemberRules;
  /** The group's invitations as applied here. */
  readonly invitations: () => Invitations;
  /** Hands leadership to another member. */
  readonly handOver: () => void;
}

/** Pause between two looks at what became of a change. */
const LOOK_MS = 25;
/** Left of a call's time for the way back. */
const WAY_MS = 100;

export class MemberService {
  /** The places that are wanted, by name, for as long as this node leads. */
  private readonly requests = new Map<string, JoinRequest>();
  /** When all were asked for a sign of life, by the name that is to be removed. */
  private readonly rollCallsMs = new Map<string, number>();
  private changing = false;
  private readonly running: RunningTime;

  constructor(private readonly options: MemberServiceOptions) {
    this.running = new RunningTime(options.clock);
  }

  /**
   * Answers the membership when this node is the leader and has noted the request; throws
   * `not_leader` with the leader's address, or the refusal.
   */
  join(request: JoinRequest): Packable {
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      throw new TrilogError("not_leader", `Cannot take in ${request.name}: not the leader`, {
        leader: replica?.leaderAddress(),
      });
    }
    const notYet = (state: string) =>
      new TrilogError("unavailable", `Cannot take in ${request.name} yet: ${state}`);
    if (replica.quiescent) {
      wake(replica);
      throw notYet("the group was quiescent");
    }
    const step = plan.planJoin(request, this.view(replica));
    if (step.kind === "refuse") throw step.error;
    // A node that hears that its request was taken belongs to the cluster for good.
    const { membership } = replica.raft;
    const isMember = membership.nodes[request.replicaId] !== undefined;
    if (step.kind === "wait" && !isMember) throw notYet("the members are changing");
    this.requests.set(request.name, request);
    return joinAnswerCodec.encode({ membership: encodeMembership(membership) });
  }

  /** Takes the next step towards the wanted places and votes; call it a few times a second. */
  tick(): void {
    this.running.nowMs();
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      this.requests.clear();
      return this.rollCallsMs.clear();
    }
    for (const [name, request] of this.requests) {
      if (this.changing) return;
      const step = plan.planJoin(request, this.view(replica));
      if (step.kind === "change") this.begin(step, replica);
      else if (step.kind !== "wait") this.requests.delete(name);
    }
    const step = replica.quiescent ? null : plan.planVoters(this.view(replica));
    if (step !== null) this.begin(step, replica);
  }

  /** Serves {@link MEMBER_METHOD}. */
  async serve(params: Packable, { signal }: Pick<Call, "signal">): Promise<Packable> {
    const { deadlineMs, ...change } = memberChangeCodec.decode(params, "member change");
    return memberStateCodec.encode(await this.change(change, deadlineMs, signal));
  }

  /**
   * Adds, replaces or removes a member; resolves with what became of it by then. Repeating it is harmless.
   * Throws `invalid_membership`, or `unavailable` when no leader carried it out in time; a removal
   * may take effect after that. Once `signal` is aborted nothing more is tried: its caller has
   * gone, and may have asked elsewhere and been refused.
   */
  async change(
    change: MemberChange,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<MemberState> {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + timeoutMs;
    const unavailable = (state: string) => plan.refusal(change, state, "unavailable");
    const isRemoval = change.action === "remove" && this.hasMember(change.name);
    let last = unavailable("it goes on");
    while (true) {
      const leftMs = endMs - clock.monotonicMs();
      if (signal?.aborted) throw unavailable("its caller has gone");
      try {
        const leader = findLeader(this.options, unavailable);
        const state = typeof leader === "string"
          ? await this.forward(change, leader, leftMs, signal)
          : await this.advance(change, leader);
        if (state === "voter" || state === "removed") return state;
        if (leftMs <= LOOK_MS && state !== null) return state;
      } catch (thrown) {
        last = toTrilogError(thrown);
        if (!last.retryable) {
          const isGone = isRemoval && !this.hasMember(change.name);
          if (isGone && plan.isSettled(this.options.replica()!.status())) return "removed";
          throw last;
        }
      }
      if (leftMs <= LOOK_MS) {
        throw last.message.startsWith(unavailable("").message) ? last : unavailable(last.message);
      }
      await sleep(clock, LOOK_MS);
    }
  }

  private async forward(
    change: MemberChange,
    leader: string,
    leftMs: number,
    signal: AbortSignal | undefined,
  ): Promise<MemberState> {
    const deadlineMs = Math.max(1, Math.floor(leftMs - WAY_MS));
    const params = memberChangeCodec.encode({ ...change, deadlineMs });
    const options = { deadlineMs: deadlineMs + WAY_MS, signal };
    const answer = await this.options.caller.call(leader, MEMBER_METHOD, params, options);
    return memberStateCodec.decode(answer, "member state");
  }

  /** The leader takes one step of a command; null: it goes on. */
  private async advance(change: MemberChange, replica: Replica): Promise<MemberState | null> {
    const { name } = change;
    const isRemoval = change.action === "remove";
    if (isRemoval) this.requests.delete(name);
    const view = this.view(replica);
    const step = plan.planCommand(change, view, this.rollCallsMs.get(name));
    if (isRemoval && step.kind !== "wait") this.rollCallsMs.delete(name);
    if (step.kind === "roll_call") this.rollCallsMs.set(name, view.nowMs);
    if (step.kind === "roll_call" || view.isQuiescent) wake(replica);
    if (step.kind === "refuse") throw step.error;
    if (step.kind === "hand_over") this.options.handOver();
    if (step.kind === "change") this.begin(step, replica);
    if (step.kind !== "answer") return null;
    if (step.record === undefined) return step.state;
    // Repeated without harm, so an unknown outcome is none.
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
      stampMs: () => replica.stampMs(),
      isQuiescent: replica.quiescent,
      // No member could be heard while this process was paused.
      awakeSinceMs: Math.max(replica.awakeSinceMs, this.running.resumedAtMs()),
      invitations: invitations(),
    };
  }

  private hasMember(name: string): boolean {
    const replica = this.options.replica();
    return replica !== null && plan.identitiesOf(replica.raft.membership, name).length > 0;
  }
}

/** In a quiescent group no member answers another: a read has all of them speak again. */
function wake(replica: Replica): void {
  replica.readBarrier().catch(() => {});
}
