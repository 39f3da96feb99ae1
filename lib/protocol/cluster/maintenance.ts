/**
 * PURE. This module declares the maintenance methods, with which operators drain and remove
 * brokers, set the number of replicas, rebalance the load and recover lost partitions.
 */

import * as t from "../../base/encoding/codec.ts";
import { NEAR_RACKS_LEVEL } from "../../base/levels.ts";
import { COMPACTION_LEVEL } from "../../base/stored_levels.ts";
import {
  changed,
  commandMethod,
  method,
  partitionFields,
  readMethod,
  type ResponseOf,
} from "../method.ts";
import { movePartitionMethod } from "../metadata.ts";
import { administrative, fencedBy, MANAGERS_CHANGE } from "../../base/requests/effects.ts";

/** Starts or cancels the draining of a broker. Its replicas are then moved in the background. */
export const drainBrokerMethod = commandMethod("manager.drain_broker", MANAGERS_CHANGE, {
  /** The name of the broker. */
  broker: t.text,
  /** False cancels the draining. Replicas that have already moved are not moved back. */
  draining: t.flag,
}, changed);

/** Removes a broker that has no replicas. The broker's replica id is never admitted again. */
export const removeBrokerMethod = commandMethod(
  "manager.remove_broker",
  MANAGERS_CHANGE,
  { broker: t.text },
  changed,
);

/** Sets the number of replicas of all partitions. They are added or removed in the background. */
export const setReplicaCountMethod = commandMethod(
  "manager.set_replica_count",
  MANAGERS_CHANGE,
  { count: t.whole },
  changed,
);

/** Names the rack whose brokers should lead, or none. The leaders move in the background. */
export const setLeaderRackMethod = commandMethod(
  "manager.set_leader_rack",
  MANAGERS_CHANGE,
  {
    rack: t.nullable(t.label),
    /** Whether the leaders of queues stay spread, instead of following their workers. */
    isOff: t.since(NEAR_RACKS_LEVEL, t.flag, false),
  },
  changed,
);

export const rebalanceMethod = method(
  "manager.rebalance",
  administrative(fencedBy("the time of the last move by an operator")),
  t.nullable(t.flag) as t.Codec<null>,
  {
    /** The number of partitions that are being moved. */
    moving: t.whole,
    /** The number of partitions that still have to be moved or get another preferred leader. */
    planned: t.whole,
  },
);
/**
 * The progress of rebalancing. One call rebalances for a few seconds, and the command repeats it
 * until nothing is left.
 */
export type RebalanceResponse = ResponseOf<typeof rebalanceMethod>;

/** Refuses what the commands in the request would be refused for, and changes nothing. */
export const dryRunMethod = readMethod("manager.dry_run", {
  move: t.nullable(movePartitionMethod.fields),
  drain: t.nullable(drainBrokerMethod.fields),
  rebalance: t.flag,
}, { rebalance: t.nullable(rebalanceMethod.answer) });

/**
 * The voter sets in a replica's log. A leader needs a majority of each set. There are two sets
 * during a membership change (joint consensus). The managers do not know the new set, because they
 * are notified only when the change has finished.
 */
const quorums = t.list(t.list(t.token));

/**
 * Performs an unclean recovery. It abandons a partition's epoch and continues with one replica's
 * log in the next epoch, discarding anything that only other replicas had.
 */
export const recoverPartitionMethod = commandMethod(
  "manager.recover_partition",
  MANAGERS_CHANGE,
  t.extended(
    t.record({
      topic: t.text,
      partition: t.whole,
      /** The epoch to abandon. The command has no effect in any other epoch. */
      epoch: t.whole,
      /** The replica id of the broker whose log survives. */
      survivor: t.token,
      /** The lowest offset at which the partition may continue. See `nextEpochOffset`. */
      endOffset: t.whole,
      /** The voter sets that the survivor reported. */
      quorums,
    }),
    { fields: 5, added: [[]] },
  ),
  changed,
);

/** Returns the state of a replica, whether or not its Raft group has a leader. */
export const surveyMethod = readMethod(
  "broker.survey",
  partitionFields,
  t.extended(
    t.record({
      /** The term and index of the last entry on disk. */
      lastTerm: t.whole,
      lastIndex: t.whole,
      /** The offset after the last message up to this replica's commit index. */
      committedOffset: t.whole,
      /** The offset after the last message in the log, whether committed or not. */
      endOffset: t.whole,
      quorums,
      /**
       * Whether the replica was catching up with a compacted log and lacks some of the oldest
       * messages.
       */
      isPartial: t.since(COMPACTION_LEVEL, t.flag, false),
    }),
    { fields: 4, added: [[]] },
  ),
);
export type SurveyResponse = ResponseOf<typeof surveyMethod>;

/**
 * Reads the whole log of a replica, which may be quarantined, and returns what an unclean recovery
 * would keep of it.
 */
export const planSalvageMethod = readMethod("broker.plan_salvage", partitionFields, {
  /** The term and index of the last entry whose effect is kept. */
  lastTerm: t.whole,
  lastIndex: t.whole,
  /** The offset after the last message up to that entry. */
  endOffset: t.whole,
  /** The offsets before `endOffset` whose messages are corrupt. */
  lostOffsets: t.list(t.record({ from: t.whole, to: t.whole })),
  /** Whether the log is corrupt after that entry. */
  isCut: t.flag,
  /** The number of intact entries after the cut. */
  droppedEntries: t.whole,
});
export type SalvageResponse = ResponseOf<typeof planSalvageMethod>;
