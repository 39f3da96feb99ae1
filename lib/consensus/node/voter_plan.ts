/**
 * This module chooses the voters among interchangeable servers (see `bootstrap.ts`): one, three so
 * that any one may fail, or the number that an operator has chosen. The other servers are learners.
 * It is pure, so that every case can be tested.
 */

import type { ReplicaId } from "../raft/types.ts";
import {
  type Change,
  change,
  DEFAULT_VOTERS,
  type Growth,
  hasCaughtUp,
  hasJustResponded,
  identitiesOf,
  isAlive,
  isMembershipStable,
  type MemberView,
  msSinceLastContact,
  plainName,
} from "./member_plan.ts";

export type VoterStep = Change | { readonly kind: "transfer_leadership" };

/** Returns the most urgent change of the voters, or null if none is needed or possible. */
export function planVoters(view: MemberView): VoterStep | null {
  const { status, growth } = view;
  if (growth === undefined || !isMembershipStable(status)) return null;
  const plan = new VoterPlan(view, growth);
  return plan.fillVacancies() ?? plan.demoteSurplus() ?? plan.replaceLost() ??
    plan.replaceDraining() ?? plan.spreadOverRacks();
}

/**
 * Returns whether an operator waits for a change of the voters. The members of a quiescent group send
 * nothing, so the leader must wake it to learn which of them are fit.
 */
export function isChangeRequested(view: MemberView): boolean {
  return view.growth !== undefined && new VoterPlan(view, view.growth).isRequested();
}

class VoterPlan {
  private readonly voters: readonly ReplicaId[];
  /** The voters other than the leader. */
  private readonly others: readonly ReplicaId[];
  /** The learners that could vote. */
  private readonly ready: readonly ReplicaId[];
  /** Those of them that are not being drained. */
  private readonly successors: readonly ReplicaId[];
  private readonly chosen: number | null;

  constructor(private readonly view: MemberView, private readonly growth: Growth) {
    const { id: leader, membership: { voters, learners, nodes } } = view.status;
    this.voters = voters;
    this.others = voters.filter((id) => id !== leader);
    this.ready = learners.filter((id) =>
      hasCaughtUp(id, view) && isAlive(id, view) &&
      identitiesOf({ nodes }, nodes[id].name).length === 1
    );
    this.successors = this.ready.filter((id) => !this.isDraining(id));
    this.chosen = growth.chosenVoters?.() ?? null;
  }

  isRequested(): boolean {
    const { voters, others, chosen } = this;
    const { length } = this.view.status.membership.learners.filter((id) => !this.isDraining(id));
    const mayResize = chosen !== null && chosen !== voters.length &&
      chosen <= voters.length + length;
    return mayResize ||
      (length > 0 && others.length > 0 && voters.some((id) => this.isDraining(id)));
  }

  /** Grows to the largest odd number of voters that is wanted and possible. */
  fillVacancies(): Change | null {
    const { voters } = this;
    // With an even number, a voter was removed, which even a draining learner may replace.
    const learners = voters.length % 2 === 0 ? this.ready : this.successors;
    const count = [this.chosen ?? DEFAULT_VOTERS, DEFAULT_VOTERS]
      .find((count) => count > voters.length && count <= voters.length + learners.length);
    if (count !== undefined) {
      return this.edit(this.bestOf(learners, count - voters.length, voters), []);
    }
    // The loss of either of two voters would stop the group.
    return voters.length === 2 ? this.edit([], this.others) : null;
  }

  /** Without an operator's choice nothing is demoted, because the operator may have added the voters. */
  demoteSurplus(): Change | null {
    const { chosen, others, voters, view } = this;
    if (chosen === null || voters.length <= chosen || this.isReplacingVoter()) return null;
    const fit = others.filter((id) => this.isFit(id));
    if (fit.length < chosen - 1) return null;
    const kept = this.bestOf(fit, chosen - 1, [view.status.id]);
    return this.edit([], others.filter((id) => !kept.includes(id)));
  }

