/**
 * This module parses the `member` commands and formats a node's status as text. The command-line
 * interfaces of all replicated applications share it.
 */

import { TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { parseAddress } from "../net/addresses/address.ts";
import type { Attempts } from "./attempts.ts";
import type { Backend } from "./backends.ts";
import { isAlreadyRemoved } from "./member_plan.ts";
import type { MemberChange, MemberState, NodeStatus } from "./protocol.ts";

export const MEMBER_USAGE = "member add|replace|remove [OLD] NAME";

/** Parses the words after `member`. Throws `unknown_command` if they are not a valid change. */
export function parseMemberChange(words: readonly string[]): MemberChange {
  const [first = "", ...operands] = words;
  const action = first.toLowerCase();
  const [, name, address] = /^([^=]*)=(.*)$/.exec(operands[operands.length - 1] ?? "") ?? [];
  const isValidMember = isValidName(name) && isAddress(address);
  if (action === "add" && operands.length === 1 && isValidMember) {
    return { action, name, address, replaces: null };
  }
  if (action === "replace" && operands.length === 2 && isValidMember && isValidName(operands[0])) {
    return { action, name, address, replaces: operands[0] };
  }
  if (action === "remove" && operands.length === 1 && isValidName(operands[0])) {
    return { action, name: operands[0], address: null, replaces: null };
  }
  const syntax =
    "member add NAME=HOST:PORT, member replace OLD NEW=HOST:PORT or member remove NAME";
  throw new TrilogError("unknown_command", `Cannot run member: the syntax is ${syntax}`);
}

function isAddress(text: string): boolean {
  try {
    return parseAddress(text).port > 0;
  } catch {
    return false;
  }
}

/**
 * Adds, replaces or removes a member. Returns null on failure, and `attempts.error` then holds the
 * reason. A replaced member with a different name is removed as soon as the new member has become a
 * voter. If a removal is retried after a lost response and the member no longer exists, it counts
 * as successful.
 */
export async function changeMember(
  attempts: Attempts,
  backend: Backend,
  change: MemberChange,
): Promise<MemberState | null> {
  const state = await attempts.run((timeoutMs) => backend.changeMember(change, timeoutMs));
  const { replaces } = change;
  if (state === "voter" && replaces !== null && replaces !== change.name) {
    const removal = { action: "remove", name: replaces, address: null, replaces: null } as const;
    return await changeMember(attempts, backend, removal) === null ? null : "voter";
  }
  const wasRemoved = state === null && change.action === "remove" &&
    !attempts.certainlyHadNoEffect &&
    attempts.error !== null && isAlreadyRemoved(attempts.error);
  return wasRemoved ? "removed" : state;
}

/** Describes a change for an error message that starts with "Cannot", such as `add member a4`. */
export function memberChangeText({ action, name, replaces }: MemberChange): string {
  return action === "replace" ? `replace member ${replaces}` : `${action} member ${name}`;
}

export function memberStateText(change: MemberChange, state: MemberState): string {
  const { name, address, replaces } = change;
  const removalText = replaces === null || replaces === name ? "" : ` and ${replaces} is removed`;
  switch (state) {
    case "invited":
      return `${name} is invited: start it at ${address} with --peers naming the members and itself`;
    case "learner":
      return `${name} is a learner and votes when it has caught up`;
    case "voter":
      return `${name} is a voter${removalText}`;
    case "removed":
      return `${name} is removed`;
  }
}

/** Formats a status: first the node itself, then one line for each member. */
export function statusLines(status: NodeStatus): string[] {
  const { caughtUp } = status;
  const leader = status.leader === null ? "no leader known" : `leader ${status.leader}`;
  return [
    `${status.name} ${status.address} ${status.role}, ${leader}, term ${status.term}, ` +
    `applied ${status.applied} of ${status.lastIndex}`,
    ...caughtUp ? [`${catchUpText(caughtUp)}, ${Math.round(caughtUp.agoMs / 1_000)} s ago`] : [],
    ...memberLines(status),
  ];
}

export function catchUpText({ entries, from }: { entries: number; from: string }): string {
  return `caught up ${entries} ${entries === 1 ? "entry" : "entries"} from ${from}`;
}

export function memberLines(status: NodeStatus): string[] {
  return status.members.map(({ name, address, role, lag, heardMs }) => {
    const lagText = lag === null ? "" : `, ${lag} entries behind`;
    const isFollower = status.role === "leader" && name !== status.name;
    const noContact = isFollower ? ", has not responded to this leader" : "";
    const lastContact = heardMs === null ? noContact : `, heard ${heardMs} ms ago`;
    return `member ${name} ${address} ${role}${lagText}${lastContact}`;
  });
}
