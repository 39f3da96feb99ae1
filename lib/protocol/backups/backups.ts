/**
 * PURE. This module declares the methods of `trilog cluster backup` and `trilog cluster restore`.
 * `lib/cli/backup/DESIGN.md` describes the protocol.
 *
 * A backup takes a cut, which is a set of end offsets that is consistent across partitions. It may
 * pin a partition, which suspends the deletion of messages by compaction and `--until-done`. A
 * restore writes into closed topics, which clients cannot use until the restore opens them.
 */

import { JUMPED_STREAMS_LEVEL, PLANNED_MOVES_LEVEL } from "../../base/levels.ts";
import * as t from "../../base/encoding/codec.ts";
import {
  BACKUP_DELAYS_LEVEL,
  BACKUP_ROUTINE_LEVEL,
  CLOSED_CLUSTERS_LEVEL,
  JOB_STEPS_LEVEL,
  OFFSET_RANGES_LEVEL,
  OMITTED_PARTICIPANTS_LEVEL,
  RESTORED_AGES_LEVEL,
  RESTORED_IDS_LEVEL,
  RESTORED_STARTS_LEVEL,
} from "../../base/stored_levels.ts";
import {
  batchMethod,
  changed,
  method,
  partitionFields,
  readMethod,
  type ResponseOf,
  withConclusive,
} from "../method.ts";
import { createConfiguredTopicMethod } from "../topics/topic_options.ts";
import { userRecord } from "../users.ts";
import { savedSharePartition, workSettings } from "../jobs/work.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import {
  administrative,
  fencedBy,
  harmlessBecause,
  unprotected,
} from "../../base/requests/effects.ts";
import { ageBounds } from "../../base/time/message_ages.ts";

/**
 * The maximum number of spans in one page of a work group's state. A span is a range of consecutive
 * jobs that have the same state.
 */
export const PAGE_SPANS: number = DEFAULT_LIMITS.pageSpans;
/** The longest lease under which a backup can take its cut. */
export const MAX_BACKUP_LEASE_MS = 20_000;
/**
 * A lease ends once a commit, a signal or an outbox has waited for it this long. This leaves the
 * request time to finish within the two seconds that the manual promises.
 */
export const BACKUP_DELAY_MS = 1_500;
/** The longest time for which one request can pin a partition. */
export const MAX_PIN_MS = 10 * 60_000;

export const leaseFields = {
  leaseMs: t.whole,
  /** It replaces {@link BACKUP_DELAY_MS} unless it is null. */
  maxDelayMs: t.since(BACKUP_DELAYS_LEVEL, t.nullable(t.whole), null),
} as const;
export type LeaseTerms = {
  readonly [Name in keyof typeof leaseFields]: t.Decoded<typeof leaseFields[Name]>;
};

/**
 * Makes a transaction coordinator delay commits under a lease. It responds once all participants
 * have applied the commits that it decided earlier.
 */
export const delayCommitsMethod = method(
  "transactions.delay_commits",
  harmlessBecause("the backup's lease ends by itself"),
  {
    ...partitionFields,
    backupId: t.token,
    ...leaseFields,
    /** The Raft group ids of the participants that the response does not wait for, if any. */
    omitted: t.since(OMITTED_PARTICIPANTS_LEVEL, t.nullable(t.list(t.token)), null),
  },
  { lease: t.token },
);

/** Ends the delay of commits that a backup requested. This delay is called the backup's lease. */
export const resumeCommitsMethod = method(
  "transactions.resume_commits",
  fencedBy("the id of the backup"),
  { ...partitionFields, backupId: t.token },
  {
    /** The lease that was in force until now, or null if it expired or the leader changed. */
    lease: t.nullable(t.token),
  },
);

/**
 * Returns one page of the committed offsets that a coordinator partition stores. The read is
 * linearizable.
 */
export const saveOffsetsMethod = readMethod(
  "groups.save_positions",
  {
    ...partitionFields,
    /** The `last` field of the previous page, or an empty string for the first page. */
    after: t.text,
    limit: t.whole,
  },
  {
    positions: t.list(t.record({
      /** The Raft group id of the partition. */
      raftGroupId: t.token,
      group: t.name,
      offset: t.whole,
      metadata: t.nullable(t.text),
    })),
    /** The cursor for the next page, or null on the last page. */
    last: t.nullable(t.text),
  },
);

