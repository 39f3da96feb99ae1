/**
 * PURE. This module tracks one rebalance of a classic Kafka group. It records which members have
 * joined the next generation, and decides when that generation may begin. The state exists only in
 * the leader's memory.
 */

import { equalBytes } from "../../base/encoding/bytes.ts";
import {
  assignedPartitions,
  subscribedTopics,
  subscriptionOf,
} from "../../protocol/groups/kafka_assignment.ts";
import {
  type JoinedKafkaMember,
  type KafkaGroup,
  metadataOf,
} from "../../manager/metadata/groups/group_records.ts";
import { MEMBER_BYTES } from "./group_memory.ts";

/** The first rebalance of an empty group ends when no new member has joined for this long. */
const INITIAL_DELAY_MS = 300;
/** The maximum duration of the first rebalance of an empty group. */
const MAX_INITIAL_DELAY_MS = 3_000;

export class ClassicRebalance {
  /** The members that have joined, in the order of their first join request. */
  private readonly joined = new Map<string, JoinedKafkaMember>();
  /** The members that had joined and were then removed. Their waiting joins must be refused. */
  private readonly removed = new Set<string>();
  private lastNewMemberMs: number;
  private cachedBytes: number | null = null;
  /** Whether the command that starts the next generation is in flight. */
  isCompleting = false;

  constructor(readonly protocolType: string, private readonly startedMs: number) {
    this.lastNewMemberMs = startedMs;
  }

  get members(): readonly JoinedKafkaMember[] {
    return [...this.joined.values()];
  }

  /** The approximate size of the members once they are stored. */
  get bytes(): number {
    return this.cachedBytes ??= this.members.reduce(
      (sum, member) => sum + sizeOf(member) + MEMBER_BYTES,
      0,
    );
  }

  has(member: string): boolean {
    return this.joined.has(member);
  }

  wasRemoved(member: string): boolean {
    return this.removed.has(member);
  }

  /** Adds a member, or updates its protocols if it has already joined. */
  join(member: JoinedKafkaMember, nowMs: number): void {
    if (!this.joined.has(member.id)) this.lastNewMemberMs = nowMs;
    if (member.instance !== null) {
      for (const { id, instance } of this.joined.values()) {
        if (instance === member.instance && id !== member.id) this.leave(id);
      }
    }
    this.joined.set(member.id, member);
    this.removed.delete(member.id);
    this.cachedBytes = null;
  }

  leave(member: string): void {
    this.cachedBytes = null;
    if (this.joined.delete(member)) this.removed.add(member);
  }

  /**
   * Returns whether the next generation may begin, because all members have rejoined or the
   * rebalance has timed out.
   */
  isReady(group: KafkaGroup | undefined, nowMs: number): boolean {
    const former = group?.members ?? [];
    if (former.length === 0) {
      const isQuiet = nowMs - this.lastNewMemberMs >= INITIAL_DELAY_MS;
      return isQuiet || nowMs - this.startedMs >= MAX_INITIAL_DELAY_MS;
    }
    const members = this.members;
    const hasRejoined = ({ id, instance }: JoinedKafkaMember) =>
      this.joined.has(id) ||
      (instance !== null && members.some((member) => member.instance === instance));
    if (former.every(({ joined }) => hasRejoined(joined))) return true;
    // Static members stay until their sessions expire, but one member must join to be the leader.
    if (members.length === 0 && this.absentStaticMembers(group).length > 0) return false;
    const timeouts = former.map(({ joined }) => joined.rebalanceTimeoutMs);
    return nowMs - this.startedMs >= Math.max(...timeouts);
  }

  /** Returns the static members that have not rejoined. They remain in the next generation. */
  absentStaticMembers(group: KafkaGroup | undefined): JoinedKafkaMember[] {
    const former = group?.members.map(({ joined }) => joined) ?? [];
    return withoutMatching(former, this.members).filter(({ instance }) => instance !== null);
  }

  /**
   * Returns the group leader, which assigns the partitions. The previous group leader is preferred
   * if it has rejoined.
   */
  leader(group: KafkaGroup | undefined): JoinedKafkaMember {
    return this.joined.get(group?.leader ?? "") ?? this.members[0];
  }
}

