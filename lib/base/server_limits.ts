/**
 * This module defines the limits that a server's assembly passes to its broker, coordinators and
 * state machines. A simulation lowers them, because it could not reach their real values.
 *
 * State machines decide by some of them, so all servers of a cluster must have the same values.
 * They are therefore not flags, apart from `jobRecordsBytes`, which only leaders read.
 */

import { limits } from "./limits.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** Each value is a maximum unless its comment states otherwise. */
export interface ServerLimits {
  /**
   * The spans of a share partition above which its scan stops. A span is a range of adjacent jobs
   * with the same state, and takes 24 to 48 bytes on each replica.
   */
  readonly tableSpans: number;
  /** The blocked jobs of a share partition above which no further keys are checked. */
  readonly blockedJobs: number;
  /** The due jobs in each queue of an ordered group that get their locks before their delivery. */
  readonly lookaheadJobs: number;
  /** The jobs of a share partition that stay listed after their dead letters have been copied. */
  readonly copiedJobs: number;
  /** A dispatch round with this many changes leaves scanning and key checks to the next round. */
  readonly roundChanges: number;
  /** The size of one read of a scan. A single batch may exceed it. */
  readonly scanBytes: number;
  /** The ranges of offsets that one search for due jobs returns, and that a read window starts with. */
  readonly windowRanges: number;
  /** The memory that a read window may take before it grows. */
  readonly windowBytes: number;

  /** The size of all results of a coordinator partition. */
  readonly resultsBytes: number;
  /** The size of the ids of the unfinished jobs of a coordinator partition. */
  readonly openIdsBytes: number;
  /** The size of all failed attempts of a coordinator partition, including their errors. */
  readonly failuresBytes: number;

  /** The size of the job records of a coordinator partition, near which groups are held back. */
  readonly jobRecordsBytes: number;
  /** The number and the size of the steps, cursors and waits of one job. */
  readonly stepsPerJob: number;
  readonly stepBytesPerJob: number;
  /** The size of the values of all steps of one job, including those on the disk. */
  readonly valueBytesPerJob: number;
  /** The number and the size of the signals that one job has not consumed. */
  readonly signalsPerJob: number;
  readonly signalBytesPerJob: number;
  /** The children or messages of one step, or of the completion of a job. */
  readonly messagesPerStep: number;
  /** The size of an outbox above which the groups that fill it get no deliveries. */
  readonly outboxBytes: number;
  /** A batch of the outbox ends with the message that reaches this size. */
  readonly outboxBatchBytes: number;

  /** The jobs or results on one page of a list. */
  readonly listedJobs: number;
  /** The jobs that one request selects for a bulk retry or cancellation. */
  readonly selectedJobs: number;
  /** The spans on one page of a backup, or of the finished offsets of a partition. */
  readonly pageSpans: number;
  readonly listedSchedules: number;

  /** The schedules of a coordinator partition. */
  readonly schedules: number;
  /** The missed ticks that a schedule makes up for. */
  readonly missedTicks: number;
  /** The transactional ids of a coordinator partition, above which idle ones are evicted early. */
  readonly transactionalIds: number;
  /** The size of the members of all consumer groups that use the same protocol. */
  readonly groupsBytes: number;

  /** The job ids of a partition that have not expired. */
  readonly jobIds: number;
  /**
   * The schedules whose last tick a partition remembers individually. It must not be below
   * `schedules`, because the ticks of an evicted schedule count as those of every unknown one.
   */
  readonly tickHistories: number;
  /** The size of the producers, and of the single-message requests, that a partition remembers. */
  readonly partitionProducersBytes: number;
  readonly partitionRequestsBytes: number;
  /**
   * The smallest number of blocks, time points or aborted ranges that move into a history file. A
   * lower value also makes the blocks and the time points smaller.
   */
  readonly historyItems: number;
  /** The log that an internal partition keeps beyond its checkpoint, unless that is larger. */
  readonly checkpointLogBytes: number;

  /** The entries of one Kafka fetch session, and of all of a broker. Each takes about 400 bytes. */
  readonly entriesPerFetchSession: number;
  readonly entriesOfAllFetchSessions: number;
}

/**
 * The limits by which the leader of a coordinator partition decides. The memory of the partition's
 * replicas may lower them at any time, so no state machine may read them.
 */
export interface LeaderLimits extends ServerLimits {
  /** The memory that a read window may take after it has grown. By default only its ranges limit it. */
  readonly maxWindowBytes?: number;
  /** The part of the memory budget for the keys of one debounced share partition. */
  readonly debouncedKeysBytes?: number;
  /** The memory of the keys and lines of one group with the setting `perKey`. */
  readonly lineBytes?: number;
  /** What memory will allow for records if those of all coordinator partitions grow in proportion. */
  readonly projectRecordsBytes?: (ownBytes: number) => number;
}

/** The default of {@link LeaderLimits.lineBytes}. */
export const MAX_LINE_BYTES = 64 * MIB;
/**
 * The table of a group with the setting `perKey` may have this multiple of `tableSpans`. Its jobs
 * finish out of order, so each waiting job may lie between two spans of finished ones.
 */
export const FAIR_SPANS_FACTOR = 2;

/** The limits of real servers. */
export const DEFAULT_LIMITS: ServerLimits = {
  tableSpans: 1_000_000,
  blockedJobs: 1_000_000,
  lookaheadJobs: 1_024,
  copiedJobs: 100_000,
  roundChanges: 20_000,
  scanBytes: 256 * KIB,
  windowRanges: 1_024,
  windowBytes: 2 * MIB,

  resultsBytes: 32 * MIB,
  openIdsBytes: 32 * MIB,
  failuresBytes: 16 * MIB,

  jobRecordsBytes: limits.jobRecordsBytes,
  stepsPerJob: 1_000,
  stepBytesPerJob: 512 * KIB,
  valueBytesPerJob: 64 * MIB,
  signalsPerJob: 100,
  signalBytesPerJob: 128 * KIB,
  messagesPerStep: 1_000,
  outboxBytes: 16 * MIB,
  outboxBatchBytes: 512 * KIB,

  listedJobs: 1_000,
  selectedJobs: 5_000,
  pageSpans: 10_000,
  listedSchedules: 100,

  schedules: 10_000,
  missedTicks: 1_000,
  transactionalIds: 10_000,
  groupsBytes: limits.groupsBytes,

  jobIds: 500_000,
  tickHistories: 10_000,
  partitionProducersBytes: limits.partitionProducersBytes,
  partitionRequestsBytes: limits.partitionRequestsBytes,
  historyItems: 512,
  checkpointLogBytes: 4 * MIB,

  entriesPerFetchSession: 20_000,
  entriesOfAllFetchSessions: 100_000,
};