/**
 * Returns one page of a work group's state in a partition. A group with steps refuses a `limit` above
 * 1, because a backup must read it from a view.
 */
export const saveJobsMethod = readMethod(
  "groups.save_jobs",
  {
    ...partitionFields,
    group: t.name,
    topic: t.name,
    partition: t.whole,
    /**
     * The offset at which the page of jobs begins. If the group has finished all jobs up to a later
     * offset, the page begins at that later offset.
     */
    from: t.whole,
    limit: t.whole,
  },
  {
    /** The Raft group id of the partition. */
    partitionId: t.token,
    /** The number of the share partition. It changes when the group is reset in this partition. */
    number: t.whole,
    /** The first offset that the group has not seen yet. */
    next: t.whole,
    page: savedSharePartition,
  },
);

/**
 * Restores one page of a work group's state, and creates the group if necessary. The pages of a
 * partition must arrive in order. A page that is already stored has no effect.
 */
export const restoreJobsMethod = method(
  "groups.restore_jobs",
  administrative(unprotected("a copy creates a deleted group again")),
  {
    ...partitionFields,
    group: t.name,
    settings: workSettings,
    page: t.nullable(savedSharePartition),
  },
  {},
);

/** A mark of `partition/outbox_marks.ts`. */
const outboxMark = t.record({
  coordinator: t.whole,
  coordinatorEpoch: t.whole,
  number: t.whole,
  baseOffset: t.whole,
});

/**
 * Returns the offsets and open transactions of a partition, linearizably. If compaction or
 * `--until-done` could delete messages that the backup needs, it first pins the partition, which
 * suspends those deletions.
 */
export const cutPartitionMethod = withConclusive(
  "all",
  method(
    "broker.cut",
    harmlessBecause("the backup's lease ends by itself"),
    { ...partitionFields, backupId: t.token, pinMs: t.whole },
    {
      startOffset: t.whole,
      /** The end offset, including the messages of open transactions. */
      endOffset: t.whole,
      open: t.list(t.record({ producerId: t.whole, firstOffset: t.whole })),
      isPinned: t.flag,
      /** The last batch from each outbox before `endOffset`, or null if there is none. */
      outboxMarks: t.since(JOB_STEPS_LEVEL, t.nullable(t.list(outboxMark)), null),
      hasIds: t.since(RESTORED_IDS_LEVEL, t.flag, false),
    },
  ),
);
export type PartitionCut = ResponseOf<typeof cutPartitionMethod>;

/** Renews a pin for `pinMs`, or releases it if that is 0. An expired pin stays expired. */
export const renewPinMethod = withConclusive(
  "all",
  method(
    "broker.renew_pin",
    harmlessBecause("the backup's lease ends by itself"),
    { ...partitionFields, backupId: t.token, pinMs: t.whole },
    {},
  ),
);

/**
 * Reads batches, including the batches of open transactions, which keep their transactional
 * attribute. An empty batch replaces each aborted batch. The request fails if the partition needs a
 * pin and has none.
 */
export const backupFetchMethod = readMethod(
  "broker.backup_fetch",
  {
    ...partitionFields,
    backupId: t.token,
    offset: t.whole,
    maxBytes: t.whole,
    /** The response also has the ages of the messages before this offset, unless it is 0. */
    agesTo: t.since(RESTORED_AGES_LEVEL, t.whole, 0),
  },
  {
    /** The batches, which begin at `startOffset` if retention has deleted the requested offset. */
    batches: t.list(t.binary),
    startOffset: t.whole,
    ages: t.since(RESTORED_AGES_LEVEL, t.nullable(ageBounds), null),
  },
);

/**
 * Writes batches at their own offsets into a partition of a closed topic. Batches that are stored
 * already have no effect, and the response says where to resume.
 */
export const restoreBatchesMethod = batchMethod(
  "broker.restore_batches",
  fencedBy("the position of its data"),
  {
    ...partitionFields,
    /** The end offset of the partition before the first of these batches. */
    after: t.whole,
    batches: t.list(t.binary),
    /** The end offset after this request. Offsets up to it that no batch covers count as lost. */
    endOffset: t.whole,
    /** The messages before this offset are deleted afterwards. */
    startOffset: t.since(RESTORED_STARTS_LEVEL, t.whole, 0),
  },
  { endOffset: t.whole },
);

