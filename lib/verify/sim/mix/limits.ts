/** This module draws the limits of a run's servers, so that a small workload reaches them. */

import type { Prng } from "../../../base/prng.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";
import { ServedPartition } from "../../../broker/served_partition.ts";
import { maxProducersOf } from "../../../partition/producers.ts";
import { maxRequestsOf } from "../../../partition/requests.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { ExcuseName } from "./excuses.ts";

const KIB = 1024;

type Range = readonly [low: number, high: number];

type DrawnName = Exclude<
  keyof ServerLimits,
  "historyItems" | "checkpointLogBytes" | "valueBytesPerJob"
>;

/** The ranges of the tiny and the small values. Even a tiny value leaves room for one item. */
const RANGES: Readonly<Record<DrawnName, readonly [tiny: Range, small: Range]>> = {
  tableSpans: [[4, 12], [32, 128]],
  blockedJobs: [[1, 4], [8, 64]],
  lookaheadJobs: [[1, 3], [4, 32]],
  copiedJobs: [[1, 3], [8, 32]],
  roundChanges: [[1, 4], [8, 64]],
  scanBytes: [[1, 256], [KIB, 8 * KIB]],
  windowRanges: [[2, 4], [8, 64]],
  windowBytes: [[256, KIB], [4 * KIB, 32 * KIB]],

  resultsBytes: [[KIB, 2 * KIB], [8 * KIB, 32 * KIB]],
  openIdsBytes: [[512, 2 * KIB], [4 * KIB, 16 * KIB]],
  failuresBytes: [[KIB, 2 * KIB], [4 * KIB, 16 * KIB]],

  jobRecordsBytes: [[KIB, 4 * KIB], [8 * KIB, 64 * KIB]],
  stepsPerJob: [[2, 4], [6, 16]],
  stepBytesPerJob: [[2 * KIB, 4 * KIB], [8 * KIB, 32 * KIB]],
  signalsPerJob: [[1, 2], [3, 8]],
  signalBytesPerJob: [[512, KIB], [2 * KIB, 8 * KIB]],
  messagesPerStep: [[2, 4], [8, 16]],
  outboxBytes: [[256, 2 * KIB], [4 * KIB, 32 * KIB]],
  outboxBatchBytes: [[1, 512], [KIB, 4 * KIB]],

  listedJobs: [[1, 3], [5, 20]],
  selectedJobs: [[1, 3], [5, 20]],
  pageSpans: [[2, 3], [5, 20]],
  listedSchedules: [[1, 2], [3, 5]],

  schedules: [[1, 2], [3, 8]],
  missedTicks: [[1, 3], [5, 20]],
  transactionalIds: [[1, 2], [3, 8]],
  groupsBytes: [[32 * KIB, 64 * KIB], [128 * KIB, 512 * KIB]],

  jobIds: [[2, 8], [16, 128]],
  tickHistories: [[1, 2], [3, 8]],
  partitionProducersBytes: [[KIB, 2 * KIB], [8 * KIB, 32 * KIB]],
  partitionRequestsBytes: [[256, 512], [2 * KIB, 16 * KIB]],

  entriesPerFetchSession: [[2, 4], [6, 16]],
  entriesOfAllFetchSessions: [[4, 8], [16, 64]],
};

/**
 * Draws each limit from tiny, small and real. Runs differ in the share of their limits that are
 * lowered, because one limit that stops the work would hide the others.
 */
export function drawLimits(random: Prng): ServerLimits {
  const loweredShare = random.pick([0.1, 0.3, 0.6, 0.9]);
  const drawn: Record<keyof ServerLimits, number> = { ...DEFAULT_LIMITS };
  for (const name of Object.keys(RANGES) as DrawnName[]) {
    if (random.chance(loweredShare)) drawn[name] = random.between(...random.pick(RANGES[name]));
  }
  return withRelations(drawn);
}

/** Adjusts limits so that they are related as the real ones are. */
function withRelations(drawn: ServerLimits): ServerLimits {
  // Windows and lists of due jobs are refilled when half of their ranges are left.
  const windowRanges = drawn.windowRanges + drawn.windowRanges % 2;
  return {
    ...drawn,
    windowRanges,
    // It shares the draw of a limit with the same ranges that has no bearing on partitions.
    historyItems: drawn.listedSchedules < DEFAULT_LIMITS.listedSchedules
      ? drawn.listedSchedules
      : drawn.historyItems,
    // It shares a draw too. The values lie between half a KiB and 8 KiB, so most segments are larger.
    checkpointLogBytes: drawn.entriesOfAllFetchSessions < DEFAULT_LIMITS.entriesOfAllFetchSessions
      ? 128 * drawn.entriesOfAllFetchSessions
      : drawn.checkpointLogBytes,
    // The messages of all holders of keys fit into a read window.
    lookaheadJobs: Math.min(drawn.lookaheadJobs, windowRanges),
    // Signals count towards the size of a job's record, and must leave room for its steps.
    signalBytesPerJob: Math.min(drawn.signalBytesPerJob, Math.floor(drawn.stepBytesPerJob / 4)),
    valueBytesPerJob: drawn.stepBytesPerJob * DEFAULT_LIMITS.valueBytesPerJob /
      DEFAULT_LIMITS.stepBytesPerJob,
    // Copied jobs cannot fill a table by themselves.
    copiedJobs: Math.min(drawn.copiedJobs, Math.floor(drawn.tableSpans / 4)),
    // A partition evicts only the ticks of deleted schedules.
    tickHistories: Math.max(drawn.tickHistories, drawn.schedules),
    entriesPerFetchSession: Math.min(drawn.entriesPerFetchSession, drawn.entriesOfAllFetchSessions),
  };
}

/** Returns the excuse for slow work if a partition's table of producers or of requests is full. */
export function excuseOfFullTables({ options, runningBrokers }: Deployment): ExcuseName | null {
  const limits = { ...DEFAULT_LIMITS, ...options.limits };
  for (const served of runningBrokers.flatMap(({ hosting }) => [...hosting.served()])) {
    if (!(served instanceof ServedPartition)) continue;
    const { producers, requests } = served.machine.senderCounts;
    if (producers >= maxProducersOf(limits)) return "remembered_producers";
    if (requests >= maxRequestsOf(limits)) return "remembered_requests";
  }
  return null;
}
