/**
 * This module defines the entries of a partition's log and the responses that applying them
 * returns. An entry contains either an unmodified record batch or a command. The first byte of a
 * batch is 0, the high byte of its base offset. A command is a MessagePack array `[code,
 * ...fields]`, so its first byte is 0x90 to 0x9f.
 *
 * A response is `[0, fields]`, or `[1, code, reason]` if the entry was refused. Responses are
 * serialized only if they leave the process. The response to a batch never does, but it has the
 * same form so that it can be compared with those of earlier releases.
 */

import * as t from "../base/encoding/codec.ts";
import { EARMARKS_LEVEL } from "../base/levels.ts";
import { earmarkFields } from "../protocol/batch/earmark.ts";
import { isErrorCode, TrilogError } from "../base/errors.ts";
import { SINGLETON_JOBS_LEVEL } from "../base/levels.ts";
import {
  BACKDATED_STATE_LEVEL,
  COMPACTION_LEVEL,
  CONSISTENT_BACKUPS_LEVEL,
  COORDINATOR_LEVEL,
  EXACT_DELETION_LEVEL,
  FIRST_LEVEL,
  FIRST_SEQUENCE_LEVEL,
  ID_BATCHES_LEVEL,
  JOB_IDS_LEVEL,
  JOB_STEPS_LEVEL,
  LARGE_BATCHES_LEVEL,
  LATE_COPIES_LEVEL,
  LOST_OFFSETS_LEVEL,
  MEMORY_BOUNDS_LEVEL,
  RESTORED_AGES_LEVEL,
  RESTORED_IDS_LEVEL,
  RESUMABLE_RESTORES_LEVEL,
  SCHEDULES_LEVEL,
  TICK_GAPS_LEVEL,
  TRANSACTIONS_LEVEL,
  WORKFLOWS_LEVEL,
} from "../base/stored_levels.ts";
import { SENT_IDS_LEVEL } from "../base/levels.ts";
import { outboxIds } from "../protocol/batch/outbox_ids.ts";
import { pack, type Packable, unpack } from "../base/encoding/msgpack.ts";
import { storedDate, storedLogTime } from "../base/time/time_kinds.ts";
import { ageBounds } from "../base/time/message_ages.ts";
import { HistoryError } from "./history/history_error.ts";
import { errorOfReason, reasonOf, refusalReason } from "../base/refusals/refusal.ts";
import { type HasFeatureLevel, levelOf } from "../base/levels.ts";

/**
 * The fields with which a member of a consumer group "claims" a partition. A claim makes that
 * member the only one that may commit the group's offset in the partition.
 */
const claimFields = {
  group: t.name,
  /**
   * The generation in which the group was created. A claim with a lower generation belongs to a
   * deleted group.
   */
  born: t.whole,
  generation: t.whole,
  member: t.token,
};

const endedTransaction = t.record({
  producerId: t.whole,
  /** The producer's epoch. Batches with a lower epoch are refused from now on. */
  producerEpoch: t.whole,
  /** The term and index of the coordinator's log entry that ended the transaction. */
  decision: t.record({ term: t.whole, index: t.whole }),
  commit: t.flag,
});

/**
 * Defines a command. `code` is stored in logs, so it must never be reused. The command is unknown
 * below the feature level `since`.
 */
function defineCommand<T extends object>(
  code: number,
  fields: t.Fields<T>,
  since: number = FIRST_LEVEL,
) {
  return { code, since, shape: t.record(fields) };
}

