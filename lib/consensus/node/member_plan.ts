/**
 * This module decides a leader's next membership step: for a node's join request, and for an
 * operator's command. It is pure, so that every case can be tested.
 *
 * A node name can temporarily have several identities: the voter that holds the name, and empty
 * nodes that request it, of which at most one is a learner. Names are unique in a membership, so
 * the holder's entry is renamed to `NAME~ID` meanwhile.
 *
 * States of a name, and the leader's action in each (H is the holder, B and C are empty nodes):
 * - The name is free and an empty node requests it: The leader admits the node as a learner if it
 *   was invited at that address, and refuses otherwise.
 * - The name has one learner, which has caught up, and no voter: The leader promotes the learner to
 *   an additional voter.
 * - H sends a request from a new address: The leader records the address. A leader also records its
 *   own new address.
 * - B requests the name and H was recently reachable: The leader refuses and reports when H can be
 *   replaced.
 * - B requests the name and H has been unreachable for long: The leader admits B as a learner, and
 *   H remains a voter.
 * - H is unreachable and learner B has caught up: One joint change makes B a voter and removes all
 *   other identities of the name.
 * - H becomes reachable again while B is a learner: The leader refuses B. H requests its name back,
 *   and B is removed.
 * - H is unreachable, learner B is alive, and C requests the name: The leader refuses C.
 * - H and learner B are unreachable, and C requests the name: C replaces B as the learner, and H
 *   remains a voter.
 * - A command names a learner as a replacement: The leader records the command, and promotes the
 *   learner when it has caught up.
 * - `member remove NAME` is run in any state: The leader removes every identity of the name.
 * - The leader changes in any state: The node repeats its request after 0.5 s, and the new leader
 *   continues from the membership. It measures unreachability from its election.
 * - The membership is joint or a change is pending: The leader waits.
 */

import { type ErrorCode, sentenceOf, TrilogError } from "../../base/errors.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import { phrase, type Sentence, sentence, type Text } from "../../base/text/sentence.ts";
import { errorAction } from "../../base/async/failures.ts";
import { isJoint } from "../raft/membership.ts";
import type { Membership, MembershipTarget, RaftStatus, ReplicaId } from "../raft/types.ts";
import {
  type Invitations,
  inviteContent,
  type InviteFields,
  revokeContent,
} from "./invitations.ts";
import type { JoinRequest, MemberChange, MemberState } from "./protocol.ts";

/**
 * The settings for interchangeable servers, whose group grows as servers are added. Every server
 * that asks is admitted, and `voter_plan.ts` chooses the voters.
 */
export interface Growth {
  /** The time without contact after which a voter counts as permanently lost. */
  readonly replaceAfterMs: number;
  /**
   * Whether the server may bootstrap a cluster. It is false if the server has data from an existing
   * one.
   */
  readonly mayBootstrap: boolean;
  /** Returns the rack of a server, which is empty if it has none, and undefined if it is unknown. */
  readonly rackOf?: (name: string) => string | undefined;
  /** Returns whether a server is being drained, so that it should not vote. */
  readonly isDraining?: (name: string) => boolean;
  /** Returns the number of voters that an operator has chosen, or null if there is no such choice. */
  readonly chosenVoters?: () => number | null;
}

export interface MemberRules {
  readonly electionTimeoutMs: number;
  /**
   * The time without contact after which an empty node at another address may take over a voter's
   * name.
   */
  readonly takeoverMs: number;
  readonly growth?: Growth | undefined;
}

/** The state on which the leader's decisions are based. */
export interface MemberView extends MemberRules {
  readonly status: Pick<
    RaftStatus,
    "id" | "membership" | "membershipIndex" | "commit" | "last" | "progress"
  >;
  /** The monotonic time, as used in `status`. */
  readonly nowMs: number;
  /**
   * Returns the timestamp that a new log entry would get, with which the expiry of invitations is
   * compared. Call it only when needed, because each call advances the clock for those timestamps.
   */
  readonly logTimeMs: () => LogMs;
  readonly isQuiescent: boolean;
  readonly awakeSinceMs: number;
  readonly invitations: Pick<Invitations, "get" | "valid">;
}

/** A membership change. `node` and `why` are for the log message. */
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
  /**
   * Responds to the caller. `record` is a change of the invitations that must be replicated first.
   */
  | { readonly kind: "answer"; readonly state: MemberState; readonly record?: Uint8Array }
  /** Contacts all members to find out which are alive. */
  | { readonly kind: "check_liveness" }
  | { readonly kind: "transfer_leadership" };

