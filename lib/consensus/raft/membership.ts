/**
 * This module validates and encodes memberships, and computes the steps into and out of a joint
 * configuration. It does not depend on logs or roles.
 */

import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL, levelOf, newerLevelError } from "../../base/levels.ts";
import { FIRST_LEVEL } from "../../base/stored_levels.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { Index, Membership, MembershipTarget, NodeInfo, ReplicaId } from "./types.ts";

/** The maximum number of members, which guards against hostile or mistaken input. */
const MAX_MEMBERS = 255;

export const NO_MEMBERS: Membership = {
  voters: [],
  outgoing: [],
  learners: [],
  learnersNext: [],
  nodes: {},
};

/** Whether a change to another configuration is in progress. */
export function isJoint(membership: Membership): boolean {
  return membership.outgoing.length > 0;
}

/** Whether `id` votes and may campaign, in either half of a joint configuration. */
export function isVoter(membership: Membership, id: ReplicaId): boolean {
  return membership.voters.includes(id) || membership.outgoing.includes(id);
}

/** Returns all members that receive entries, sorted and without duplicates. */
export function membersOf(membership: Membership): ReplicaId[] {
  return sortedUnion(membership.voters, membership.outgoing, membership.learners);
}

/** Returns the reason why a target membership is invalid, or null if it is valid. */
export function validateTarget(target: MembershipTarget): string | null {
  const { voters, learners, nodes } = target;
  const all = [...voters, ...learners];
  if (voters.length === 0) return "it has no voters";
  if (all.length > MAX_MEMBERS) return `it has more than ${MAX_MEMBERS} members`;
  if (!all.every(isId)) return "an id is not a string";
  if (new Set(all).size !== all.length) return "a member is named twice";
  const names = new Set<string>();
  for (const id of all) {
    if (!Object.hasOwn(nodes, id)) return `member ${id} has no name and address`;
    names.add(nodes[id].name);
  }
  return names.size === all.length ? null : "two members have the same name";
}

/**
 * Returns the first step from `current` to `target`. A change of voters goes through a joint
 * configuration (Raft paper §6). A change of only learners or addresses does not, because no majority
 * changes.
 */
export function enterMembership(current: Membership, target: MembershipTarget): Membership {
  const joint = jointMembership(current, target);
  return joint.voters.join() === joint.outgoing.join() ? leaveMembership(joint) : joint;
}

/**
 * Returns the joint configuration of `current` and `target`. Voters that become learners keep
 * voting until the joint configuration is left.
 */
export function jointMembership(current: Membership, target: MembershipTarget): Membership {
  const voters = [...target.voters].sort();
  const outgoing = current.voters;
  const learners = target.learners.filter((id) => !outgoing.includes(id)).sort();
  const learnersNext = target.learners.filter((id) => outgoing.includes(id)).sort();
  const nodes = { ...current.nodes, ...target.nodes };
  const level = Math.max(levelOf(current), levelOf(target));
  return withNodes({ voters, outgoing, learners, learnersNext }, nodes, level);
}

/** Returns the configuration that follows a joint one. */
export function leaveMembership(joint: Membership): Membership {
  const learners = sortedUnion(joint.learners, joint.learnersNext);
  const next = { voters: joint.voters, outgoing: [], learners, learnersNext: [] };
  return withNodes(next, joint.nodes, levelOf(joint));
}

function withNodes(
  lists: Omit<Membership, "nodes" | "level">,
  nodesById: Readonly<Record<ReplicaId, NodeInfo>>,
  level: number,
): Membership {
  const nodes: Record<ReplicaId, NodeInfo> = {};
  const members = sortedUnion(lists.voters, lists.outgoing, lists.learners, lists.learnersNext);
  for (const id of members) nodes[id] = nodesById[id];
  return withLevel({ ...lists, nodes }, level);
}

/**
 * Returns the membership with a feature level. The first level is omitted, as in the memberships of
 * the first releases.
 */
export function withLevel({ level: _, ...membership }: Membership, level: number): Membership {
  return level === FIRST_LEVEL ? membership : { ...membership, level };
}

/** Returns the base membership of a new log. Its first leader appends the level as an entry. */
export function withoutLevel(membership: Membership): Membership {
  return withLevel(membership, FIRST_LEVEL);
}

function hasSameMembers(left: Membership, right: Membership): boolean {
  const lists = ["voters", "outgoing", "learners", "learnersNext"] as const;
  return lists.every((list) => left[list].join() === right[list].join());
}

function sortedUnion(...lists: readonly (readonly ReplicaId[])[]): ReplicaId[] {
  return [...new Set(lists.flat())].sort();
}

/**
 * Converts a membership to its wire and storage form, `[voters, outgoing, learners, learnersNext,
 * nodes]`. The feature level is appended unless it is the first.
 */
export function membershipToWire(membership: Membership): Packable {
  const nodes = Object.keys(membership.nodes).sort().map((id) => {
    const node = membership.nodes[id];
    return [id, node.name, node.address];
  });
  const { voters, outgoing, learners, learnersNext, level } = membership;
  const first = [voters, outgoing, learners, learnersNext, nodes];
  return level === undefined ? first : [...first, level];
}

/**
 * Decodes the output of {@link membershipToWire}. Throws `unsupported_version` if a newer trilog
 * wrote it, and `malformed` if it is invalid.
 */
