/**
 * This module defines the events in the page's feed, and derives them from the state changes of a
 * Raft core.
 */

import type { Raft } from "../../../consensus/raft/raft.ts";
import type { Input, Membership } from "../../../consensus/raft/types.ts";
import type { NameOf } from "./message_text.ts";
import { type Explanation, why } from "./why.ts";

export interface LabEvent {
  readonly number: number;
  readonly atMs: number;
  /** The name of the Raft group that the event concerns, or null if it concerns all groups. */
  readonly group: string | null;
  readonly kind: "leader" | "election" | "commit" | "fault" | "client" | "members" | "broken";
  readonly text: string;
  readonly why: Explanation | null;
}

type Change = Pick<LabEvent, "kind" | "text" | "why">;

export type CoreState = Pick<Raft, "role" | "term" | "commitIndex" | "membership">;

export function stateOf({ role, term, commitIndex, membership }: Raft): CoreState {
  return { role, term, commitIndex, membership };
}

/**
 * Yields the events for the changes that `input` caused in the Raft core of `node`. They cover its
 * role and, for a leader, its commit index and membership.
 */
export function* changesOf(
  node: string,
  [before, now]: readonly [CoreState, CoreState],
  input: Input,
  nameOf: NameOf,
): Generator<Change, void, void> {
  const { role, term, commitIndex, membership } = now;
  if (role !== before.role || (term !== before.term && role === "candidate")) {
    if (role !== "follower") yield newRole(node, now);
    else if (before.role === "leader") yield steppedDown(node, term, input, nameOf);
  }
  if (role !== "leader") return;
  if (commitIndex > before.commitIndex) yield committed(node, before.commitIndex + 1, now);
  if (membership !== before.membership) yield newMembers(membership, nameOf);
}

function newRole(node: string, { role, term }: CoreState): Change {
  if (role === "pre_candidate") {
    const text = `${node} timed out and starts a pre-vote for term ${term + 1}`;
    const reason =
      `The election timer of ${node} expired. It does not start a new term yet. First it ` +
      "asks the other nodes whether they would vote for it.";
    return { kind: "election", text, why: why("preVote", reason) };
  }
  if (role === "candidate") {
    const text = `${node} is a candidate in term ${term}`;
    const reason =
      `A majority granted the pre-vote of ${node}. It therefore starts term ${term}, votes ` +
      "for itself and requests the other votes.";
    return { kind: "election", text, why: why("election", reason) };
  }
  const reason =
    `A majority voted for ${node} in term ${term}. Each node votes only once per term, and ` +
    "any two majorities share a node, so this term cannot have another leader.";
  return { kind: "leader", text: `${node} leads term ${term}`, why: why("election", reason) };
}

function steppedDown(node: string, term: number, input: Input, nameOf: NameOf): Change {
  const reason = input.kind === "message"
    ? `${node} received a message with term ${term} from ${nameOf(input.message.from)}. A ` +
      "higher term always wins, so the old leader becomes a follower."
    : `${node} has had no responses from a majority for an election timeout. It may already ` +
      "have been replaced, so it steps down.";
  const rule = input.kind === "message" ? "terms" : "checkQuorum";
  return { kind: "leader", text: `${node} steps down`, why: why(rule, reason) };
}

function committed(node: string, first: number, { term, commitIndex: last }: CoreState): Change {
  const range = last === first ? `entry ${last}` : `entries ${first} to ${last}`;
  const reason =
    `A majority has the log up to entry ${last} on disk, and that entry is from term ` +
    `${term}, in which ${node} is the leader. Every future leader will have it.`;
  return { kind: "commit", text: `${range} committed`, why: why("commit", reason) };
}

function newMembers({ voters, outgoing }: Membership, nameOf: NameOf): Change {
  const names = (ids: readonly string[]) => ids.map(nameOf).join(", ");
  if (outgoing.length === 0) {
    const reason =
      "A membership takes effect as soon as it is in the log, even before it is committed.";
    return { kind: "members", text: `members: ${names(voters)}`, why: why("members", reason) };
  }
  const text = `joint members: ${names(outgoing)} and ${names(voters)}`;
  const reason =
    "While this joint configuration is in effect, every decision needs a majority of the old " +
    "members and a majority of the new members. The two sets can therefore never decide " +
    "independently.";
  return { kind: "members", text, why: why("members", reason) };
}
