/**
 * A leader's next step: for a node that asks for a place, for a command about a member, and for the
 * votes of equal servers. Pure, so that every case can be tested.
 *
 * A name may have several identities for a while: the voter that holds it, and blank ones that
 * want it, of which one at most is a learner. The holder's entry is renamed to `NAME~ID` meanwhile,
 * because names are unique in a membership.
 *
 * States of a name, and what the leader does:
 * - free, a blank node asks: it refuses, or takes the node in as a learner if it was invited there
 * - one learner, no voter; it has caught up: it makes it one voter more
 * - held by a voter H, which asks from another address: it enters the address; a leader enters its
 *   own
 * - held by H, a blank node B asks, H is not silent for long: it refuses, and says for how long H
 *   has been silent
 * - held by H, B asks, H is silent for long: it takes B in as a learner; H votes on
 * - H silent, learner B has caught up: one joint change; B votes, every other identity of the name
 *   goes
 * - H silent, learner B, H is heard again: it refuses B; H asks, gets its name back, and B is
 *   dropped
 * - H silent, learner B, another blank node C asks, B is alive: it refuses C
 * - H silent, learner B, C asks, B is silent: C learns in the place of B; H still votes
 * - one learner, no voter; a command names it as a replacement: it records the command, and makes
 *   the learner a voter when it has caught up
 * - any, `member remove NAME`: it removes every identity of the name
 * - any, leader changes: the learner or blank node asks again (0.5 s), and the next leader goes on
 *   from the membership; silence counts from its election
 * - joint, or a change is pending: it waits
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { isJoint } from "../raft/membership.ts";
import type { Membership, MembershipTarget, RaftStatus, ReplicaId } from "../raft/types.ts";
import {
  type Invitations,
  inviteContent,
  type InviteFields,
  revokeContent,
} from "./invitations.ts";
import type { JoinRequest, MemberChange, MemberState } from "./protocol.ts";

/** Of equal servers: whoever asks is taken in, and {@link planVoters} decides who votes. */
export interface Growth {
  /** Silence after which a voter counts as gone for good. */
  readonly replaceAfterMs: number;
  /** False where the server must not found a cluster, as it has data of one. */
  readonly mayFound: boolean;
}

export interface MemberRules {
  readonly electionTimeoutMs: number;
  /** Silence after which a blank node at another address takes a voter's name. */
  readonly takeoverMs: number;
  readonly growth?: Growth | undefined;
}

/** What the leader plans from. */
export interface MemberView extends MemberRules {
  readonly status: Pick<
    RaftStatus,
    "id" | "membership" | "membershipIndex" | "commit" | "last" | "progress"
  >;
  /** Monotonic, as the times of `status`. */
  readonly nowMs: number;
  /** Since 1970, as the times of invitations. Read only for those: a reading moves the stamps on. */
  readonly stampMs: () => number;
  readonly isQuiescent: boolean;
  readonly awakeSinceMs: number;
  readonly invitations: Pick<Invitations, "get" | "valid">;
}

/** The next membership; `node` and `why` are for the log. */
export interface Change {
  readonly kind: "change";
  readonly target: MembershipTarget;
  readonly node: string;
  readonly why: string;
}

export type Step =
  | Change
  | { readonly kind: "wait" }
  | { readonly kind: "refuse"; readonly error: TrilogError }
  /** `record`: a change of the invitations, which is replicated first. */
  | { readonly kind: "answer"; readonly state: MemberState; readonly record?: Uint8Array }
  /** Ask all members for a sign of life. */
  | { readonly kind: "roll_call" }
  | { readonly kind: "hand_over" };

/** A learner that lacks no more entries than this may vote. */
const CAUGHT_UP_ENTRIES = 64;
/** A member that was heard within this many election timeouts is alive. */
const ALIVE_TIMEOUTS = 2;
/** A refused removal is not repeated: a voter that is only busy must have time to answer. */
const SIGN_OF_LIFE_MS = 1_500;
/** An invitation that ends sooner is renewed. */
const RENEW_MS = 5 * 60_000;
const MOST_VOTERS = 3;
/** Between a name and the part of an identity that marks a former holder; in no valid name. */
const MARK = "~";
const MARK_LENGTH = 8;

/** The name of a member without the mark of a former holder. */
function plainName(name: string): string {
  const at = name.indexOf(MARK);
  return at < 0 ? name : name.slice(0, at);
}

/** What an identity is called while another one is to take its name. */
export function formerName(name: string, id: ReplicaId): string {
  return `${plainName(name)}${MARK}${id.slice(0, MARK_LENGTH)}`;
}

/** Every identity that has or had `name` and is still a member. */
export function identitiesOf({ nodes }: Pick<Membership, "nodes">, name: string): ReplicaId[] {
  return Object.keys(nodes).filter((id) => plainName(nodes[id].name) === plainName(name));
}

