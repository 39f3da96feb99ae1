/**
 * MACHINE. This module defines the commands in the log of a coordinator partition. Each is a
 * MessagePack array `[code, term, ...fields]`. A command is a decision of the leader of `term`, and
 * has no effect if it was appended in another term.
 *
 * A transaction is closed once all of its participants have acknowledged its outcome.
 */

import * as t from "../base/encoding/codec.ts";
import { TrilogError } from "../base/errors.ts";
import { STORED_STARTS_LEVEL } from "../base/levels.ts";
import {
  DEBOUNCE_LEVEL,
  JOB_ERRORS_LEVEL,
  JOB_RESULTS_LEVEL,
  JOB_STEPS_LEVEL,
  LOST_DELIVERIES_LEVEL,
  MEMORY_BOUNDS_LEVEL,
  SQS_LEVEL,
  TRANSACTION_TICKETS_LEVEL,
} from "../base/stored_levels.ts";
import { pack, type Packable, unpack } from "../base/encoding/msgpack.ts";
import { partitionOffsets, partitionRef } from "../protocol/coordinators.ts";
import { GAP_REASONS } from "../protocol/jobs/job_history.ts";
import { failurePage } from "../protocol/jobs/jobs.ts";
import { pausedFlag, scheduleDefinition, scheduleName } from "../protocol/jobs/schedules.ts";
import { moveTask } from "../protocol/sqs/sqs.ts";
import { stepsPage } from "../protocol/backups/step_backups.ts";
import { decision, ended, producer } from "../protocol/transactions.ts";
import { resetPartition, savedSharePartition, workSettings } from "../protocol/jobs/work.ts";
import { entryKeyStarts } from "./jobs/limits/key_start_table.ts";
import { passedGroup } from "./jobs/limits/passed_rates.ts";
import { servedReceive } from "./sqs_queues/recent_receives.ts";
import { entryFailures } from "./jobs/failures/failure_batch.ts";
import { storedOrphans } from "./jobs/failures/stored_orphans.ts";
import { storedGap } from "./jobs/history/history_cursor.ts";
import { closedTopic } from "./workflows/outbox/withheld_pages.ts";
import { servedRequest } from "./jobs/requests/served_batch.ts";
import { restoredResults } from "./jobs/results/result_backups.ts";
import { entryResults } from "./jobs/results/result_batch.ts";
import { entrySteps } from "./workflows/step_batch.ts";
import { outcomeFields } from "./outcomes/outcome_table.ts";

const startedPartition = t.record({
  topic: t.name,
  partition: t.whole,
  /** The partition's Raft group id. It contains the topic's number, which is never reused. */
  raftGroupId: t.token,
  /** The offset of the group's first job. */
  offset: t.whole,
  /** The jobs before this offset are never debounced. It also applies to an existing partition. */
  backlogEnd: t.since(DEBOUNCE_LEVEL, t.whole, 0),
});

const sharePartitionChanges = t.record({
  /** The number of the share partition within this coordinator partition. */
  sharePartition: t.whole,
  /** The changes, encoded by `jobs/table/changes.ts`. */
  changes: t.binary,
});

/** The sizes to which an entry reduces the tables, so that they fit into every replica's memory. */
const entryBounds = t.record({ resultsBytes: t.whole, failuresBytes: t.whole });
export type EntryBounds = t.Decoded<typeof entryBounds>;

/**
 * The ticket of a Kafka client's request, or null for other requests. A ticket is a token for the
 * producer's state at the time of the request. It prevents a delayed request from affecting a later
 * transaction (see DESIGN.md).
 */
const ticket = t.since(TRANSACTION_TICKETS_LEVEL, t.nullable(t.text), null);

/** Defines a command. `code` is stored in logs, so a code must never be reused. */
function defineCommand<T extends object>(code: number, fields: t.Fields<T>) {
  return { code, codec: t.record(fields) };
}

