/**
 * This module implements the requests that claim a partition for a consumer group, and that commit
 * and read the group's offset. A claim records a member's generation in the partition's offsets,
 * and so fences the members of earlier generations. The group's coordinator serves these requests.
 * The partition's leader serves them too, for clients whose coordinator is slow.
 *
 * The request field `born` is the generation in which the group was created. It distinguishes the
 * group from a deleted group of the same name.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import {
  claimMethod,
  commitMethod,
  type Method,
  type RequestOf,
  type ResponseOf,
  storedOffsetMethod,
  storeOffsetMethod,
} from "../../protocol/mod.ts";
import { groupResponse, type GroupResult, type OffsetCommand } from "../../partition/commands.ts";
import { CLASSIC_GROUP_MEMBER } from "./membership_state.ts";
import type { CommittedOffset } from "../../partition/offsets/committed_offsets.ts";

/**
 * The highest valid generation. It is far above any that is ever assigned, even after unclean
 * recoveries.
 */
const MAX_GENERATION = 2 ** 52;

export interface GroupOffset extends CommittedOffset {
  /** Whether an open transaction has a pending offset commit that may replace this offset. */
  readonly undecided: boolean;
}

/** The store of the committed offsets of all groups in one partition. */
export interface GroupOffsets {
  /** The name of the partition, for messages. */
  readonly label: string;
  /** Applies a command and resolves with the state machine's response. */
  change(command: OffsetCommand): Promise<Packable>;
  /**
   * Returns the committed offset and the latest claim of a group that was created in generation
   * `born`.
   */
  committedBy(group: string, born: number): Promise<GroupOffset | null>;
}

export type OffsetHandler<M> = (
  offsets: GroupOffsets,
  request: RequestOf<M>,
) => Promise<ResponseOf<M>>;

export const claim: OffsetHandler<typeof claimMethod> = async (
  offsets,
  { group, born, generation, member },
) => {
  requireValidGeneration(offsets, generation);
  await run(offsets, { kind: "claim", group, born, generation, member });
  // After the claim, members of earlier generations cannot change the offset. However, an offset
  // that such a member has sent in an open transaction may still take effect.
  const { offset = null, undecided = false } = await offsets.committedBy(group, born) ?? {};
  if (!undecided) return { offset };
  const reason = "an open transaction may still change the offset";
  throw new TrilogError(
    "unavailable",
    `Cannot read the offset of ${group} in ${offsets.label}: ${reason}`,
  );
};

/**
 * Throws if a generation is too high. Such a claim could never be deleted, because the delete
 * command contains the next higher generation.
 */
function requireValidGeneration({ label }: GroupOffsets, generation: number): void {
  if (generation <= MAX_GENERATION) return;
  const message = `Cannot claim ${label}: generation ${generation} is above the highest allowed`;
  throw new TrilogError("invalid_argument", message);
}

export const commit: OffsetHandler<typeof commitMethod> = async (
  offsets,
  { group, generation, member, offset },
) => {
  return await run(offsets, { kind: "commit", group, generation, member, offset });
};

/** Commits an offset for a Kafka client. See `keep_offset` in `partition/commands.ts`. */
export const commitKafkaOffset: OffsetHandler<typeof storeOffsetMethod> = async (
  offsets,
  { group, born, generation, offset, metadata, leaderEpoch, member },
) => {
  requireValidGeneration(offsets, generation);
  // The size is limited because every replica keeps this metadata in memory for each group.
  if (utf8(metadata ?? "").length > limits.offsetMetadataBytes) {
    const reason = `the offset's metadata is larger than ${limits.offsetMetadataBytes} bytes`;
    const message = `Cannot commit an offset in ${offsets.label}: ${reason}`;
    throw new TrilogError("invalid_argument", message);
  }
  const claimant = { group, born, generation, member: member || CLASSIC_GROUP_MEMBER };
  return await run(offsets, { kind: "keep_offset", ...claimant, offset, metadata, leaderEpoch });
};

/**
 * Reads a committed offset for a Kafka client. If the request contains a generation, it first
 * claims the partition.
 */
export const fetchKafkaOffset: OffsetHandler<typeof storedOffsetMethod> = async (
  offsets,
  { group, born, generation },
) => {
  requireValidGeneration(offsets, generation ?? 0);
  let stored = await offsets.committedBy(group, born);
  const isClaimed = stored?.generation === generation && stored.member === CLASSIC_GROUP_MEMBER;
  if (generation !== null && !isClaimed) {
    await run(offsets, { kind: "claim", group, born, generation, member: CLASSIC_GROUP_MEMBER });
    stored = await offsets.committedBy(group, born);
  }
  const { offset = null, metadata = null, undecided = false, leaderEpoch = null } = stored ?? {};
  return { offset, metadata, undecided, leaderEpoch };
};

async function run(offsets: GroupOffsets, command: OffsetCommand): Promise<GroupResult> {
  return groupResponse.decode(await offsets.change(command));
}

/** A method with its handler. */
interface OffsetMethod {
  readonly method: Method<PartitionRequest, unknown>;
  readonly handler: OffsetHandler<OffsetMethod["method"]>;
}

function offsetMethod<Request, Reply>(
  method: Method<Request, Reply>,
  handler: (offsets: GroupOffsets, request: Request) => Promise<Reply>,
) {
  return [method.name, { method, handler } as unknown as OffsetMethod] as const;
}

/** The offset methods by name. Both partition leaders and coordinators serve them. */
export const offsetMethods: ReadonlyMap<string, OffsetMethod> = new Map([
  offsetMethod(claimMethod, claim),
  offsetMethod(commitMethod, commit),
  offsetMethod(storeOffsetMethod, commitKafkaOffset),
  offsetMethod(storedOffsetMethod, fetchKafkaOffset),
]);
