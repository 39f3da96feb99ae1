/**
 * What a partition's log holds and what applying it answers. An entry's data is either a record
 * batch as it is (its first byte is the high byte of base offset 0) or a command: a MessagePack
 * array `[code, ...fields]`, whose first byte is 0x90 to 0x9f.
 *
 * Answers are `[0, fields]`, or `[1, code, message]` for a refusal. They are packed only where they
 * leave the process. A batch's never does; it has that form to be compared with earlier releases.
 */

import * as t from "../../base/codec.ts";
import { isErrorCode, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, SECOND_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";

/** What a member of a group claims a partition with. */
const claimFields = {
  group: t.name,
  /** Generation in which the group was made: a lower fence is that of a deleted group. */
  born: t.whole,
  generation: t.whole,
  member: t.token,
};

const endedTransaction = t.record({
  producerId: t.whole,
  /** Batches of lower epochs are refused from then on. */
  producerEpoch: t.whole,
  /** Log id of the coordinator's entry that ended it. */
  decision: t.record({ term: t.whole, index: t.whole }),
  commit: t.flag,
});

/** `code` is in stored logs: never reuse one. Before the level `since` the command is unknown. */
function form<T extends object>(code: number, fields: t.Fields<T>, since: number = FIRST_LEVEL) {
  return { code, since, shape: t.record(fields) };
}

const forms = {
  /** Takes over the partition for a member of a group; the group's fence rises to its generation. */
  claim: form(8, claimFields),
  /** Stores the offset of the next message to consume; only the last claimant may. */
  commit: form(2, { group: t.name, generation: t.whole, member: t.token, offset: t.whole }),
  /**
   * Claims and commits in one, as Kafka clients do it: the last offset counts, though it be lower
   * or beyond the end. Null forgets the offset.
   */
  keep_offset: form(10, {
    ...claimFields,
    offset: t.nullable(t.whole),
    /** The client's own remark. */
    metadata: t.nullable(t.text),
    /** Of the last message that the client has read. Only homes keep it. */
    leaderEpoch: t.since(2, t.nullable(t.whole), null),
  }),
  /**
   * Forgets a group's offset and fence, unless it was claimed in generation `below` or later. The
   * first release did so whatever the generation.
   */
  delete_group: {
    code: 3,
    since: FIRST_LEVEL,
    shape: t.grown(t.record({ group: t.name, below: t.whole }), {
      fields: 1,
      added: [Number.MAX_SAFE_INTEGER],
    }),
  },
  /** Reads and advances: fixes the offset of the next message for a consumer of the HTTP API. */
  dequeue: form(4, {
    consumer: t.whole,
    /** The same id as the consumer's last request gets the same answer; null: never a repeat. */
    requestId: t.nullable(t.token),
    /**
     * How many requests of the consumer this partition must have answered, unless this is a repeat:
     * one that arrives late, after others, is refused as `stale_sequence`. Null: any number.
     */
    turn: t.nullable(t.whole),
  }),
  /** Forgets the position of a consumer of the HTTP API. */
  delete_consumer: form(5, { consumer: t.whole }),
  /** Retention: the log begins at entry `index` from now on. */
  trim: form(6, { index: t.whole }),
  /** Deletes the messages before one, also where they share a batch with it. */
  delete_before: form(13, { offset: t.whole }, SECOND_LEVEL),
  /** Recovery with loss: the next message gets `offset`, and what lies between stays empty. */
  advance: form(7, { offset: t.whole }),
  /** Changes nothing: its stamp begins a new segment, so that retention can drop the one before. */
  stamp: form(9, {}),
  /**
   * All positions of groups and consumers as they are here, in parts that follow each other: they
   * make the commands before superfluous. Changes nothing that a client sees. See positions.ts.
   */
  summary: form(11, {
    /** Entry that the leader had applied; a position command after it makes the summary void. */
    asOf: t.whole,
    /** Number of this part, from 0, and how many there are. */
    part: t.whole,
    parts: t.whole,
    content: t.binary,
  }),
  /** The homes of groups have taken over all positions that were kept here. */
  drop_positions: form(12, {}, SECOND_LEVEL),
  /** Recovery with loss: the log that goes on has no entries before `index`, though messages lay there. */
  lose: form(15, { index: t.whole }, SECOND_LEVEL),
  /** A backup's batch of a compacted partition: it follows all others, with the offsets that it had. */
  restore: form(16, { batch: t.binary }, SECOND_LEVEL),
  /**
   * A restore appends a batch at `offset`, or without a batch moves the end there. It applies only if
   * the partition ends at `after`, and has no effect if it was applied before.
   */
  restore_at: form(40, {
    after: t.whole,
    offset: t.whole,
    batch: t.nullable(t.binary),
  }, THIRD_LEVEL),
  /** A backup pins the partition for `pinMs`, or releases its pin with 0. See backup_state.ts. */
  pin: form(41, { backupId: t.token, pinMs: t.whole, isRenewal: t.flag }, THIRD_LEVEL),
  /**
   * Compaction: what is left of some batches that follow each other, as one batch with their offsets. It
   * stands for them from now on. See places.ts.
   */
  place: form(14, {
    batch: t.binary,
    /** Stamp of its newest message when that was first in the log. */
    newestMs: t.whole,
    /** Set where a round ends with it. */
    ended: t.nullable(t.record({
      /** Tombstones before this offset were left out. */
      deletedTo: t.whole,
      /** How many messages the round has removed. */
      dropped: t.whole,
    })),
  }, SECOND_LEVEL),
  /** Ends the transactions of producers here, or notes that they have ended. See transactions.ts. */
  close: form(17, {
    ended: t.list(endedTransaction),
    /** Only where the transaction began at this offset; null: whatever is open. */
    beganAt: t.since(2, t.nullable(t.whole), null),
  }, SECOND_LEVEL),
};

type Kind = keyof typeof forms;
export type EndedTransaction = t.Decoded<typeof endedTransaction>;
export type CommandOf<K extends Kind> = { readonly kind: K } & t.Decoded<typeof forms[K]["shape"]>;
export type PartitionCommand = { [K in Kind]: CommandOf<K> }[Kind];

/**
 * From this level on positions are kept in the homes of groups. The commands below change nothing in a
 * partition any more, and are answered with null.
 */
export const POSITIONS_MOVED_AT = 2;

const positionKinds = [
  "claim",
  "commit",
  "keep_offset",
  "delete_group",
  "dequeue",
  "delete_consumer",
] as const;
/** What moves a consumer group or a consumer of the HTTP API. */
export type PositionCommand = Extract<PartitionCommand, { kind: typeof positionKinds[number] }>;

/** Whether a command does nothing that the next summary does not hold. */
export function isPositionCommand(command: PartitionCommand): command is PositionCommand {
  return (positionKinds as readonly string[]).includes(command.kind);
}

/** A claim of earlier versions, which did not say when its group was made. */
const UNDATED_CLAIM = 1;
const undatedClaim = t.record({ group: t.name, generation: t.whole, member: t.token });

const kindOf = new Map(Object.entries(forms).map(([kind, { code }]) => [code, kind as Kind]));
/** Transactions that one `close` ends. */
export const MOST_ENDED = 100;
/** More values than any command or answer to one has. */
const MOST_VALUES = 8 * MOST_ENDED;

/** Whether an entry's data is a record batch rather than a command. */
export function isBatch(data: Uint8Array): boolean {
  return data.length > 0 && data[0] === 0;
}

/** The batch that an entry holds, as it is or appended again by a compaction; a view. */
export function batchIn(data: Uint8Array): Uint8Array {
  if (isBatch(data)) return data;
  const command = decodeCommand(data);
  if (command.kind === "place" || command.kind === "restore") return command.batch;
  if (command.kind === "restore_at" && command.batch !== null) return command.batch;
  throw new TrilogError("malformed", "Cannot read batch: its entry holds a command");
}

export function encodeCommand(command: PartitionCommand): Uint8Array {
  const { code, shape } = forms[command.kind] as { code: number; shape: t.Codec<unknown> };
  return pack([code, ...(shape.encode(command) as readonly Packable[])]);
}

/** Throws `malformed` on anything that `encodeCommand` does not make, or did not make at `level`. */
export function decodeCommand(data: Uint8Array, level: number = Infinity): PartitionCommand {
  const packed = unpack(data, MOST_VALUES);
  if (Array.isArray(packed) && packed[0] === UNDATED_CLAIM) {
    return { kind: "claim", born: 0, ...undatedClaim.decode(packed.slice(1), "claim") };
  }
  const kind = Array.isArray(packed) ? kindOf.get(packed[0]) : undefined;
  if (kind === undefined || forms[kind].since > level) {
    throw new TrilogError("malformed", "Cannot decode partition command: its kind is unknown");
  }
  const fields = forms[kind].shape.decode((packed as readonly Packable[]).slice(1), kind, level);
  return { kind, ...fields } as PartitionCommand;
}

/** One kind of answer, in both directions. */
export interface AnswerCodec<T> {
  encode(answer: T): Packable;
  /** Throws the `TrilogError` of a refusal, or `malformed`. */
  decode(answer: Packable): T;
}

export function answer<T>(shape: t.Codec<T>): AnswerCodec<T> {
  return {
    encode: (value) => [0, shape.encode(value)],
    decode: (packed) => shape.decode(accepted(packed), "answer"),
  };
}

export const produceAnswer = answer(t.record({
  /** Offset of the batch's first message; the first answer's for a duplicate. */
  baseOffset: t.whole,
  /** The leader's stamp of the entry that took the offset, milliseconds since 1970. */
  timeMs: t.whole,
  /** Whether the batch was in the log already; then this entry took no offset. */
  duplicate: t.flag,
}));
/** Answer to a record batch. */
export type ProduceResult = ReturnType<typeof produceAnswer.decode>;

export const groupAnswer = answer(t.record({
  /** The committed offset: that of the next message to consume; null where there is none. */
  offset: t.nullable(t.whole),
}));
/** Answer to `claim` and `commit`. */
export type GroupResult = ReturnType<typeof groupAnswer.decode>;

export const dequeueAnswer = answer(t.record({
  /** The message that is now this consumer's; null: there is none left. */
  offset: t.nullable(t.whole),
  /** Messages that retention took away before this consumer came to them. */
  skipped: t.whole,
}));
export type DequeueResult = ReturnType<typeof dequeueAnswer.decode>;

export const boundsAnswer = answer(t.record({ startOffset: t.whole, endOffset: t.whole }));
/** Answer to `trim`, `delete_before`, `advance`, `place`, `lose`, `restore` and `close`. */
export type BoundsResult = ReturnType<typeof boundsAnswer.decode>;

export const deletedAnswer = answer(t.record({
  /** False where there was nothing to delete. */
  existed: t.flag,
}));

export const summaryAnswer = answer(t.record({
  /** Whether all parts are there, and no position command came between. */
  complete: t.flag,
}));

/** A refusal is an answer, and leaves the state as it was; any other error is a bug and passes. */
export function answered(act: () => Packable): Packable {
  try {
    return act();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return [1, thrown.code, thrown.message];
    throw thrown;
  }
}

function accepted(packed: Packable): Packable {
  if (Array.isArray(packed) && packed[0] === 0) return packed[1];
  if (Array.isArray(packed) && packed[0] === 1 && isErrorCode(packed[1])) {
    throw new TrilogError(packed[1], String(packed[2]));
  }
  throw new TrilogError("malformed", "Cannot decode partition answer: its form is unknown");
}