/** The maximum number of job ids in one page, which must fit into a log entry. */
export const PAGE_IDS = 20_000;

/** Returns one page of the job ids of the offsets in [from, to). The read is linearizable. */
export const backupIdsMethod = readMethod(
  "broker.backup_ids",
  { ...partitionFields, from: t.whole, to: t.whole, limit: t.whole },
  {
    /** The result of `encodeIds` in `partition/id_table.ts`, with dates as the expiry times. */
    ids: t.binary,
    /** The `from` of the next page, or null on the last page. */
    next: t.nullable(t.whole),
  },
);

/**
 * Adds a page of job ids to a partition of a closed topic, after its batches. The pages must arrive
 * in order. A page that is already stored has no effect.
 */
export const restoreIdsMethod = method(
  "broker.restore_ids",
  fencedBy("the opening of its topic"),
  { ...partitionFields, ids: t.binary },
  {
    /** The number of ids for which the partition or its servers' memory had no room. */
    omitted: t.whole,
  },
);

/** Replaces the ages of the messages in a partition of a closed topic, after its batches. */
export const restoreAgesMethod = method(
  "broker.restore_ages",
  fencedBy("the opening of its topic"),
  { ...partitionFields, ages: ageBounds },
  {},
);

/** Creates a topic that is closed to clients, retention and compaction. It is idempotent. */
export const createClosedTopicMethod = method(
  "manager.create_closed_topic",
  administrative(unprotected("a copy creates a deleted topic again, closed and empty")),
  t.prefixed({ restoreId: t.token }, createConfiguredTopicMethod.fields),
  changed,
);

/** Stores users who will be added when the restore opens its topics. It is idempotent. */
export const stageUsersMethod = method(
  "manager.stage_users",
  harmlessBecause("staged users cannot log in"),
  { restoreId: t.token, users: t.list(userRecord) },
  changed,
);

/**
 * Opens all topics of a restore and adds its users, in one log entry. `topics` and `users` must
 * equal the numbers of topics and users that the restore has created and staged. It also opens a
 * closed cluster.
 */
export const openRestoreMethod = method(
  "manager.open_restore",
  administrative(unprotected("a copy can open a later restore of the same file")),
  {
    restoreId: t.token,
    topics: t.whole,
    users: t.whole,
    /** The file's cluster, if it had a backup routine. A cluster that has one keeps its own. */
    routine: t.since(
      BACKUP_ROUTINE_LEVEL,
      t.nullable(t.record({ everyMs: t.whole, takenAtMs: t.whole, clusterId: t.token })),
      null,
    ),
    /** The range in which the restored queues continue, or 0 if it is not to be recorded. */
    offsetRange: t.since(OFFSET_RANGES_LEVEL, t.whole, 0),
    /** The file's cluster, if its clients may follow. The default is the one in `routine`. */
    restoredFrom: t.since(PLANNED_MOVES_LEVEL, t.nullable(t.token), null),
    /** Whether this cluster takes the place of the file's, so that new streams begin in the range. */
    replacesCluster: t.since(JUMPED_STREAMS_LEVEL, t.flag, false),
  },
  changed,
);

/** Ends a restore. It deletes the topics that are still closed, and keeps open ones. */
export const endRestoreMethod = method(
  "manager.end_restore",
  administrative(unprotected("a copy abandons a later restore of the same file")),
  { restoreId: t.token },
  changed,
);

export const restoredTopic = t.record({ topic: t.name, restoreId: t.token, isOpen: t.flag });
/** A topic that belongs to a restore that has not ended. */
export type RestoredTopic = t.Decoded<typeof restoredTopic>;

/** Returns the topics of all restores that have not ended. The read is linearizable. */
export const restoredTopicsMethod = readMethod(
  "manager.restored_topics",
  {},
  {
    topics: t.list(restoredTopic),
    /** The highest range of offsets that a finished restore has chosen, or 0. */
    offsetRange: t.since(OFFSET_RANGES_LEVEL, t.whole, 0),
    /** Whether the cluster refuses applications; see `closed_cluster.ts`. */
    isClosed: t.since(CLOSED_CLUSTERS_LEVEL, t.flag, false),
  },
);
