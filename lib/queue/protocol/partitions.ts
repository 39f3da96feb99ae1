/** PURE. Methods of brokers: messages and committed offsets of one partition. */

import * as t from "../../base/codec.ts";
import { type AnswerOf, method, partitionFields, readMethod, type RequestOf } from "./method.ts";

/** `quorum`: durable on a majority (the default); `leader`: written by the leader alone. */
export type Acks = "quorum" | "leader";

export const produceMethod = method("broker.produce", {
  ...partitionFields,
  /** One record batch in the stored format. */
  batch: t.binary,
  acks: t.word("quorum", "leader"),
}, {
  /**
   * Offset of the batch's first message; the first answer's for a duplicate. Null with `acks`
   * `leader`: it is decided later.
   */
  baseOffset: t.nullable(t.whole),
  /** The leader's stamp, milliseconds since 1970; 0 where the offset is not known. */
  timeMs: t.whole,
  duplicate: t.flag,
});
export type ProduceAnswer = AnswerOf<typeof produceMethod>;

/**
 * `committed`: up to the leader's commit index. `linearizable`: the leader first makes sure that it
 * still leads, so that an empty answer means that there is nothing more.
 */
export type Isolation = "committed" | "linearizable";

export const fetchMethod = readMethod("broker.fetch", {
  ...partitionFields,
  offset: t.whole,
  /** At least one batch is returned where there is one, however large; then up to this. */
  maxBytes: t.whole,
  /** The answer waits until there are this many bytes, or for `maxWaitMs`. */
  minBytes: t.whole,
  maxWaitMs: t.whole,
  isolation: t.word("committed", "linearizable"),
}, {
  /**
   * Whole stored batches; the first may begin before the offset asked for. None: up to `endOffset`
   * there is no message, also where a recovery has left offsets out.
   */
  batches: t.list(t.binary),
  startOffset: t.whole,
  /** Offset after the last committed message. */
  endOffset: t.whole,
});
export type FetchRequest = RequestOf<typeof fetchMethod>;
export type FetchAnswer = AnswerOf<typeof fetchMethod>;

export const listOffsetsMethod = readMethod("broker.list_offsets", {
  ...partitionFields,
  /** `latest` is linearizable; `time` finds the first message at or after `timeMs`. */
  at: t.word("earliest", "latest", "time"),
  /** Milliseconds since 1970; 0 unless `at` is `time`. */
  timeMs: t.whole,
}, {
  /** By time: the end of the partition where no message is that late. */
  offset: t.whole,
});

export const lostOffsetsMethod = readMethod("broker.lost_offsets", partitionFields, {
  /**
   * What recoveries with loss have left out: messages that were acknowledged or consumed at these
   * offsets are lost. Where the first message is kept, a fetch from there gives what follows.
   */
  ranges: t.list(t.record({
    from: t.whole,
    /** Offset after the last one missing. */
    to: t.whole,
  })),
}, { since: 2, act: "list lost offsets" });

/** A client that was sent a message, between two times in milliseconds since 1970. */
export const receiver = t.record({ client: t.text, host: t.text, fromMs: t.whole, toMs: t.whole });
export type Receiver = t.Decoded<typeof receiver>;

/** Any replica answers: what its broker remembers of a message. */
export const traceMethod = readMethod(
  "broker.trace",
  { ...partitionFields, offset: t.whole, producerId: t.packed as t.Codec<number> },
  {
    /**
     * When it was committed there: between these times, in milliseconds since 1970. `fromMs` 0: before
     * the broker started. Null: it is not.
     */
    committed: t.nullable(t.record({ fromMs: t.whole, toMs: t.whole })),
    /** Who sent it, as far as its leader remembers: the client's name, and where it ran. */
    sender: t.nullable(t.record({ client: t.text, host: t.text })),
    /** One for each time that this broker remembers to have sent it. */
    receivers: t.list(receiver),
  },
  { since: 2, act: "follow a message" },
);

export const restoreMethod = method(
  "broker.restore",
  {
    ...partitionFields,
    /** A stored batch, with the offset of its first message: nothing of the partition lies behind that. */
    batch: t.binary,
  },
  { endOffset: t.whole },
  { since: 2, act: "restore a compacted topic" },
);

export const compactedMethod = readMethod("broker.compacted", partitionFields, {
  /** The last compaction by key; null: there was none. */
  last: t.nullable(t.record({
    /** It has judged all messages before this offset. */
    to: t.whole,
    /** When it ended, milliseconds since 1970. */
    timeMs: t.whole,
    /** How many messages it has removed. */
    dropped: t.whole,
  })),
}, { since: 2, act: "say when a partition was compacted" });

/** Raises the fence of a consumer group in this partition: lower generations are refused. */
export const claimMethod = method("broker.claim", {
  ...partitionFields,
  group: t.name,
  /** Generation in which the group was made: what a deleted group of its name left is ignored. */
  born: t.whole,
  generation: t.whole,
  member: t.token,
}, {
  /** Offset of the next message to consume; null where the group never committed here. */
  offset: t.nullable(t.whole),
});

export const commitMethod = method("broker.commit", {
  ...partitionFields,
  group: t.name,
  generation: t.whole,
  member: t.token,
  /** Offset of the next message to consume. */
  offset: t.whole,
}, claimMethod.answer);

const knownLeader = t.record({ groupId: t.token, address: t.token, term: t.whole });
/** The leader that a replica of a partition follows. */
export type KnownLeader = t.Decoded<typeof knownLeader>;

/** Answered at once from what the broker's replicas have heard; a hint, nothing more. */
export const leadersMethod = readMethod("broker.leaders", {
  groups: t.list(t.record(partitionFields)),
}, {
  /** Without the groups that the broker does not host in that epoch, or that have no leader there. */
  leaders: t.list(knownLeader),
});