/** A learner that lags by at most this many entries may become a voter. */
const CAUGHT_UP_ENTRIES = 64;
/** A member counts as alive if it responded within this many election timeouts. */
const ALIVE_TIMEOUTS = 2;
/**
 * The minimum wait for members before a removal is refused. The refusal is final, so a busy voter
 * must have time to respond.
 */
const LIVENESS_TIMEOUT_MS = 1_500;
/** An invitation that expires sooner than this is renewed. */
const RENEW_MS = 5 * 60_000;
export const DEFAULT_VOTERS = 3;
/**
 * The separator between a name and the id prefix of its former holder. It occurs in no valid name.
 */
const FORMER_SEPARATOR = "~";
const ID_PREFIX_LENGTH = 8;

/** Returns a member's name without the suffix of a former holder. */
export function plainName(name: string): string {
  const at = name.indexOf(FORMER_SEPARATOR);
  return at < 0 ? name : name.slice(0, at);
}

/** Returns the temporary name of an identity while another identity takes over its name. */
export function formerName(name: string, id: ReplicaId): string {
  return `${plainName(name)}${FORMER_SEPARATOR}${id.slice(0, ID_PREFIX_LENGTH)}`;
}

/** Returns every member identity that has or had `name`. */
export function identitiesOf({ nodes }: Pick<Membership, "nodes">, name: string): ReplicaId[] {
  return Object.keys(nodes).filter((id) => plainName(nodes[id].name) === plainName(name));
}

/** Explains why a former identity of the node `name` is no longer in this membership. */
export function supersededReason(membership: Pick<Membership, "nodes">, name: string): string {
  const [holder] = identitiesOf(membership, name);
  return holder === undefined ? "it was removed" : `identity ${holder} has its name now`;
}

/** Whether the current membership is committed and not joint. */
export function isMembershipStable(
  { membership, membershipIndex, commit }: MemberView["status"],
): boolean {
  return !isJoint(membership) && membershipIndex <= commit;
}

export function planJoin(request: JoinRequest, view: MemberView): Step {
  if (!isMembershipStable(view.status)) return { kind: "wait" };
  const { name, address, replicaId: id } = request;
  const { voters, learners, nodes } = view.status.membership;
  const others = identitiesOf({ nodes }, name).filter((other) => other !== id);
  const holders = others.filter((other) => voters.includes(other));
  const competingLearners = others.filter((other) => !voters.includes(other));
  const changeWithNode = (why: string, edit: MembershipEdit) =>
    change(view, name, why, { ...edit, nodes: { [id]: { name, address }, ...edit.nodes } });
  const hasMoved = nodes[id]?.address !== address;

  if (voters.includes(id)) {
    const isHeldByOther = holders.some((holder) => nodes[holder].name === name);
    const hasReturned = !isHeldByOther && nodes[id].name !== name;
    if (hasReturned) {
      return changeWithNode("returned and keeps its name", { removedIds: competingLearners });
    }
    if (!hasMoved) return { kind: "answer", state: "voter" };
    return changeWithNode("address changed", { nodes: { [id]: { ...nodes[id], address } } });
  }
  const [nameRefusal] = others.flatMap((other) => refuseIfNameInUse(request, other, view) ?? []);
  if (nameRefusal !== undefined) return nameRefusal;

  if (!learners.includes(id)) {
    const invited = view.invitations.valid(name, view.logTimeMs())?.address;
    const hasReturned = others.some((other) => nodes[other].address === address);
    const isAllowed = invited === address || hasReturned || view.growth !== undefined;
    if (holders.length === 0 && !isAllowed) return refuseUninvited(request, invited);
    const renamedHolders = holders.map((id) => [id, { ...nodes[id], name: formerName(name, id) }]);
    const why = `${holders.length === 0 ? "a new member, " : ""}admitted as a learner`;
    return changeWithNode(why, {
      newLearners: [id],
      removedIds: competingLearners,
      nodes: Object.fromEntries(renamedHolders),
    });
  }
  if (view.growth !== undefined && holders.length === 0) {
    // The server stays a learner. Only a changed address or a demoted former holder of its name
    // requires a change.
    if (!hasMoved && others.length === 0) return { kind: "answer", state: "learner" };
    const why = hasMoved ? "address changed" : `replaces ${others.join(", ")}`;
    return changeWithNode(why, { removedIds: others });
  }
  if (!hasCaughtUp(id, view)) return { kind: "wait" };
  const why = holders.length === 0 ? "a new voter" : `replaces ${holders.join(", ")}`;
  return changeWithNode(why, { newVoters: [id], removedIds: others });
}

