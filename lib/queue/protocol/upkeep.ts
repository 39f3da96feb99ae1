/** PURE. Methods for operators: brokers that leave, the balance of the load, lost partitions. */

import * as t from "../../base/codec.ts";
import {
  type AnswerOf,
  changed,
  commandMethod,
  method,
  partitionFields,
  readMethod,
} from "./method.ts";

/** Has a broker emptied, or ends that; what has to happen then goes on by itself. */
export const drainBrokerMethod = commandMethod("manager.drain_broker", {
  /** Name of the broker. */
  broker: t.text,
  /** False ends the draining; what has moved stays where it is. */
  draining: t.flag,
}, changed);

/** Forgets a broker that holds nothing; its identity is never admitted again. */
export const removeBrokerMethod = commandMethod(
  "manager.remove_broker",
  { broker: t.text },
  changed,
);

export const rebalanceMethod = method("manager.rebalance", t.nullable(t.flag) as t.Codec<null>, {
  /** Partitions that are on their way. */
  moving: t.whole,
  /** Partitions that are still to be moved, or to get another preferred leader. */
  planned: t.whole,
});
/** Evens out the load for a few seconds; the command repeats it until nothing is left. */
export type RebalanceAnswer = AnswerOf<typeof rebalanceMethod>;

/**
 * Voters by a replica's log: a leader needs a majority of each list. There are two while the members
 * change, which the managers hear of only when it is over.
 */
const quorums = t.list(t.list(t.token));

/** Gives up a partition's epoch: one replica's log goes on in the next, whatever the others had. */
export const recoverPartitionMethod = commandMethod(
  "manager.recover_partition",
  t.grown(
    t.record({
      topic: t.text,
      partition: t.whole,
      /** The epoch to give up; nothing is done in another one. */
      epoch: t.whole,
      /** Replica id of the broker whose log goes on. */
      survivor: t.token,
      /** Offsets go on there at the lowest: see `nextEpochOffset`. */
      endOffset: t.whole,
      /** As the survivor has answered them. */
      quorums,
    }),
    { fields: 5, added: [[]] },
  ),
  changed,
);

/** What a replica has, whether or not its group has a leader. */
export const surveyMethod = readMethod(
  "broker.survey",
  partitionFields,
  t.grown(
    t.record({
      /** Of the last entry on the disk. */
      lastTerm: t.whole,
      lastIndex: t.whole,
      /** Offset after the last message below this replica's commit index. */
      committedOffset: t.whole,
      /** Offset after the last message that it has at all. */
      endOffset: t.whole,
      quorums,
      /** It was catching up with a compacted log, and lacks some of its oldest messages. */
      isPartial: t.since(2, t.flag, false),
    }),
    { fields: 4, added: [[]] },
  ),
);
export type SurveyAnswer = AnswerOf<typeof surveyMethod>;

/** The next message gets `offset`, for a partition that is restored from a backup. */
export const advanceMethod = method(
  "broker.advance",
  { ...partitionFields, offset: t.whole },
  { endOffset: t.whole },
);