/** Why an identity of a node called `name` is not in this membership. */
export function whyFormer(membership: Pick<Membership, "nodes">, name: string): string {
  const [holder] = identitiesOf(membership, name);
  return holder === undefined ? "it was removed" : `identity ${holder} has its name now`;
}

/** Whether the membership in force is committed and final. */
export function isSettled({ membership, membershipIndex, commit }: MemberView["status"]): boolean {
  return !isJoint(membership) && membershipIndex <= commit;
}

export function planJoin(request: JoinRequest, view: MemberView): Step {
  if (!isSettled(view.status)) return { kind: "wait" };
  const { name, address, replicaId: id } = request;
  const { voters, learners, nodes } = view.status.membership;
  const others = identitiesOf({ nodes }, name).filter((other) => other !== id);
  const holders = others.filter((other) => voters.includes(other));
  const rivals = others.filter((other) => !voters.includes(other));
  const enter = (why: string, edit: Edit) =>
    change(view, name, why, { ...edit, nodes: { [id]: { name, address }, ...edit.nodes } });
  const hasMoved = nodes[id]?.address !== address;

  if (voters.includes(id)) {
    const isHeld = holders.some((holder) => nodes[holder].name === name);
    const isBack = !isHeld && nodes[id].name !== name;
    if (isBack) return enter("returned and keeps its name", { leaving: rivals });
    if (!hasMoved) return { kind: "answer", state: "voter" };
    return enter("address changed", { nodes: { [id]: { ...nodes[id], address } } });
  }
  const [taken] = others.flatMap((other) => refuseTaken(request, other, view) ?? []);
  if (taken !== undefined) return taken;

  if (!learners.includes(id)) {
    const invited = view.invitations.valid(name, view.stampMs())?.address;
    const isBack = others.some((other) => nodes[other].address === address);
    const isWelcome = invited === address || isBack || view.growth !== undefined;
    if (holders.length === 0 && !isWelcome) return refuseUninvited(request, invited);
    const former = holders.map((id) => [id, { ...nodes[id], name: formerName(name, id) }]);
    const why = `${holders.length === 0 ? "a new member, " : ""}taken in as a learner`;
    return enter(why, { learning: [id], leaving: rivals, nodes: Object.fromEntries(former) });
  }
  if (view.growth !== undefined && holders.length === 0) {
    // It stays without a vote: its address changed, or its name's former holder lost its vote.
    if (!hasMoved && others.length === 0) return { kind: "answer", state: "learner" };
    const why = hasMoved ? "address changed" : `takes the place of ${others.join(", ")}`;
    return enter(why, { leaving: others });
  }
  if (!hasCaughtUp(id, view)) return { kind: "wait" };
  const why = holders.length === 0 ? "a new voter" : `takes the place of ${holders.join(", ")}`;
  return enter(why, { voting: [id], leaving: others });
}

/**
 * Null where another identity of the name was silent for long enough. A learner never voted. A
 * holder's own address, taken by the asking process, shows that the holder's process is gone; so does
 * a command. Elsewhere the holder may be alive and cut off, or paused.
 */
function refuseTaken({ name, address }: JoinRequest, id: ReplicaId, view: MemberView): Step | null {
  const { voters, nodes } = view.status.membership;
  const taken = `Cannot take in ${name}: identity ${id} at ${nodes[id].address} has that name`;
  if (isAlive(id, view)) return refuse(new TrilogError("unavailable", `${taken} and is alive`));
  const invitation = view.invitations.valid(name, view.stampMs());
  const isReplaced = invitation?.address === address && invitation.replaced.includes(id);
  const isGone = nodes[id].address === address || isReplaced;
  if (!voters.includes(id) || isGone || silentMs(id, view) >= view.takeoverMs) return null;
  const advice =
    `it is silent, and is replaced after ${Math.round(view.takeoverMs / 1_000)} s of ` +
    `that, or at once by replacing ${name} with ${name}=${address}`;
  return refuse(new TrilogError("unavailable", `${taken}; ${advice}`));
}

function refuseUninvited({ name, address }: JoinRequest, invited: string | undefined): Step {
  const state = invited === undefined
    ? `no member has that name; add ${name}=${address} first`
    : `it says that it is at ${address}, and it was added at ${invited}`;
  return refuse(new TrilogError("invalid_membership", `Cannot take in ${name}: ${state}`));
}

/** How many of so many equal servers vote. Never two, since the loss of either would stop both. */
export function votersAmong(servers: number): number {
  return servers < MOST_VOTERS ? 1 : MOST_VOTERS;
}

/**
 * Of equal servers one votes, or three, with which any one may be lost. The others have a copy of the
 * log, and one of them takes the place of a voter that is gone for good. Null: all is as wanted.
 */