/**
 * Refuses a request for a name that identity `id` still holds. Returns null if that identity has
 * been unreachable for long enough. The short timeout (`ALIVE_TIMEOUTS`) applies in three cases:
 * the holder is a learner, the request comes from the holder's address, which proves that the
 * holder's process has exited, or a command replaces the holder. Otherwise the long timeout
 * (`takeoverMs`) applies, because the holder may only be partitioned or paused.
 */
function refuseIfNameInUse(
  { name, address }: JoinRequest,
  id: ReplicaId,
  view: MemberView,
): Step | null {
  const { voters, nodes } = view.status.membership;
  const conflict = `Cannot admit ${name}: the member with identity ${id} at ${
    nodes[id].address
  } already has that name`;
  if (isAlive(id, view)) return refuse(new TrilogError("unavailable", `${conflict} and is alive`));
  const invitation = view.invitations.valid(name, view.logTimeMs());
  const isReplaced = invitation?.address === address && invitation.replaced.includes(id);
  const isKnownDead = nodes[id].address === address || isReplaced;
  if (!voters.includes(id) || isKnownDead || msSinceLastContact(id, view) >= view.takeoverMs) {
    return null;
  }
  const state = "that identity is unreachable and will be replaced after " +
    `${Math.round(view.takeoverMs / 1_000)} s without contact`;
  const advice = sentence`or immediately if you ${replaceMember(name, address)}`;
  return refuse(new TrilogError("unavailable", sentence`${conflict}; ${state}, ${advice}`));
}

function replaceMember(name: string, address: string): Sentence {
  return phrase("replace_member", `replace ${name} with ${name}=${address}`, { name, address });
}

function refuseUninvited({ name, address }: JoinRequest, invited: string | undefined): Step {
  const advice = phrase("add_member_first", `add ${name}=${address} first`, { name, address });
  const state = invited === undefined
    ? sentence`no member has that name; ${advice}`
    : `the node is at ${address}, but the command that added it gave the address ${invited}`;
  return refuse(new TrilogError("invalid_membership", sentence`Cannot admit ${name}: ${state}`));
}

/**
 * Returns the default number of voters for this many interchangeable servers. It is never two, because the
 * loss of either would stop the group.
 */
export function votersAmong(servers: number): number {
  return servers < DEFAULT_VOTERS ? 1 : DEFAULT_VOTERS;
}

/**
 * Plans the next step of an operator's command. `livenessCheckMs` is the time at which this leader
 * last contacted all members to check their liveness for this command.
 */
export function planCommand(
  command: MemberChange,
  view: MemberView,
  livenessCheckMs = -Infinity,
): Step {
  const { action, name, address, replaces } = command;
  if (action === "remove") return planRemoval(command, view, livenessCheckMs);
  if (address === null) {
    return refuse(refusal(command, "the command gives no address for the new member"));
  }
  if (action === "replace") {
    return replaces === null
      ? refuse(refusal(command, "the member that it replaces is missing"))
      : planReplacement({ action, name, address, replaces }, view);
  }
  const { nodes } = view.status.membership;
  const [id] = identitiesOf({ nodes }, name);
  if (id === undefined) return invite({ name, address, replaces: null, replaced: [] }, view);
  if (nodes[id].address === address) {
    return refuseLastingLearner(command, id, view) ?? stateOf(id, view);
  }
  const advice = sentence`${replaceMember(name, address)} if that member is dead`;
  return refuse(
    refusal(command, sentence`a member at ${nodes[id].address} has that name; ${advice}`),
  );
}

/** An interchangeable server votes only if there is a vacancy, so the command would wait for ever. */
function refuseLastingLearner(command: MemberChange, id: ReplicaId, view: MemberView): Step | null {
  const { growth, status } = view;
  const { voters } = status.membership;
  if (growth === undefined || !isMembershipStable(status) || voters.includes(id)) return null;
  const hasVacancy = voters.length < (growth.chosenVoters?.() ?? DEFAULT_VOTERS);
  if (hasVacancy || !voters.every((voter) => isAlive(voter, view))) return null;
  const reason = `it has joined as a learner, because ${voters.length} other servers vote. ` +
    "It gets a vote when a voter is lost or drained, or when the cluster keeps more replicas";
  return refuse(refusal(command, reason));
}