const commandTypes = {
  /** Creates a work group or changes its settings. */
  set_group: defineCommand(1, { group: t.name, settings: workSettings }),
  /** Adds partitions to a work group. Partitions that the group already has keep their jobs. */
  begin: defineCommand(2, { group: t.name, partitions: t.list(startedPartition) }),
  /**
   * Applies the job changes that the coordinator made in one pass over the workers' requests, for
   * all groups.
   */
  work: defineCommand(3, {
    sharePartitions: t.list(sharePartitionChanges),
    failures: t.since(JOB_ERRORS_LEVEL, t.nullable(entryFailures), null),
    /** The SQS receive requests for which the changes hide messages. */
    receives: t.since(SQS_LEVEL, t.nullable(t.list(servedReceive)), null),
    results: t.since(JOB_RESULTS_LEVEL, t.nullable(entryResults), null),
    steps: t.since(JOB_STEPS_LEVEL, t.nullable(entrySteps), null),
    bounds: t.since(MEMORY_BOUNDS_LEVEL, t.nullable(entryBounds), null),
    served: t.since(LOST_DELIVERIES_LEVEL, t.nullable(t.list(servedRequest)), null),
    /** A list replaces the stored one. */
    orphans: t.since(LOST_DELIVERIES_LEVEL, t.nullable(storedOrphans), null),
    keyStarts: t.since(STORED_STARTS_LEVEL, entryKeyStarts, null),
  }),
  /** Restores the errors of jobs from a backup. It requires feature level 3. */
  restore_failures: defineCommand(110, { sharePartition: t.whole, page: failurePage }),
  /** Restores the results of jobs from a backup. It requires feature level 4. */
  restore_results: defineCommand(150, { group: t.name, page: restoredResults }),
  /** Deletes the results that have expired (`retention_time.ts`). It requires feature level 4. */
  expire_results: defineCommand(149, { trustedMs: t.whole }),
  /**
   * Records that the results before the sequence number `next`, and a gap, have been appended to a
   * group's history. This and the next command require feature level 5.
   */
  advance_history: defineCommand(173, { group: t.name, next: t.whole, gap: t.nullable(storedGap) }),
  /** Gives up the entries of the results before `next`, so that the history gets a gap. */
  skip_history: defineCommand(174, {
    group: t.name,
    next: t.whole,
    reason: t.word(...GAP_REASONS),
  }),
  /** Restores job records, and withholds messages for a closed topic. It requires feature level 4. */
  restore_steps: defineCommand(151, { topic: closedTopic, page: t.nullable(stepsPage) }),
  /**
   * Records the number of partitions over which the dead letters of a share partition are spread.
   * The command is written before the first dead job (a job that will not be retried) is copied to
   * the dead-letter topic.
   */
  spread_letters: defineCommand(20, { sharePartition: t.whole, partitions: t.whole }),
  /**
   * Records that no running job of the group has a lease longer than `leaseMs`. It requires feature
   * level 3.
   */
  lower_longest_lease: defineCommand(55, { group: t.name, leaseMs: t.whole }),
  delete_group: defineCommand(4, { group: t.name }),
  /** Removes the state of all groups in these partitions, whose topics were deleted. */
  forget: defineCommand(5, { raftGroupIds: t.list(t.token) }),
  /**
   * Restores a share partition ("lane" in the command's name) from a backup, unless the group
   * already has that share partition.
   */
  restore_lane: defineCommand(8, {
    group: t.name,
    raftGroupId: t.token,
    sharePartition: savedSharePartition,
  }),
  /**
   * Restores one page of a share partition, if the page starts at the end of the previous one. It
   * requires feature level 3.
   */
  restore_jobs: defineCommand(40, {
    group: t.name,
    raftGroupId: t.token,
    page: savedSharePartition,
  }),
  /** Wraps a command of `metadata/groups/group_commands.ts` and returns its response. */
  members: defineCommand(9, { command: t.binary }),
  /**
   * Records the partitions of the topics that groups consume. `partitions` is null if the topic
   * does not exist.
   */
  topics: defineCommand(10, {
    /** The version of the cluster metadata. Commands with an older version are ignored. */
    version: t.whole,
    topics: t.list(t.record({ name: t.name, partitions: t.nullable(t.list(t.token)) })),
  }),
  /**
   * Imports one chunk of the groups that the managers stored before feature level 2. See
   * `metadata/migrations/frozen_groups.ts`.
   */
  adopt_groups: defineCommand(11, {
    isFirst: t.flag,
    isLast: t.flag,
    generation: t.whole,
    groups: t.list(t.binary),
  }),
  /**
   * Makes the generation counter skip ahead after an unclean recovery. The lost log entries may
   * have issued generations, and those must not be issued again.
   */
  leap: defineCommand(12, { epoch: t.whole }),
  /** Restarts a work group at new offsets, or removes partitions from it. */
  reset: defineCommand(13, { group: t.name, partitionRefs: t.list(resetPartition) }),
  /**
   * Imports one chunk of the committed offsets that a topic partition stored for the groups and
   * consumers of this coordinator partition.
   */
  adopt: defineCommand(6, {
    topic: t.name,
    partition: t.whole,
    raftGroupId: t.token,
    /** The number of the chunk, starting at 0. */
    part: t.whole,
    isLast: t.flag,
    groups: t.packed,
    consumers: t.packed,
  }),
  /** Changes committed offsets. Each change is applied and answered separately. */
  move: defineCommand(7, {
    changes: t.list(t.record({
      raftGroupId: t.token,
      /** A command of `partition/commands.ts`. */
      command: t.binary,
      offsets: t.nullable(partitionOffsets),
    })),
  }),
  /**
   * Initializes a producer for a transactional id. The other fields are as follows:
   * - `former` is the producer's current id and epoch, or null for a new producer.
   * - `fresh` is the producer id to use if the current producer id cannot be kept.
   * - `closed` is the log index of the last commit or abort decision, if all participants have
   *   acknowledged that decision.
   */
  begin_producer: defineCommand(14, {
    id: t.text,
    user: t.label,
    timeoutMs: t.whole,
    former: t.nullable(t.record(producer)),
    fresh: t.whole,
    closed: t.nullable(t.whole),
  }),
  /**
   * Gives a transactional id a new owner, if `previous` still owns it. It requires feature level 3.
   */
  transfer_transactional_id: defineCommand(70, { id: t.text, previous: t.label, user: t.label }),
  /** Adds participants to the id's transaction, and opens a transaction if none is open. */
  join_transaction: defineCommand(15, {
    id: t.text,
    ...producer,
    partitionRefs: t.list(partitionRef),
    closed: t.nullable(t.whole),
    ticket,
  }),
  /**
   * Commits or aborts a transaction. `fresh` is an unused producer id, or null if the producer
   * keeps its epoch. If `fresh` is not null, the producer gets the next epoch. If the producer's
   * epochs are exhausted, the producer gets `fresh` as its producer id instead.
   */
  end_transaction: defineCommand(16, {
    id: t.text,
    ...producer,
    commit: t.flag,
    fresh: t.nullable(t.whole),
    ticket,
  }),
  /** Records that all participants have acknowledged the decisions at these log indexes. */
  closed_transactions: defineCommand(17, {
    closed: t.list(t.record({ id: t.text, index: t.whole })),
  }),
  /**
   * Stores a group's offsets as pending until their transaction ends. The coordinator of that
   * transaction may be in another coordinator partition.
   */
  hold_offsets: defineCommand(18, {
    ...producer,
    /**
     * This partition's leader asks the transaction coordinator whether the producer's transaction
     * is open. This field is the last commit or abort decision that had been applied for that
     * producer at the time of the query. The command is refused if a newer decision has been
     * applied since.
     */
    known: t.nullable(decision),
    group: t.name,
    offsets: t.list(t.record({
      /** The Raft group id of the partition. */
      raftGroupId: t.token,
      /**
       * A `claim` command of `partition/commands.ts`, with which a group member records its
       * generation in the partition, and so fences the members of earlier generations. If the claim
       * is refused, the offset is not stored.
       */
      claim: t.binary,
      offset: t.nullable(t.whole),
      metadata: t.nullable(t.text),
      leaderEpoch: t.nullable(t.whole),
    })),
    ticket,
    /**
     * The member id that a Kafka client sent. If the group uses the classic rebalance protocol,
     * that member must still belong to the group.
     */
    memberId: t.since(TRANSACTION_TICKETS_LEVEL, t.nullable(t.text), null),
  }),
  /**
   * Creates or changes a schedule, which sends a message at each time that matches its cron
   * expression. Such a time is called a tick. This and the next three commands require feature
   * level 3.
   */
  set_schedule: defineCommand(123, {
    name: scheduleName,
    /** The partition that receives the messages. */
    target: partitionRef,
    definition: scheduleDefinition,
    /**
     * `nextAtMs` is the first tick after `plannedAtMs`. Both fields are ignored if the cron
     * expression, the zone, the interval and the partition are unchanged.
     */
    plannedAtMs: t.whole,
    nextAtMs: t.nullable(t.whole),
    /** Whether a stored schedule of this name belongs to the same topic, and not to a deleted one. */
    isSameTopic: t.flag,
    /** Whether a restore pauses the schedule. False resumes nothing. */
    isPaused: pausedFlag,
  }),
  delete_schedule: defineCommand(124, { topic: t.name, name: scheduleName, requestId: t.token }),
  /** Records the last and the next tick of a schedule, if it still has this version. */
  advance_schedule: defineCommand(125, {
    topic: t.name,
    name: scheduleName,
    version: t.whole,
    plannedAtMs: t.whole,
    nextAtMs: t.nullable(t.whole),
    lastAtMs: t.nullable(t.whole),
  }),
  /** Only logs of feature level 3 have it. It records the time that a leader last trusted. */
  record_clock: defineCommand(126, { trustedMs: t.whole, jumpedToMs: t.whole }),
  /** Pauses or resumes a schedule, if it still has this version. It requires feature level 10. */
  pause_schedule: defineCommand(127, {
    topic: t.name,
    name: scheduleName,
    version: t.whole,
    isPaused: t.flag,
    plannedAtMs: t.whole,
    nextAtMs: t.nullable(t.whole),
  }),
  /** Leaves the rate counters to the next leader. It requires feature level 6. */
  pass_rates: defineCommand(187, { groups: t.list(passedGroup) }),
  /** Stores the outcome of an administrative change. It requires feature level 8. */
  store_outcome: defineCommand(190, outcomeFields),
  /** Adds or updates a message move task of an SQS queue. It requires feature level 3. */
  set_move_task: defineCommand(140, { sharePartition: t.whole, task: moveTask }),
  /** Applies the outcomes of transactions in which this coordinator partition is a participant. */
  close_transactions: defineCommand(19, { ended: t.list(ended) }),
};