const definitions = {
  /** Claims the partition for a member of a group, and fences the members of lower generations. */
  claim: defineCommand(8, claimFields),
  /**
   * Commits the offset of the next message to consume. Only the member that claimed the partition
   * last may commit.
   */
  commit: defineCommand(2, {
    group: t.name,
    generation: t.whole,
    member: t.token,
    offset: t.whole,
  }),
  /**
   * Claims and commits in one step, as Kafka clients do. The last commit wins, even if its offset
   * is lower than the previous one or beyond the end of the partition. A null offset deletes the
   * committed offset.
   */
  keep_offset: defineCommand(10, {
    ...claimFields,
    offset: t.nullable(t.whole),
    /** The metadata string that the client attached to the commit. */
    metadata: t.nullable(t.text),
    /**
     * The leader epoch of the last message that the client has read. Only coordinator partitions
     * store it.
     */
    leaderEpoch: t.since(COORDINATOR_LEVEL, t.nullable(t.whole), null),
  }),
  /**
   * Deletes a group's committed offset and claim, unless the claim has generation `below` or
   * higher. The first release deleted them regardless of the generation.
   */
  delete_group: {
    code: 3,
    since: FIRST_LEVEL,
    shape: t.extended(t.record({ group: t.name, below: t.whole }), {
      fields: 1,
      added: [Number.MAX_SAFE_INTEGER],
    }),
  },
  /** Assigns the next message to a consumer of the HTTP API, and advances the consumer's offset. */
  dequeue: defineCommand(4, {
    consumer: t.whole,
    /**
     * A request with the same id as the consumer's last request gets the same response. A null id
     * is never treated as a retry.
     */
    requestId: t.nullable(t.token),
    /**
     * The expected request sequence number, which is the number of this consumer's earlier requests
     * that this partition has answered. If the actual number differs and the request is not a
     * retry, it is refused with `stale_sequence`. Null disables the check.
     */
    turn: t.nullable(t.whole),
  }),
  /** Deletes the offset of a consumer of the HTTP API. */
  delete_consumer: defineCommand(5, { consumer: t.whole }),
  /** Applies retention by making entry `index` the start of the log. */
  trim: defineCommand(6, { index: t.whole }),
  /** Deletes the messages before `offset`, even those that are in the same batch as that offset. */
  delete_before: defineCommand(13, { offset: t.whole }, EXACT_DELETION_LEVEL),
  /**
   * Gives the next message the offset `offset` after an unclean recovery. The skipped offsets
   * remain empty.
   */
  advance: defineCommand(7, { offset: t.whole }),
  /**
   * Changes no message. Its timestamp rolls the active segment, so that retention can delete that
   * segment. It also removes expired pins and job ids.
   */
  stamp: defineCommand(9, {}),
  /**
   * One of the consecutive parts of a "summary", which is a copy of all committed offsets. A
   * complete summary makes earlier offset commands redundant, and changes nothing that is visible
   * to clients. See `./migrations/stored_offsets.ts`.
   */
  summary: defineCommand(11, {
    /**
     * The last entry that the leader had applied when it took the summary. A later offset command
     * invalidates the summary.
     */
    asOf: t.whole,
    /** The number of this part, starting at 0, and the total number of parts. */
    part: t.whole,
    parts: t.whole,
    content: t.binary,
  }),
  /**
   * Deletes the committed offsets in this partition, after all of them have been copied to the
   * coordinator partitions.
   */
  drop_positions: defineCommand(12, {}, COORDINATOR_LEVEL),
  /**
   * Records after an unclean recovery that the surviving log lacks the entries before `index`,
   * although those entries contained messages.
   */
  lose: defineCommand(15, { index: t.whole }, LOST_OFFSETS_LEVEL),
  /**
   * Appends a batch from the backup of a compacted partition. The batch follows all other batches
   * and keeps its original offsets.
   */
  restore: defineCommand(16, { batch: t.binary }, COMPACTION_LEVEL),
  /**
   * Appends a restored batch at `offset` or, if the batch is null, moves the end offset there. It
   * applies only if the partition ends at `after`, and has no effect if it has been applied before.
   */
  restore_at: defineCommand(40, {
    after: t.whole,
    offset: t.whole,
    batch: t.nullable(t.binary),
  }, RESUMABLE_RESTORES_LEVEL),
  /** Adds a page of job ids from a backup, unless a client has written to the partition. */
  restore_ids: defineCommand(42, { ids: t.binary }, RESTORED_IDS_LEVEL),
  /** Records the ages that the restored messages had in their backup. */
  restore_ages: defineCommand(43, { ages: ageBounds }, RESTORED_AGES_LEVEL),
  /** Lets the restored ages count on from the log append time. Only the first one has an effect. */
  resume_ages: defineCommand(44, {}, RESTORED_AGES_LEVEL),
  /**
   * Pins the partition for `pinMs`, which protects its messages from compaction during a backup.
   * Releases the pin if `pinMs` is 0. See `backup_state.ts`.
   */
  pin: defineCommand(
    41,
    { backupId: t.token, pinMs: t.whole, isRenewal: t.flag },
    CONSISTENT_BACKUPS_LEVEL,
  ),
  /**
   * Appends a batch of one message, unless the partition remembers its id. The id is remembered for
   * `uniqueForMs`, counted from `dueAtMs` or from the log append time, whichever is later. With
   * `isHeld`, it is counted from the id's release instead. See `id_table.ts`.
   */
  append_unique: defineCommand(120, {
    batch: t.binary,
    idHash: t.binary,
    dueAtMs: storedLogTime,
    uniqueForMs: t.whole,
    isHeld: t.since(WORKFLOWS_LEVEL, t.flag, false),
    /** Whether another copy of the request may follow, so that the answer "duplicate" is stored. */
    isRetry: t.since(LATE_COPIES_LEVEL, t.flag, false),
    /**
     * Is set if the request repeats an append that was a duplicate. The batch may then be sealed, and
     * it takes the id if that still names the message at `holder`.
     */
    takeover: t.since(
      SINGLETON_JOBS_LEVEL,
      t.nullable(t.record({ holder: t.nullable(t.whole) })),
      null,
    ),
  }, JOB_IDS_LEVEL),
  /**
   * Does the work of one `append_unique` for each message of a batch, and is refused as a whole unless
   * all ids and requests are new. The lists have one item for each message. From
   * `MERGED_REQUESTS_LEVEL` on, all messages may lack ids, and only `producerIds` then has items.
   */
  append_new_ids: defineCommand(190, {
    batch: t.binary,
    idHashes: t.binary,
    producerIds: t.list(t.whole),
    dueAtMs: t.list(storedLogTime),
    uniqueForMs: t.list(t.whole),
    isHeld: t.since(WORKFLOWS_LEVEL, t.flag, false),
  }, ID_BATCHES_LEVEL),
  /**
   * Earmarks the batch in the next entry, unless a higher `reign` is known, and forgets the earmarks
   * before the offset `admittedTo`. See `earmark_table.ts`.
   */
  earmark: defineCommand(
    230,
    { reign: t.whole, ...earmarkFields, admittedTo: t.whole },
    EARMARKS_LEVEL,
  ),
  fence_earmarks: defineCommand(231, { reign: t.whole }, EARMARKS_LEVEL),
  /** Begins the lifetimes of the held ids of some messages, whose jobs have finished. */
  release_ids: defineCommand(200, { offsets: t.binary }, WORKFLOWS_LEVEL),
  /** Holds remembered ids whose jobs or reruns are unfinished. */
  hold_ids: defineCommand(201, { idHashes: t.binary }, WORKFLOWS_LEVEL),
  /**
   * Appends the message that a schedule sends for one tick, which is a time at which the schedule
   * is due. It appends nothing if `tick_history.ts` rules the tick out.
   */
  append_tick: defineCommand(
    121,
    {
      batch: t.binary,
      idHash: t.binary,
      tickMs: storedDate,
      nowMs: t.since(TICK_GAPS_LEVEL, t.whole, 0),
      followsGap: t.since(TICK_GAPS_LEVEL, t.flag, false),
    },
    SCHEDULES_LEVEL,
  ),
  /**
   * Appends a batch that the leader knows to be its Kafka producer's oldest unacknowledged one. If
   * the producer is unknown, it resumes at this batch's sequence number.
   */
  append_resumed: defineCommand(140, { batch: t.binary }, FIRST_SEQUENCE_LEVEL),
  /** Appends a batch from a coordinator's outbox, unless `outbox_marks.ts` shows a repetition. */
  append_outbox: defineCommand(
    160,
    {
      batch: t.binary,
      coordinator: t.whole,
      coordinatorEpoch: t.whole,
      number: t.whole,
      /** The batch is refused if one of them is in use. They are remembered as far as they fit. */
      ids: t.since(SENT_IDS_LEVEL, t.nullable(outboxIds), null),
      isHeld: t.since(SENT_IDS_LEVEL, t.flag, false),
    },
    JOB_STEPS_LEVEL,
  ),
  /**
   * Forgets one job id, or all job ids if `idHash` is null. The ids of messages at or after
   * `beforeOffset` are kept.
   */
  forget_ids: defineCommand(
    122,
    { idHash: t.nullable(t.binary), beforeOffset: t.whole },
    JOB_IDS_LEVEL,
  ),
  /**
   * Follows a time step (`base/time/time_step.ts`). It postpones by `stepMs` the expiry of what was
   * written from the log append time `fromMs` on, or from entry `firstIndex` on.
   */
  time_step: defineCommand(
    170,
    { fromMs: storedLogTime, firstIndex: t.whole, stepMs: t.whole },
    BACKDATED_STATE_LEVEL,
  ),
  /** Forgets the producers and requests that a full table would evict, to free memory. */
  evict_senders: defineCommand(174, {}, MEMORY_BOUNDS_LEVEL),
  /**
   * Holds part of a large batch, and changes nothing. The pieces of a batch are
   * numbered from 0. See `pieces.ts`.
   */
  piece: defineCommand(130, { number: t.whole, bytes: t.binary }, LARGE_BATCHES_LEVEL),
  /**
   * Applies the large batch whose pieces are in the preceding `pieces` entries. `entry` is the
   * batch or the command that contains it, with the batch cut off after its header.
   */
  large_batch: defineCommand(131, { pieces: t.whole, entry: t.binary }, LARGE_BATCHES_LEVEL),
  /**
   * Replaces consecutive batches with one compacted batch, which contains their surviving messages
   * at the original offsets. See `compacted_batches.ts`.
   */
  place: defineCommand(14, {
    batch: t.binary,
    /** The original log append time of the newest message in the batch. */
    newestMs: storedLogTime,
    /** The result of the round of compaction if this is its last batch, and null otherwise. */
    ended: t.nullable(t.record({
      /** The offset before which the round has removed tombstones. */
      deletedTo: t.whole,
      /** The number of messages that the round has removed. */
      dropped: t.whole,
    })),
  }, COMPACTION_LEVEL),
  /**
   * Ends the open transactions of the given producers, and records their outcomes even if none is
   * open here. See `transactions.ts`.
   */
  close: defineCommand(17, {
    ended: t.list(endedTransaction),
    /** If this is not null, the command applies only to a transaction that began at this offset. */
    beganAt: t.since(TRANSACTIONS_LEVEL, t.nullable(t.whole), null),
  }, TRANSACTIONS_LEVEL),
};