/**
 * Returns the protocol that most members prefer among those that all members support, or null if
 * there is none. The order of the protocols of `leader` decides a tie.
 */
export function chosenProtocol(
  leader: JoinedKafkaMember,
  members: readonly JoinedKafkaMember[],
): string | null {
  const shared = leader.protocols.map(({ name }) => name).filter((name) =>
    members.every(({ protocols }) => protocols.some((protocol) => protocol.name === name))
  );
  const votes = new Map(shared.map((name) => [name, 0]));
  for (const { protocols } of members) {
    const preferred = protocols.find(({ name }) => votes.has(name))?.name;
    if (preferred !== undefined) votes.set(preferred, votes.get(preferred)! + 1);
  }
  const most = Math.max(...votes.values());
  return shared.find((name) => votes.get(name) === most) ?? null;
}

/** Returns the size of the variable-length data in a member's join request, in bytes. */
export function sizeOf({ client, instance, protocols }: JoinedKafkaMember): number {
  const nameBytes = client.length + (instance?.length ?? 0);
  return protocols.reduce(
    (sum, { name, metadata }) => sum + name.length + metadata.length,
    nameBytes,
  );
}

/** Returns a predicate that matches records with the same member id or the same instance id. */
export function sameAs(left: JoinedKafkaMember): (right: JoinedKafkaMember) => boolean {
  return (right) =>
    left.id === right.id || (left.instance !== null && left.instance === right.instance);
}

/** Returns the members that share neither a member id nor an instance id with any of `others`. */
export function withoutMatching(
  members: readonly JoinedKafkaMember[],
  others: readonly JoinedKafkaMember[],
): JoinedKafkaMember[] {
  const ids = new Set(others.map(({ id }) => id));
  const instances = new Set(others.map(({ instance }) => instance));
  return members.filter(({ id, instance }) =>
    !ids.has(id) && (instance === null || !instances.has(instance))
  );
}

/** Returns whether two members offer the same protocols with the same metadata. */
export function sameProtocols(left: JoinedKafkaMember, right: JoinedKafkaMember): boolean {
  return left.protocols.length === right.protocols.length &&
    left.protocols.every(({ name, metadata }) =>
      right.protocols.some((other) => other.name === name && equalBytes(other.metadata, metadata))
    );
}

/**
 * Returns whether a restarted static member can keep the assignment of its predecessor. Its
 * metadata usually differs, because the metadata includes the partitions that a member owns.
 */
export function canKeepAssignment(
  group: KafkaGroup,
  former: JoinedKafkaMember,
  restarted: JoinedKafkaMember,
): boolean {
  if (isRevoking(group, former)) return false;
  const { members, leader, protocol, protocolType } = group;
  const after = members.map(({ joined }) => joined.id === former.id ? restarted : joined);
  // A tie is no reason to change the protocol.
  const { protocols } = after.find(({ id }) => id === leader) ?? restarted;
  const current = protocols.filter(({ name }) => name === protocol);
  const tieBreaker = { ...restarted, protocols: [...current, ...protocols] };
  const topicsOf = (member: JoinedKafkaMember) =>
    subscribedTopics(protocolType, metadataOf(member, protocol)).toSorted().join();
  return chosenProtocol(tieBreaker, after) === protocol && topicsOf(former) === topicsOf(restarted);
}

/**
 * Returns whether a member owned a partition that the group leader then assigned to no member. A
 * cooperative assignor relies on that member to start another rebalance once it has released it.
 */
function isRevoking(
  { members, protocol, protocolType }: KafkaGroup,
  member: JoinedKafkaMember,
): boolean {
  const owned = subscriptionOf(protocolType, metadataOf(member, protocol))?.owned ?? [];
  if (owned.length === 0) return false;
  const assigned = new Set(
    members.flatMap(({ assignment }) => assignedPartitions(protocolType, assignment))
      .map(({ topic, partition }) => `${topic}/${partition}`),
  );
  return owned.some(({ topic, partition }) => !assigned.has(`${topic}/${partition}`));
}