/** Plans a replacement. The invitation record distinguishes a retry from a new command. */
function planReplacement(
  command: MemberChange & { readonly address: string; readonly replaces: string },
  view: MemberView,
): Step {
  const { name, address, replaces } = command;
  const { nodes, voters } = view.status.membership;
  const [existingIds, replacedIds] = [name, replaces].map((candidate) =>
    identitiesOf({ nodes }, candidate)
  );
  const record = view.invitations.get(name);
  if (record?.address === address && record.replaces === replaces) {
    const isDone = name === replaces && replacedIds.every((id) => nodes[id].address === address);
    const isRetry = isDone || replacedIds.every((id) => record.replaced.includes(id));
    const joined = existingIds.find((id) => !record.replaced.includes(id));
    if (isRetry && joined === undefined) return invite(record, view);
    if (isRetry && joined !== undefined) {
      // The new member takes the role of the old one, so a learner's successor gets no vote.
      const isPending = name !== replaces && existingIds.length === 1 &&
        replacedIds.some((id) => voters.includes(id));
      return isPending ? promote(joined, replaces, view) : stateOf(joined, view);
    }
  }
  if (replacedIds.length === 0) {
    const members = Object.values(nodes).map((node) => node.name).sort().join(", ");
    return refuse(refusal(command, `there is no member ${replaces}; the members are ${members}`));
  }
  if (name !== replaces && existingIds.length > 0) {
    const [id] = existingIds;
    const isAtAddress = existingIds.length === 1 && nodes[id].address === address;
    if (!isAtAddress || !canReplace(id, replacedIds, view)) {
      return refuse(refusal(command, `${name} is a member already`));
    }
  }
  // Members of a quiescent (idle) group send nothing, so the member cannot be assumed dead.
  if (name === replaces && (view.isQuiescent || replacedIds.some((id) => isAlive(id, view)))) {
    return refuse(refusal(command, `${name} is alive; stop it first`, "unavailable"));
  }
  return invite({ name, address, replaces, replaced: replacedIds }, view);
}

/**
 * Whether the existing member `id` may replace the identities `replacedIds`. The replacement can already be
 * a member because interchangeable servers join, and may become voters, without a command. A voter
 * may replace `replacedIds` only if removing `replacedIds` does not reduce the number of failures that the group
 * tolerates.
 */
function canReplace(
  id: ReplicaId,
  replacedIds: readonly ReplicaId[],
  { status }: MemberView,
): boolean {
  const { voters } = status.membership;
  const hasSpareVoter = voters.length > DEFAULT_VOTERS && voters.length % 2 === 0;
  return !voters.includes(id) || hasSpareVoter ||
    !replacedIds.some((candidate) => voters.includes(candidate));
}

/**
 * Promotes the replacement. The command must do this, because an interchangeable server does not
 * request a promotion.
 */
function promote(id: ReplicaId, replaces: string, view: MemberView): Step {
  const { learners, nodes } = view.status.membership;
  const isReady = isMembershipStable(view.status) && learners.includes(id) &&
    hasCaughtUp(id, view) &&
    isAlive(id, view);
  if (!isReady) return stateOf(id, view);
  return change(view, nodes[id].name, `replaces ${replaces}`, { newVoters: [id] });
}

/** Creates an invitation unless a matching one is valid for long enough. */
function invite(fields: InviteFields, { invitations, logTimeMs }: MemberView): Step {
  const valid = invitations.valid(fields.name, logTimeMs(), RENEW_MS);
  const isSame = valid?.address === fields.address && valid.replaces === fields.replaces &&
    fields.replaced.every((id) => valid.replaced.includes(id));
  return { kind: "answer", state: "invited", ...(isSame ? {} : { record: inviteContent(fields) }) };
}

function stateOf(id: ReplicaId, { status }: MemberView): Step {
  const votes = isMembershipStable(status) && status.membership.voters.includes(id);
  return { kind: "answer", state: votes ? "voter" : "learner" };
}

