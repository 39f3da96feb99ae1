/**
 * PURE. Members of a Kafka group that have joined its next generation, and when that may begin.
 * Memory of the leader.
 */

import { equalBytes } from "../../base/bytes.ts";
import type { JoinedKafkaMember, KafkaGroup } from "../metadata/group_records.ts";
import { MEMBER_BYTES } from "./group_memory.ts";

/** The first members of a group are gathered until none has come for so long... */
const QUIET_MS = 300;
/** ...or for so long altogether. */
const LONGEST_QUIET_MS = 3_000;

export class KafkaRebalance {
  /** In the order in which they joined first. */
  private readonly joined = new Map<string, JoinedKafkaMember>();
  private lastNewMs: number;
  private knownBytes: number | null = null;
  /** A command that begins the next generation is under way. */
  forming = false;

  constructor(readonly protocolType: string, private readonly startedMs: number) {
    this.lastNewMs = startedMs;
  }

  get members(): readonly JoinedKafkaMember[] {
    return [...this.joined.values()];
  }

  /** About what will be kept of its members. */
  get bytes(): number {
    return this.knownBytes ??= this.members.reduce(
      (sum, one) => sum + sizeOf(one) + MEMBER_BYTES,
      0,
    );
  }

  has(member: string): boolean {
    return this.joined.has(member);
  }

  /** A member joins, or joins again with what it can work with now. */
  join(member: JoinedKafkaMember, nowMs: number): void {
    if (!this.joined.has(member.id)) this.lastNewMs = nowMs;
    if (member.instance !== null) {
      for (const { id, instance } of this.joined.values()) {
        if (instance === member.instance && id !== member.id) this.joined.delete(id);
      }
    }
    this.joined.set(member.id, member);
    this.knownBytes = null;
  }

  leave(member: string): void {
    this.knownBytes = null;
    this.joined.delete(member);
  }

  /** Whether the next generation may begin: all are there, or no longer waited for. */
  isReady(group: KafkaGroup | undefined, nowMs: number): boolean {
    const former = group?.members ?? [];
    if (former.length === 0) {
      const isQuiet = nowMs - this.lastNewMs >= QUIET_MS;
      return isQuiet || nowMs - this.startedMs >= LONGEST_QUIET_MS;
    }
    const members = this.members;
    const isBack = ({ id, instance }: JoinedKafkaMember) =>
      this.joined.has(id) ||
      (instance !== null && members.some((member) => member.instance === instance));
    if (former.every(({ joined }) => isBack(joined))) return true;
    const timeouts = former.map(({ joined }) => joined.rebalanceTimeoutMs);
    return nowMs - this.startedMs >= Math.max(...timeouts);
  }

  /** The member that divides the partitions: the one that did so before, if it is there. */
  leader(group: KafkaGroup | undefined): JoinedKafkaMember {
    return this.joined.get(group?.leader ?? "") ?? this.members[0];
  }
}

/** The first of `wanted` that all members can work with; null where there is none. */
export function sharedProtocol(
  wanted: JoinedKafkaMember,
  members: readonly JoinedKafkaMember[],
): string | null {
  const shared = wanted.protocols.find(({ name }) =>
    members.every(({ protocols }) => protocols.some((protocol) => protocol.name === name))
  );
  return shared?.name ?? null;
}

/** What a member has to say under a protocol. */
export function metadataOf({ protocols }: JoinedKafkaMember, protocol: string): Uint8Array {
  return protocols.find(({ name }) => name === protocol)?.metadata ?? new Uint8Array(0);
}

/** What a member says, in bytes. */
export function sizeOf({ client, instance, protocols }: JoinedKafkaMember): number {
  const named = client.length + (instance?.length ?? 0);
  return protocols.reduce((sum, { name, metadata }) => sum + name.length + metadata.length, named);
}

/** Whether two records are of one member, or of one place in the group. */
export function sameAs(left: JoinedKafkaMember): (right: JoinedKafkaMember) => boolean {
  return (right) =>
    left.id === right.id || (left.instance !== null && left.instance === right.instance);
}

/** The members that are not in `others`, nor is another one in their place. */
export function withoutPlaces(
  members: readonly JoinedKafkaMember[],
  others: readonly JoinedKafkaMember[],
): JoinedKafkaMember[] {
  const ids = new Set(others.map(({ id }) => id));
  const instances = new Set(others.map(({ instance }) => instance));
  return members.filter(({ id, instance }) =>
    !ids.has(id) && (instance === null || !instances.has(instance))
  );
}

/** Whether two members say the same under a protocol. */
export function sameMetadata(
  left: JoinedKafkaMember,
  right: JoinedKafkaMember,
  protocol: string,
): boolean {
  return equalBytes(metadataOf(left, protocol), metadataOf(right, protocol)) &&
    right.protocols.some(({ name }) => name === protocol);
}