export function planVoters(view: MemberView): Change | null {
  const { status, growth } = view;
  if (growth === undefined || !isSettled(status)) return null;
  const { voters, learners, nodes } = status.membership;
  const exchange = (voting: readonly ReplicaId[], learning: readonly ReplicaId[]) => {
    const next = [...voters.filter((id) => !learning.includes(id)), ...voting];
    const names = next.map((id) => nodes[id].name).sort().join(",");
    return change(view, names, "these vote now", { voting, learning });
  };
  const ready = learners.filter((id) =>
    hasCaughtUp(id, view) && isAlive(id, view) &&
    identitiesOf({ nodes }, nodes[id].name).length === 1
  );
  const missing = MOST_VOTERS - voters.length;
  if (missing > 0 && ready.length >= missing) return exchange(ready.slice(0, missing), []);
  const others = voters.filter((id) => id !== status.id);
  // One of three was removed, and there is none for its place.
  if (voters.length === 2) return exchange([], others);
  const gone = others.find((id) => silentMs(id, view) >= growth.replaceAfterMs);
  if (missing > 0 || gone === undefined || ready.length === 0) return null;
  return exchange(ready.slice(0, 1), [gone]);
}

/** `rollCallMs`: when this leader last asked for signs of life for this command. */
export function planCommand(command: MemberChange, view: MemberView, rollCallMs = -Infinity): Step {
  const { action, name, address, replaces } = command;
  if (action === "remove") return planRemoval(command, view, rollCallMs);
  if (address === null) return refuse(refusal(command, "its address is missing"));
  if (action === "replace") {
    return replaces === null
      ? refuse(refusal(command, "the member that it replaces is missing"))
      : planReplacement({ action, name, address, replaces }, view);
  }
  const { nodes } = view.status.membership;
  const [id] = identitiesOf({ nodes }, name);
  if (id === undefined) return invite({ name, address, replaces: null, replaced: [] }, view);
  if (nodes[id].address === address) return stateOf(id, view);
  const advice = `replace ${name} with ${name}=${address} where it is dead`;
  return refuse(refusal(command, `a member at ${nodes[id].address} has that name; ${advice}`));
}

/** The invitation's record distinguishes a repeat from a new command. */
function planReplacement(
  command: MemberChange & { readonly address: string; readonly replaces: string },
  view: MemberView,
): Step {
  const { name, address, replaces } = command;
  const { nodes } = view.status.membership;
  const [present, old] = [name, replaces].map((one) => identitiesOf({ nodes }, one));
  const record = view.invitations.get(name);
  if (record?.address === address && record.replaces === replaces) {
    const isDone = name === replaces && old.every((id) => nodes[id].address === address);
    const isRepeat = isDone || old.every((id) => record.replaced.includes(id));
    const joined = present.find((id) => !record.replaced.includes(id));
    if (isRepeat && joined === undefined) return invite(record, view);
    if (isRepeat && joined !== undefined) {
      const isPending = name !== replaces && old.length > 0 && present.length === 1;
      return isPending ? promote(joined, replaces, view) : stateOf(joined, view);
    }
  }
  if (old.length === 0) {
    const members = Object.values(nodes).map((node) => node.name).sort().join(", ");
    return refuse(refusal(command, `there is no member ${replaces}; the members are ${members}`));
  }
  if (name !== replaces && present.length > 0) {
    const [id] = present;
    const isNamed = present.length === 1 && nodes[id].address === address;
    if (!isNamed || !canReplace(id, old, view)) {
      return refuse(refusal(command, `${name} is a member already`));
    }
  }
  // In a quiescent group it could not be heard.
  if (name === replaces && (view.isQuiescent || old.some((id) => isAlive(id, view)))) {
    return refuse(refusal(command, `${name} is alive; stop it first`, "unavailable"));
  }
  return invite({ name, address, replaces, replaced: old }, view);
}

/**
 * Whether a present member may replace `old`: equal servers join, and may get a vote, without a
 * command. A voter may only where the group tolerates as many failures without `old`.
 */
function canReplace(id: ReplicaId, old: readonly ReplicaId[], { status }: MemberView): boolean {
  const { voters } = status.membership;
  const hasSpareVoter = voters.length > MOST_VOTERS && voters.length % 2 === 0;
  return !voters.includes(id) || hasSpareVoter || !old.some((one) => voters.includes(one));
}

/** The command promotes its learner, because an equal server does not ask for a vote. */
function promote(id: ReplicaId, replaces: string, view: MemberView): Step {
  const { learners, nodes } = view.status.membership;
  const isReady = isSettled(view.status) && learners.includes(id) && hasCaughtUp(id, view) &&
    isAlive(id, view);
  if (!isReady) return stateOf(id, view);
  return change(view, nodes[id].name, `replaces ${replaces}`, { voting: [id] });
}