/** Removes all identities of a name, provided that a majority of the remaining voters responds. */
function planRemoval(command: MemberChange, view: MemberView, livenessCheckMs: number): Step {
  const { name } = command;
  const { status, nowMs } = view;
  const { voters, nodes } = status.membership;
  const removedIds = identitiesOf({ nodes }, name);
  // A leader transfers leadership before it is removed, because it could not report the outcome of
  // its own removal.
  if (removedIds.includes(status.id) && voters.length > 1) return { kind: "transfer_leadership" };
  if (!isMembershipStable(status)) return { kind: "wait" };
  if (removedIds.length === 0 && view.invitations.get(name) !== undefined) {
    // The invitation is revoked, because otherwise the node could be admitted again.
    return { kind: "answer", state: "removed", record: revokeContent(name) };
  }
  if (removedIds.length === 0) return refuse(absentMemberError(command));
  const remainingVoters = voters.filter((id) => !removedIds.includes(id));
  if (remainingVoters.length === 0) return refuse(refusal(command, "it is the last voter"));
  const timeoutMs = Math.max(view.electionTimeoutMs, LIVENESS_TIMEOUT_MS);
  const isCheckRunning = nowMs < livenessCheckMs + 2 * timeoutMs;
  const hasResponded = (id: ReplicaId) =>
    (progressOf(id, view)?.lastHeardMs ?? -Infinity) >= (isCheckRunning ? livenessCheckMs : nowMs);
  const unresponsive = remainingVoters.filter((id) => id !== status.id && !hasResponded(id));
  if (2 * unresponsive.length < remainingVoters.length) {
    return change(view, name, "removed", { removedIds });
  }
  if (!isCheckRunning) return { kind: "check_liveness" };
  if (nowMs < livenessCheckMs + timeoutMs) return { kind: "wait" };
  const names = unresponsive.map((id) => nodes[id].name).sort().join(", ");
  const responseSummary = `only ${
    remainingVoters.length - unresponsive.length
  } respond (no response from ${names})`;
  return refuse(
    refusal(command, `of the ${remainingVoters.length} remaining voters ${responseSummary}`),
  );
}

/**
 * The members that become voters, become learners or leave, and the changed names and addresses.
 */
interface MembershipEdit {
  readonly newVoters?: readonly ReplicaId[];
  readonly newLearners?: readonly ReplicaId[];
  readonly removedIds?: readonly ReplicaId[];
  readonly nodes?: Membership["nodes"];
}

export function change(
  { status }: MemberView,
  node: string,
  why: string,
  edit: MembershipEdit,
): Change {
  const { voters, learners, nodes } = status.membership;
  const { newVoters = [], newLearners = [], removedIds = [] } = edit;
  const stays = (id: ReplicaId) => ![...newVoters, ...newLearners, ...removedIds].includes(id);
  const target = {
    voters: [...voters.filter(stays), ...newVoters],
    learners: [...learners.filter(stays), ...newLearners],
    nodes: { ...nodes, ...edit.nodes },
  };
  return { kind: "change", target, node, why };
}

function progressOf(id: ReplicaId, { status }: MemberView) {
  return status.progress.find((other) => other.id === id);
}

/**
 * Returns the time since a member last responded. Time before this leader was elected is not
 * counted. Neither is time before the group last stopped being quiescent (idle), because members of
 * a quiescent group send nothing.
 */
export function msSinceLastContact(id: ReplicaId, view: MemberView): number {
  const { lastHeardMs, sinceMs = 0 } = progressOf(id, view) ?? {};
  return view.nowMs - Math.max(lastHeardMs ?? 0, sinceMs, view.awakeSinceMs);
}

export function isAlive(id: ReplicaId, view: MemberView): boolean {
  return id === view.status.id ||
    msSinceLastContact(id, view) < ALIVE_TIMEOUTS * view.electionTimeoutMs;
}

/** Unlike {@link isAlive}, it gives no grace period after an election or a pause. */
export function hasJustResponded(id: ReplicaId, view: MemberView): boolean {
  return view.nowMs - (progressOf(id, view)?.lastHeardMs ?? -Infinity) < view.electionTimeoutMs;
}

export function hasCaughtUp(id: ReplicaId, view: MemberView): boolean {
  const { state, match = 0 } = progressOf(id, view) ?? {};
  return state === "replicate" && view.status.last.index - match <= CAUGHT_UP_ENTRIES;
}

/** Returns the error with which a command is refused. */
export function refusal(
  { action, name, replaces }: MemberChange,
  state: Text,
  code: ErrorCode = "invalid_membership",
): TrilogError {
  const operation = action === "replace" ? `replace ${replaces} with ${name}` : `${action} ${name}`;
  return new TrilogError(code, sentence`Cannot ${phrase("member_change", operation)}: ${state}`);
}

/** Whether an error is a {@link refusal}, of this node or of the leader. */
export function isRefusal(error: TrilogError): boolean {
  return errorAction(error).has("member_change");
}

function absentMemberError(command: MemberChange): TrilogError {
  const error = refusal(command, "no member has that name");
  return new TrilogError(error.code, sentenceOf(error), { subcode: "member_absent" });
}

/** Returns whether the leader has refused a removal because the member is already gone. */
export function isAlreadyRemoved({ code, subcode }: TrilogError): boolean {
  return code === "invalid_membership" && subcode === "member_absent";
}

function refuse(error: TrilogError): Step {
  return { kind: "refuse", error };
}
