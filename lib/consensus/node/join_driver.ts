/**
 * The leader's side of joining: it takes the requests of nodes that want a place or have moved, and
 * carries out one membership change after another, as `join_plan.ts` decides.
 */

import { binary, record, token } from "../../base/codec.ts";
import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import { encodeMembership, isJoint } from "../raft/membership.ts";
import type { MembershipTarget, RaftStatus, ReplicaId } from "../raft/types.ts";
import { type Growth, planVoters } from "./growth_plan.ts";
import type { Invitations } from "./invitations.ts";
import {
  ALIVE_TIMEOUTS,
  hasCaughtUp,
  identitiesOf,
  type JoinRequest,
  type JoinStep,
  planJoin,
  planRemoval,
} from "./join_plan.ts";
import type { Replica } from "../multiraft/replica.ts";

export const JOIN_METHOD = "node.join";

/** A refused removal is not repeated: a voter that is only busy must have time to answer. */
const SIGN_OF_LIFE_MS = 1_500;

/** The members, as the leader has them: a joining node must be able to answer them. */
export const joinAnswerCodec = record({ membership: binary });

export const joinCodec = record<JoinRequest>({ name: token, replicaId: token, address: token });

export interface JoinDriverOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  /** See `JoinView`. */
  readonly takeoverMs: number;
  /** See `NodeOptions`. */
  readonly growth?: Growth | undefined;
  readonly replica: () => Replica | null;
  readonly invitations: () => Invitations;
}

/** Carries requests out one after another for as long as this node leads. */
export class JoinDriver {
  private readonly requests = new Map<string, JoinRequest>();
  /** Members to be removed, and when they were named: an answer after that is a sign of life. */
  private readonly removals = new Map<string, number>();
  private changing = false;

  constructor(private readonly options: JoinDriverOptions) {}

  /**
   * Serves {@link JOIN_METHOD} on any member. Answers the membership when this node is the leader
   * and has noted the request; throws `not_leader` with the leader's address, or the refusal.
   */
  request(params: Packable): Packable {
    const request = joinCodec.decode(params, "join request");
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      throw new TrilogError("not_leader", `Cannot take in ${request.name}: not the leader`, {
        leader: replica?.leaderAddress(),
      });
    }
    if (replica.quiescent) {
      wake(replica);
      const message = `Cannot take in ${request.name} yet: the group was quiescent`;
      throw new TrilogError("unavailable", message);
    }
    const step = this.plan(request, replica);
    if (step.kind === "refuse") throw step.error;
    // A node that hears that its request was taken belongs to the cluster for good.
    const isMember = replica.raft.membership.nodes[request.replicaId] !== undefined;
    if (step.kind === "wait" && !isMember) {
      const message = `Cannot take in ${request.name} yet: the members are changing`;
      throw new TrilogError("unavailable", message);
    }
    this.requests.set(request.name, request);
    return joinAnswerCodec.encode({ membership: encodeMembership(replica.raft.membership) });
  }

  /** Whether one of these identities may be alive: it was heard, or could not be heard, lately. */
  isAlive(ids: readonly ReplicaId[], replica: Replica): boolean {
    if (replica.quiescent) {
      wake(replica);
      return true;
    }
    const status = replica.status();
    const aliveMs = ALIVE_TIMEOUTS * this.options.electionTimeoutMs;
    return ids.some((id) => id === status.id || this.silentMs(id, status, replica) < aliveMs);
  }

  /** Takes one step of removing a member; throws the refusal. */
  remove(name: string, replica: Replica): void {
    this.requests.delete(name);
    if (this.changing) return;
    const nowMs = this.options.clock.monotonicMs();
    const patienceMs = Math.max(this.options.electionTimeoutMs, SIGN_OF_LIFE_MS);
    const earlierMs = this.removals.get(name) ?? -Infinity;
    const asked = nowMs < earlierMs + 2 * patienceMs;
    const askedMs = asked ? earlierMs : nowMs;
    if (!asked) {
      this.removals.set(name, askedMs);
      wake(replica);
    }
    const step = planRemoval(name, replica.status(), askedMs, nowMs, patienceMs);
    if (step.kind === "wait") return;
    this.removals.delete(name);
    if (step.kind === "refuse") throw step.error;
    if (step.kind === "change") this.change(replica, step.target, name, step.why);
  }

  /** Takes the next step of every request; call it a few times a second. */
  tick(): void {
    const replica = this.options.replica();
    if (replica === null || !replica.isLeader) {
      this.requests.clear();
      this.removals.clear();
      return;
    }
    for (const [name, request] of this.requests) {
      if (this.changing) return;
      const step = this.plan(request, replica);
      if (step.kind === "nothing" || step.kind === "refuse") this.requests.delete(name);
      else if (step.kind === "change") this.change(replica, step.target, name, step.why);
    }
    this.grow(replica);
  }

  /** Gives votes to servers that have none, or takes them. */
  private grow(replica: Replica): void {
    const { growth, electionTimeoutMs } = this.options;
    if (growth === undefined || this.changing || replica.quiescent) return;
    const status = replica.status();
    const { membership, membershipIndex, commit } = status;
    if (isJoint(membership) || membershipIndex > commit) return;
    const silentMs = (id: ReplicaId) => this.silentMs(id, status, replica);
    const aliveMs = ALIVE_TIMEOUTS * electionTimeoutMs;
    const isAlone = (id: ReplicaId) =>
      identitiesOf(membership, membership.nodes[id].name).length === 1;
    const ready = membership.learners.filter((id) =>
      hasCaughtUp(id, status) && silentMs(id) < aliveMs && isAlone(id)
    );
    const target = planVoters(status, ready, silentMs, growth);
    if (target === null) return;
    const names = target.voters.map((id) => membership.nodes[id].name).sort().join(",");
    this.change(replica, target, names, "these vote now");
  }

  private plan(request: JoinRequest, replica: Replica): JoinStep {
    const { electionTimeoutMs, takeoverMs, invitations } = this.options;
    const status = replica.status();
    return planJoin(request, {
      status,
      silentMs: (id) => this.silentMs(id, status, replica),
      electionTimeoutMs,
      takeoverMs,
      invitation: invitations().valid(request.name, replica.stampMs()) ?? null,
      isOpen: this.options.growth !== undefined,
    });
  }

  /** Silence counts from when this leader began to listen: in a quiescent group no member speaks. */
  private silentMs(id: ReplicaId, status: RaftStatus, replica: Replica): number {
    const progress = status.progress.find((other) => other.id === id);
    const sinceMs = Math.max(
      progress?.lastHeardMs ?? 0,
      progress?.sinceMs ?? 0,
      replica.awakeSinceMs,
    );
    return this.options.clock.monotonicMs() - sinceMs;
  }

  private change(replica: Replica, target: MembershipTarget, name: string, why: string): void {
    this.changing = true;
    this.options.logger.info("changing the membership", { node: name, why });
    replica.changeMembers(target).catch((error) => {
      this.options.logger.warn("membership change failed", { node: name, error: String(error) });
    }).finally(() => {
      this.changing = false;
    });
  }
}

/** In a quiescent group no member answers another: a read has all of them speak again. */
function wake(replica: Replica): void {
  replica.readBarrier().catch(() => {});
}