export function membershipFromWire(wire: Packable): Membership {
  if (!Array.isArray(wire)) throw malformed("it is not a list");
  const level = levelFromWire(wire);
  const [voters, outgoing, learners, learnersNext] = wire.slice(0, 4).map(idsFromWire);
  const lists = { voters, outgoing, learners, learnersNext };
  const nodesById = nodesFromWire(wire[4]);
  const membership = withNodes(lists, nodesById, level);
  for (const id of Object.keys(membership.nodes)) {
    if (membership.nodes[id] === undefined) throw malformed(`member ${id} has no address`);
  }
  if (Object.keys(nodesById).length !== Object.keys(membership.nodes).length) {
    throw malformed("it names a node that is not a member");
  }
  const isLearner = (id: ReplicaId) => learners.includes(id);
  if (voters.some(isLearner) || outgoing.some(isLearner)) throw malformed("a voter is a learner");
  if (learnersNext.some((id) => !outgoing.includes(id) || voters.includes(id))) {
    throw malformed("a future learner is not an outgoing voter");
  }
  return membership;
}

/** The feature level is checked first, because later levels may add fields after it. */
function levelFromWire(wire: readonly Packable[]): number {
  if (wire.length === 5) return FIRST_LEVEL;
  const level = wire[5];
  if (!Number.isSafeInteger(level) || level as number <= FIRST_LEVEL) {
    throw malformed("it has neither five fields nor a level");
  }
  if (level as number > HIGHEST_LEVEL) throw newerLevelError("read membership", level as number);
  if (wire.length > 6) throw malformed("fields follow its level");
  return level as number;
}

/** Encodes the data of a `membership` entry. */
export function encodeMembership(membership: Membership): Uint8Array {
  return pack(membershipToWire(membership));
}

/** Decodes the data of a `membership` entry. Throws like {@link membershipFromWire}. */
export function decodeMembership(data: Uint8Array): Membership {
  return membershipFromWire(unpack(data));
}

function idsFromWire(wire: Packable): ReplicaId[] {
  if (!Array.isArray(wire) || wire.length > MAX_MEMBERS) throw malformed("ids are not a list");
  for (let at = 0; at < wire.length; at += 1) {
    if (!isId(wire[at])) throw malformed("an id is not a string");
    if (at > 0 && wire[at - 1] >= wire[at]) throw malformed("ids are not sorted");
  }
  return wire as ReplicaId[];
}

/** Any non-empty string is a valid id except `__proto__`, which cannot be used as an object key. */
function isId(value: Packable): value is ReplicaId {
  return typeof value === "string" && value !== "" && value !== "__proto__";
}

function nodesFromWire(wire: Packable): Record<ReplicaId, NodeInfo> {
  if (!Array.isArray(wire) || wire.length > 4 * MAX_MEMBERS) {
    throw malformed("nodes are not a list");
  }
  const nodes: Record<ReplicaId, NodeInfo> = {};
  for (const node of wire) {
    if (!Array.isArray(node) || node.length !== 3) throw malformed("a node is not a list of three");
    const [id, name, address] = node;
    if (!isId(id) || typeof name !== "string" || typeof address !== "string") {
      throw malformed("a node does not consist of three strings");
    }
    if (Object.hasOwn(nodes, id)) throw malformed("a node is named twice");
    nodes[id] = { name, address };
  }
  return nodes;
}

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode membership: ${reason}`);
}

/** The memberships in a log, oldest first. Each takes effect from its entry on (Raft paper §6). */
export class MembershipHistory {
  private base: Membership;
  private lastCompactedIndex: Index = 0;
  private readonly changes: { readonly index: Index; readonly membership: Membership }[];

  constructor(
    base: Membership,
    changes: readonly { readonly index: Index; readonly membership: Membership }[],
  ) {
    this.base = base;
    this.changes = [...changes];
  }

  /** The latest membership in the log, committed or not. */
  get current(): Membership {
    return this.changes.length === 0 ? this.base : this.changes[this.changes.length - 1].membership;
  }

  /**
   * The membership that preceded {@link current}. A new leader may raise the level while a change
   * is uncommitted, so the uncommitted entries that only repeat the members count as one.
   */
  previous(commit: Index): Membership {
    const { changes, current } = this;
    const found = changes.findLast(({ index, membership }, at) =>
      at < changes.length - 1 && (index <= commit || !hasSameMembers(membership, current))
    );
    return found?.membership ?? this.base;
  }

  /** The index of the entry that set {@link current}, or 0 for the base membership. */
  get index(): Index {
    return this.changes.length === 0 ? 0 : this.changes[this.changes.length - 1].index;
  }

  /** Like {@link index}, but it remembers an entry that this process has compacted. */
  get lastKnownIndex(): Index {
    return this.index || this.lastCompactedIndex;
  }

  /** Returns the newest membership at or before `commit`. The base membership has index 0. */
  committedAt(commit: Index): { readonly index: Index; readonly membership: Membership } {
    const committed = this.changes.findLast(({ index }) => index <= commit);
    return committed ?? { index: 0, membership: this.base };
  }

  append(index: Index, membership: Membership): void {
    this.changes.push({ index, membership });
  }

  /**
   * Reverts to the membership before the entry `from`, and returns whether the membership changed.
   */
  truncate(from: Index): boolean {
    const before = this.changes.length;
    while (this.changes.length > 0 && this.index >= from) this.changes.pop();
    return this.changes.length !== before;
  }

  /** Discards the changes up to `index` and makes `base` the new base membership. */
  compact(index: Index, base: Membership): void {
    while (this.changes.length > 0 && this.changes[0].index <= index) {
      const { index: compacted } = this.changes.shift()!;
      if (index < Infinity) this.lastCompactedIndex = compacted;
    }
    this.base = base;
  }
}
