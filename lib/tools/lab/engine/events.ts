/** The lines of the feed beside the picture, and those that an input to a core leads to. */

import type { Raft } from "../../../consensus/raft/raft.ts";
import type { Input, Membership } from "../../../consensus/raft/types.ts";
import type { NameOf } from "./message_text.ts";
import { type Why, why } from "./why.ts";

export interface LabEvent {
  readonly number: number;
  readonly atMs: number;
  /** Name of the group that it happened to; null: it concerns all. */
  readonly group: string | null;
  readonly kind: "leader" | "election" | "commit" | "fault" | "client" | "members" | "broken";
  readonly text: string;
  readonly why: Why | null;
}

type Change = Pick<LabEvent, "kind" | "text" | "why">;

export type CoreState = Pick<Raft, "role" | "term" | "commitIndex" | "membership">;

export function stateOf({ role, term, commitIndex, membership }: Raft): CoreState {
  return { role, term, commitIndex, membership };
}

/** What `input` changed in the core of `node`: its role, and a leader's commit index and members. */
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
    const text = `${node} heard no leader and asks whether it would win term ${term + 1}`;
    const reason = `The election timer of ${node} ran out. It does not start a term yet: first ` +
      `it asks the others whether they would vote for it.`;
    return { kind: "election", text, why: why("preVote", reason) };
  }
  if (role === "candidate") {
    const text = `${node} is a candidate in term ${term}`;
    const reason = `A majority said that it would vote for ${node}. So it starts term ${term}, ` +
      `votes for itself and asks for the other votes.`;
    return { kind: "election", text, why: why("election", reason) };
  }
  const reason = `A majority voted for ${node} in term ${term}. Each node votes once in a term ` +
    `and two majorities share a node, so no other leader can exist in this term.`;
  return { kind: "leader", text: `${node} leads term ${term}`, why: why("election", reason) };
}

function steppedDown(node: string, term: number, input: Input, nameOf: NameOf): Change {
  const reason = input.kind === "message"
    ? `${node} learned of term ${term} from ${nameOf(input.message.from)}. A later ` +
      `term always wins, so the old leader becomes a follower.`
    : `${node} has not heard a majority for an election timeout. It may have been replaced ` +
      `already, so it stops leading by itself.`;
  const rule = input.kind === "message" ? "terms" : "checkQuorum";
  return { kind: "leader", text: `${node} steps down`, why: why(rule, reason) };
}

function committed(node: string, first: number, { term, commitIndex: last }: CoreState): Change {
  const range = last === first ? `entry ${last}` : `entries ${first} to ${last}`;
  const reason = `A majority of disks holds the log up to ${last}, and entry ${last} is of term ` +
    `${term}, in which ${node} leads. From now on every later leader has it.`;
  return { kind: "commit", text: `${range} committed`, why: why("commit", reason) };
}

function newMembers({ voters, outgoing }: Membership, nameOf: NameOf): Change {
  const names = (ids: readonly string[]) => ids.map(nameOf).join(", ");
  if (outgoing.length === 0) {
    const reason = "A membership counts from the moment it is in the log, committed or not.";
    return { kind: "members", text: `members: ${names(voters)}`, why: why("members", reason) };
  }
  const text = `joint members: ${names(outgoing)} and ${names(voters)}`;
  const reason = "Until this entry is committed and left, every decision needs a majority of the " +
    "old members and one of the new members. So the two can never decide apart.";
  return { kind: "members", text, why: why("members", reason) };
}