type Kind = keyof typeof definitions;
export type EndedTransaction = t.Decoded<typeof endedTransaction>;
export type CommandOf<K extends Kind> =
  & { readonly kind: K }
  & t.Decoded<typeof definitions[K]["shape"]>;
export type PartitionCommand = { [K in Kind]: CommandOf<K> }[Kind];

// From `COORDINATOR_LEVEL` on, the commands below have no effect on a message partition, and their
// response is null.

const offsetCommandKinds = [
  "claim",
  "commit",
  "keep_offset",
  "delete_group",
  "dequeue",
  "delete_consumer",
] as const;
/**
 * A command that changes the committed offset of a consumer group or of a consumer of the HTTP API.
 */
export type OffsetCommand = Extract<PartitionCommand, { kind: typeof offsetCommandKinds[number] }>;

/** Returns whether a command affects only committed offsets. */
export function isOffsetCommand(command: PartitionCommand): command is OffsetCommand {
  return (offsetCommandKinds as readonly string[]).includes(command.kind);
}

/**
 * The code of the claim command of earlier releases, which lacks the generation in which the group
 * was created.
 */
const LEGACY_CLAIM = 1;
const legacyClaim = t.record({ group: t.name, generation: t.whole, member: t.token });

const kindOf = new Map(Object.entries(definitions).map(([kind, { code }]) => [code, kind as Kind]));
/** The maximum number of transactions that one `close` command ends. */
export const MAX_ENDED_PER_COMMAND = 100;
/** An upper bound on the number of values in any command or response. */
const MAX_VALUES = 8 * MAX_ENDED_PER_COMMAND;

