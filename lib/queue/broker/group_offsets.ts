/**
 * Offsets of consumer groups in one partition, served by the partition itself (to clients of earlier
 * releases) or by the group's home.
 */

import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { PartitionRequest } from "../client/access.ts";
import {
  type AnswerOf,
  claimMethod,
  commitMethod,
  keepOffsetMethod,
  keptOffsetMethod,
  type Method,
  type RequestOf,
} from "../protocol/mod.ts";
import { groupAnswer, type GroupResult, type PositionCommand } from "../partition/commands.ts";
import { KAFKA_MEMBERS } from "../groups/members.ts";
import type { KeptOffset } from "../partition/groups.ts";

/** Far above all that managers give out, also after recoveries with loss. */
const HIGHEST_GENERATION = 2 ** 52;

export interface OwnOffset extends KeptOffset {
  /** An open transaction may have moved it on. */
  readonly undecided: boolean;
}

/** Where the offsets of groups in one partition are kept. */
export interface GroupOffsets {
  /** Of the partition, for people. */
  readonly label: string;
  /** Resolves with the machine's answer. */
  change(command: PositionCommand): Promise<Packable>;
  /** What a group made in generation `born` has committed, with the fence that it is behind. */
  keptBy(group: string, born: number): Promise<OwnOffset | null>;
}

export type OffsetHandler<M> = (kept: GroupOffsets, request: RequestOf<M>) => Promise<AnswerOf<M>>;

export const claim: OffsetHandler<typeof claimMethod> = async (
  kept,
  { group, born, generation, member },
) => {
  refuseInvented(kept, generation);
  await run(kept, { kind: "claim", group, born, generation, member });
  // No earlier member can have it moved from now on, but what it has asked for may still count.
  const { offset = null, undecided = false } = await kept.keptBy(group, born) ?? {};
  if (!undecided) return { offset };
  const state = "a transaction has still to decide about it";
  throw new TrilogError(
    "unavailable",
    `Cannot tell the offset of ${group} in ${kept.label}: ${state}`,
  );
};

/** What is claimed under a higher generation could not be deleted: that names the next one. */
function refuseInvented({ label }: GroupOffsets, generation: number): void {
  if (generation <= HIGHEST_GENERATION) return;
  const message = `Cannot claim ${label}: no group has generation ${generation}`;
  throw new TrilogError("invalid_argument", message);
}

export const commit: OffsetHandler<typeof commitMethod> = async (
  kept,
  { group, generation, member, offset },
) => {
  return await run(kept, { kind: "commit", group, generation, member, offset });
};

/** Keeps an offset of a Kafka client; see `keep_offset` in `partition/commands.ts`. */
export const keepOffset: OffsetHandler<typeof keepOffsetMethod> = async (
  kept,
  { group, born, generation, offset, metadata, leaderEpoch, member },
) => {
  refuseInvented(kept, generation);
  // The state of every replica holds one for each group.
  if (utf8(metadata ?? "").length > limits.offsetMetadataBytes) {
    const state = `its metadata have more than ${limits.offsetMetadataBytes} bytes`;
    const message = `Cannot keep an offset of ${kept.label}: ${state}`;
    throw new TrilogError("invalid_argument", message);
  }
  const claimant = { group, born, generation, member: member || KAFKA_MEMBERS };
  return await run(kept, { kind: "keep_offset", ...claimant, offset, metadata, leaderEpoch });
};

/** Reads an offset for a Kafka client; claims the partition first where it names a generation. */
export const keptOffset: OffsetHandler<typeof keptOffsetMethod> = async (
  kept,
  { group, born, generation },
) => {
  refuseInvented(kept, generation ?? 0);
  let fence = await kept.keptBy(group, born);
  const isClaimed = fence?.generation === generation && fence.member === KAFKA_MEMBERS;
  if (generation !== null && !isClaimed) {
    await run(kept, { kind: "claim", group, born, generation, member: KAFKA_MEMBERS });
    fence = await kept.keptBy(group, born);
  }
  const { offset = null, metadata = null, undecided = false, leaderEpoch = null } = fence ?? {};
  return { offset, metadata, undecided, leaderEpoch };
};

async function run(kept: GroupOffsets, command: PositionCommand): Promise<GroupResult> {
  return groupAnswer.decode(await kept.change(command));
}

/** A method with its handler. */
interface Answering {
  readonly method: Method<PartitionRequest, unknown>;
  readonly handler: OffsetHandler<Answering["method"]>;
}

function answering<Request, Answer>(
  method: Method<Request, Answer>,
  handler: (kept: GroupOffsets, request: Request) => Promise<Answer>,
) {
  return [method.name, { method, handler } as unknown as Answering] as const;
}

/** What partitions answer, and homes in their place, by name. */
export const offsetMethods: ReadonlyMap<string, Answering> = new Map([
  answering(claimMethod, claim),
  answering(commitMethod, commit),
  answering(keepOffsetMethod, keepOffset),
  answering(keptOffsetMethod, keptOffset),
]);