/** Has an invitation replicated unless there is one that admits for a while. */
function invite(fields: InviteFields, { invitations, stampMs }: MemberView): Step {
  const valid = invitations.valid(fields.name, stampMs(), RENEW_MS);
  const isSame = valid?.address === fields.address && valid.replaces === fields.replaces &&
    fields.replaced.every((id) => valid.replaced.includes(id));
  return { kind: "answer", state: "invited", ...(isSame ? {} : { record: inviteContent(fields) }) };
}

function stateOf(id: ReplicaId, { status }: MemberView): Step {
  const votes = isSettled(status) && status.membership.voters.includes(id);
  return { kind: "answer", state: votes ? "voter" : "learner" };
}

/** All identities of a name go, if a majority of the voters that stay answers a roll call. */
function planRemoval(command: MemberChange, view: MemberView, rollCallMs: number): Step {
  const { name } = command;
  const { status, nowMs } = view;
  const { voters, nodes } = status.membership;
  const leaving = identitiesOf({ nodes }, name);
  // A leader does not remove itself: the others could not learn how it ended.
  if (leaving.includes(status.id) && voters.length > 1) return { kind: "hand_over" };
  if (!isSettled(status)) return { kind: "wait" };
  if (leaving.length === 0 && view.invitations.get(name) !== undefined) {
    // Else the node would be taken in again as long as its invitation lasts.
    return { kind: "answer", state: "removed", record: revokeContent(name) };
  }
  if (leaving.length === 0) return refuse(refusal(command, "no member has that name"));
  const staying = voters.filter((id) => !leaving.includes(id));
  if (staying.length === 0) return refuse(refusal(command, "it is the last voter"));
  const patienceMs = Math.max(view.electionTimeoutMs, SIGN_OF_LIFE_MS);
  const isAsked = nowMs < rollCallMs + 2 * patienceMs;
  const hasAnswered = (id: ReplicaId) =>
    (progressOf(id, view)?.lastHeardMs ?? -Infinity) >= (isAsked ? rollCallMs : nowMs);
  const silent = staying.filter((id) => id !== status.id && !hasAnswered(id));
  if (2 * silent.length < staying.length) return change(view, name, "removed", { leaving });
  if (!isAsked) return { kind: "roll_call" };
  if (nowMs < rollCallMs + patienceMs) return { kind: "wait" };
  const names = silent.map((id) => nodes[id].name).sort().join(", ");
  const answering = `only ${staying.length - silent.length} answer, ${names} do not`;
  return refuse(refusal(command, `of the ${staying.length} voters that stay ${answering}`));
}

/** Who votes, learns or is no member from now on, and new names and addresses. All else stays. */
interface Edit {
  readonly voting?: readonly ReplicaId[];
  readonly learning?: readonly ReplicaId[];
  readonly leaving?: readonly ReplicaId[];
  readonly nodes?: Membership["nodes"];
}

function change({ status }: MemberView, node: string, why: string, edit: Edit): Change {
  const { voters, learners, nodes } = status.membership;
  const { voting = [], learning = [], leaving = [] } = edit;
  const stays = (id: ReplicaId) => ![...voting, ...learning, ...leaving].includes(id);
  const target = {
    voters: [...voters.filter(stays), ...voting],
    learners: [...learners.filter(stays), ...learning],
    nodes: { ...nodes, ...edit.nodes },
  };
  return { kind: "change", target, node, why };
}

function progressOf(id: ReplicaId, { status }: MemberView) {
  return status.progress.find((other) => other.id === id);
}

/** Silence counts from when this leader began to listen: in a quiescent group no member speaks. */
function silentMs(id: ReplicaId, view: MemberView): number {
  const { lastHeardMs, sinceMs = 0 } = progressOf(id, view) ?? {};
  return view.nowMs - Math.max(lastHeardMs ?? 0, sinceMs, view.awakeSinceMs);
}

function isAlive(id: ReplicaId, view: MemberView): boolean {
  return id === view.status.id || silentMs(id, view) < ALIVE_TIMEOUTS * view.electionTimeoutMs;
}

function hasCaughtUp(id: ReplicaId, view: MemberView): boolean {
  const { state, match = 0 } = progressOf(id, view) ?? {};
  return state === "replicate" && view.status.last.index - match <= CAUGHT_UP_ENTRIES;
}

/** Why a command is not carried out. */
export function refusal(
  { action, name, replaces }: MemberChange,
  state: string,
  code: ErrorCode = "invalid_membership",
): TrilogError {
  const act = action === "replace" ? `replace ${replaces} with ${name}` : `${action} ${name}`;
  return new TrilogError(code, `Cannot ${act}: ${state}`);
}

function refuse(error: TrilogError): Step {
  return { kind: "refuse", error };
}