type Kind = keyof typeof commandTypes;
export type CommandOf<K extends Kind> =
  & { readonly kind: K }
  & t.Decoded<typeof commandTypes[K]["codec"]>;
export type CoordinatorCommand = { [K in Kind]: CommandOf<K> }[Kind];

const kindOf = new Map(
  Object.entries(commandTypes).map(([kind, { code }]) => [code, kind as Kind]),
);

export function encodeCommand(command: CoordinatorCommand, term: number): Uint8Array {
  const { code, codec } = commandTypes[command.kind] as { code: number; codec: t.Codec<unknown> };
  return pack([code, term, ...(codec.encode(command) as readonly Packable[])]);
}

/** Decodes a command. Throws `malformed` for anything that `encodeCommand` cannot produce. */
export function decodeCommand(
  data: Uint8Array,
  level?: number,
): { term: number; command: CoordinatorCommand } {
  const packed = unpack(data);
  const kind = Array.isArray(packed) ? kindOf.get(packed[0]) : undefined;
  if (kind === undefined) {
    throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
  }
  const list = packed as readonly Packable[];
  const fields = commandTypes[kind].codec.decode(list.slice(2), kind, level);
  return {
    term: t.whole.decode(list[1], "term"),
    command: { kind, ...fields } as CoordinatorCommand,
  };
}