  replaceLost(): Change | null {
    const { voters, ready, view, growth } = this;
    const lost = this.others.find((id) => msSinceLastContact(id, view) >= growth.replaceAfterMs);
    if (lost === undefined || ready.length === 0) return null;
    return this.edit(this.bestOf(ready, 1, voters.filter((id) => id !== lost)), [lost]);
  }

  /** A swap is optional, so it must not make the joint majority depend on a member that may be down. */
  replaceDraining(): VoterStep | null {
    const { voters, others, view } = this;
    const successors = this.successors.filter((id) => this.isFit(id));
    const draining = others.filter((id) => this.isDraining(id));
    const unfit = others.filter((id) => !this.isFit(id));
    if (successors.length === 0 || unfit.some((id) => !draining.includes(id))) return null;
    const leaving = unfit.at(0) ?? draining.at(0);
    if (leaving !== undefined) {
      return this.edit(this.bestOf(successors, 1, voters.filter((id) => id !== leaving)), [
        leaving,
      ]);
    }
    const mustLeave = others.length > 0 && this.isDraining(view.status.id);
    return mustLeave ? { kind: "transfer_leadership" } : null;
  }

  /** Moves a vote to a rack that has at least two fewer, so that the swaps come to an end. */
  spreadOverRacks(): Change | null {
    const { voters, others } = this;
    const hasSurplus = voters.length > (this.chosen ?? DEFAULT_VOTERS);
    if (hasSurplus || others.length === 0 || !others.every((id) => this.isFit(id))) return null;
    const votesOf = (id: ReplicaId) => this.countInRackOf(id, voters);
    const leaving = others.reduce((best, id) => votesOf(id) > votesOf(best) ? id : best);
    const candidates = this.successors.filter((id) =>
      this.isFit(id) && this.rackOf(id) !== undefined && votesOf(id) + 1 < votesOf(leaving)
    );
    return candidates.length === 0
      ? null
      : this.edit(this.bestOf(candidates, 1, voters), [leaving]);
  }

  /** Returns `count` candidates that are preferably not draining, and that add the most racks to `beside`. */
  private bestOf(
    candidates: readonly ReplicaId[],
    count: number,
    beside: readonly ReplicaId[],
  ): ReplicaId[] {
    const next = [...beside];
    const isBetter = (id: ReplicaId, other: ReplicaId) =>
      this.isDraining(id) === this.isDraining(other)
        ? this.countInRackOf(id, next) < this.countInRackOf(other, next)
        : this.isDraining(other);
    while (next.length < beside.length + count) {
      const open = candidates.filter((id) => !next.includes(id));
      next.push(open.reduce((best, id) => isBetter(id, best) ? id : best));
    }
    return next.slice(beside.length);
  }

  /** The command that replaces a voter promotes its successor before it removes that voter. */
  private isReplacingVoter(): boolean {
    const { voters, view: { invitations, logTimeMs } } = this;
    return voters.map((id) => this.nameOf(id)).some((name) =>
      invitations.get(name)?.replaced.some((id) => voters.includes(id)) &&
      invitations.valid(name, logTimeMs()) !== undefined
    );
  }

  private edit(newVoters: readonly ReplicaId[], newLearners: readonly ReplicaId[]): Change {
    const { voters, view } = this;
    const next = [...voters.filter((id) => !newLearners.includes(id)), ...newVoters];
    const names = next.map((id) => view.status.membership.nodes[id].name).sort().join(",");
    return change(view, names, "these servers are now the voters", { newVoters, newLearners });
  }

  private isFit(id: ReplicaId): boolean {
    return hasCaughtUp(id, this.view) && hasJustResponded(id, this.view);
  }

  private isDraining(id: ReplicaId): boolean {
    return this.growth.isDraining?.(this.nameOf(id)) ?? false;
  }

  /** A server without a rack shares none, as in the placement of partitions. */
  private countInRackOf(id: ReplicaId, members: readonly ReplicaId[]): number {
    const rack = this.rackOf(id);
    return rack ? members.filter((member) => this.rackOf(member) === rack).length : 0;
  }

  private rackOf(id: ReplicaId): string | undefined {
    return this.growth.rackOf?.(this.nameOf(id));
  }

  private nameOf(id: ReplicaId): string {
    return plainName(this.view.status.membership.nodes[id].name);
  }
}