/** Returns whether an entry's data is a record batch rather than a command. */
export function isBatch(data: Uint8Array): boolean {
  return data.length > 0 && data[0] === 0;
}

/**
 * Returns a view of the batch in an entry, which is either a produced batch or a command that
 * contains one.
 */
export function batchIn(data: Uint8Array): Uint8Array {
  if (isBatch(data)) return data;
  const command = decodeCommand(data);
  if ("batch" in command && command.batch !== null) return command.batch;
  throw new TrilogError("malformed", "Cannot read batch: its entry holds a command");
}

/**
 * Returns the kind of a command without decoding its fields, or null for a batch or an unknown kind.
 * In MessagePack, the array header takes one byte, and a code above 127 follows the byte 0xcc.
 */
export function commandKindOf(data: Uint8Array): PartitionCommand["kind"] | null {
  return isBatch(data) ? null : kindOf.get(data[data[1] === 0xcc ? 2 : 1]) ?? null;
}

export function encodeCommand(command: PartitionCommand): Uint8Array {
  const { code, shape } = definitions[command.kind] as { code: number; shape: t.Codec<unknown> };
  return pack([code, ...(shape.encode(command) as readonly Packable[])]);
}

/**
 * Decodes a command. Throws `malformed` for anything that `encodeCommand` cannot produce at feature
 * level `level`.
 */
export function decodeCommand(data: Uint8Array, level: number = Infinity): PartitionCommand {
  const packed = unpack(data, MAX_VALUES);
  if (Array.isArray(packed) && packed[0] === LEGACY_CLAIM) {
    return { kind: "claim", born: 0, ...legacyClaim.decode(packed.slice(1), "claim") };
  }
  const kind = Array.isArray(packed) ? kindOf.get(packed[0]) : undefined;
  if (kind === undefined || definitions[kind].since > level) {
    throw new TrilogError("malformed", "Cannot decode partition command: its kind is unknown");
  }
  const fields = definitions[kind].shape.decode(
    (packed as readonly Packable[]).slice(1),
    kind,
    level,
  );
  return { kind, ...fields } as PartitionCommand;
}

/** The encoder and decoder of one kind of response. */
export interface ResponseCodec<T> {
  encode(response: T): Packable;
  /**
   * Decodes a response. Throws its `TrilogError` if it is a refusal, or `malformed` if it is
   * invalid.
   */
  decode(packed: Packable): T;
}

export function responseCodec<T>(shape: t.Codec<T>): ResponseCodec<T> {
  return {
    encode: (value) => [0, shape.encode(value)],
    decode: (packed) => shape.decode(unwrapResponse(packed), "answer"),
  };
}

export const produceResponse = responseCodec(t.record({
  /**
   * The offset of the batch's first message. For a duplicate, it is the offset of the original
   * batch.
   */
  baseOffset: t.whole,
  /** The log append time of the entry that received the offset, in milliseconds since 1970. */
  timeMs: t.whole,
  /** Whether the batch was already in the log, in which case this entry received no offset. */
  duplicate: t.flag,
}));
/** The response to a record batch. */
export type ProduceResult = ReturnType<typeof produceResponse.decode>;

export const groupResponse = responseCodec(t.record({
  /**
   * The committed offset, which is the offset of the next message to consume, or null if there is
   * none.
   */
  offset: t.nullable(t.whole),
}));
/** The response to `claim` and `commit`. */
export type GroupResult = ReturnType<typeof groupResponse.decode>;

export const dequeueResponse = responseCodec(t.record({
  /** The offset of the message that was assigned to the consumer, or null if no message is left. */
  offset: t.nullable(t.whole),
  /** The number of messages that retention deleted before this consumer reached them. */
  skipped: t.whole,
}));
export type DequeueResult = ReturnType<typeof dequeueResponse.decode>;

export const boundsResponse = responseCodec(t.record({ startOffset: t.whole, endOffset: t.whole }));
/** The response to `trim`, `delete_before`, `advance`, `place`, `lose`, `restore` and `close`. */
export type BoundsResult = ReturnType<typeof boundsResponse.decode>;

export const deletedResponse = responseCodec(t.record({
  /** Whether there was anything to delete. */
  existed: t.flag,
}));

export const summaryResponse = responseCodec(t.record({
  /** Whether all parts have been applied, with no offset command between them. */
  complete: t.flag,
}));

/**
 * Runs `action` and converts a `TrilogError` into a refusal response. A refused command must leave the
 * state unchanged. Any other error is a bug and is rethrown.
 */
export function catchRefusal(context: HasFeatureLevel, action: () => Packable): Packable {
  try {
    return action();
  } catch (thrown) {
    if (thrown instanceof HistoryError) throw thrown;
    if (thrown instanceof TrilogError) return [1, thrown.code, reasonOf(thrown, levelOf(context))];
    throw thrown;
  }
}

function unwrapResponse(packed: Packable): Packable {
  if (Array.isArray(packed) && packed[0] === 0) return packed[1];
  if (Array.isArray(packed) && packed[0] === 1 && isErrorCode(packed[1])) {
    throw errorOfReason(packed[1], refusalReason.decode(packed[2], "refusal"));
  }
  throw new TrilogError("malformed", "Cannot decode partition response: its format is unknown");
}
