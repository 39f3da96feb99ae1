/** This module draws the queues and topics of the workload `steps`, and the habits of its handlers. */

import type { Prng } from "../../../../../base/prng.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../../../base/server_limits.ts";
import type { Draft } from "../../draft.ts";
import { drawKeys, type KeySettings } from "../../keys/settings.ts";
import type { ClusterPlan } from "../../plan.ts";

export const OUTCOMES_TOPIC = "outcomes";

/** Nearly the limit of a value. A few such values exceed a small spare file. */
export const LARGE_VALUE_BYTES = 60_000;
export const PART_KINDS = ["steps", "cursor", "sleep", "signal", "children"] as const;
export type PartKind = typeof PART_KINDS[number];

export interface QueuePlan {
  readonly name: string;
  readonly isOrdered: boolean;
  readonly hasRetries: boolean;
  readonly workers: number;
  readonly keySettings?: KeySettings;
}

export interface Settings {
  readonly queues: readonly QueuePlan[];
  /** Whether only children go to the last queue, so that no other program creates it again. */
  readonly hasChildQueue?: boolean;
  /** Whether the waits for results outlast a long poll. */
  readonly hasLongWaits?: boolean;
  /** Whether all workflows are delayed, so that they run during faults that refuse new jobs. */
  readonly hasDelays?: boolean;
  readonly frontEnds: readonly ("library" | "http")[];
  /** The topics to which jobs send messages. */
  readonly targets: readonly { readonly name: string; readonly isCompacted: boolean }[];
  readonly leaseMs: number;
  /** The kinds of parts of which the handlers consist. A kind that is repeated is more frequent. */
  readonly kinds: readonly PartKind[];
  readonly keys: readonly string[];
  readonly maxValueBytes: number;
  readonly maxParallelSteps?: number;
  /** The probabilities that a step sends a message, that it fails, and that a job makes itself dead. */
  readonly shares: {
    readonly send: number;
    readonly fail: number;
    readonly reject: number;
    /** The probability that a step's message for a compacted topic has no key. */
    readonly keyless?: number;
  };
  /** Whether the operator finally retries dead jobs once before cancelling them. */
  readonly retriesDeadJobs: boolean;
  /** Whether the operator finally lets parents find out by themselves that their children are lost. */
  readonly waitsForLostChildren: boolean;
  readonly limits: Pick<
    ServerLimits,
    "jobRecordsBytes" | "stepsPerJob" | "stepBytesPerJob" | "messagesPerStep"
  >;
}

/** The first names have one coordinator partition, so their queues compete for its limits. */
const QUEUE_NAMES = [["exports", "reports", "reviews"], ["bookings", "refunds", "trips"]];

export function drawSettings(random: Prng, draft: Draft): Settings {
  const settings = drawQueues(random, draft);
  const [first, ...others] = settings.queues;
  const withKeys = (queue: QueuePlan): QueuePlan => {
    const { keySettings } = drawKeys(random, draft);
    return keySettings
      ? { ...queue, isOrdered: keySettings.debounce !== null, keySettings }
      : queue;
  };
  const main = withKeys(first);
  return main === first ? settings : { ...settings, queues: [main, ...others.map(withKeys)] };
}

function drawQueues(random: Prng, draft: Draft): Settings {
  // The workload `agents` has lowered these limits as far as its own jobs allow.
  if (!draft.workloads.includes("agents")) draft.cluster = withLowerLimits(random, draft.cluster);
  const { jobRecordsBytes, stepsPerJob, stepBytesPerJob, messagesPerStep } = {
    ...DEFAULT_LIMITS,
    ...draft.cluster.limits,
  };
  const queues = random.pick(QUEUE_NAMES).slice(0, random.pick([1, 2, 2, 3])).map((name) => {
    draft.topic({ name, partitions: random.pick([1, 1, 2]), untilDone: random.chance(0.7) });
    const [isOrdered, hasRetries] = [random.chance(0.4), random.chance(0.75)];
    return { name, isOrdered, hasRetries, workers: random.pick([1, 1, 2]) };
  });
  draft.topic({ name: OUTCOMES_TOPIC, partitions: 1 });
  const receipts = { name: "receipts", partitions: random.between(1, 2), isShared: true };
  const targets = [
    draft.sharedTopicOr(random, receipts),
    ...random.chance(0.4) ? [draft.topic({ name: "balances", partitions: 1, compact: true })] : [],
  ];
  const kinds = Array.from({ length: random.pick([2, 4, 12]) }, () => random.pick(PART_KINDS));
  const hasRoom = stepBytesPerJob === DEFAULT_LIMITS.stepBytesPerJob;
  const maxValueBytes = random.pick([0, 300, 1_500, hasRoom ? LARGE_VALUE_BYTES : 1_500]);
  return {
    queues,
    hasChildQueue: queues.length > 1 && kinds.includes("children") && random.chance(0.5),
    hasLongWaits: random.chance(0.2),
    hasDelays: random.chance(0.3),
    frontEnds: draft.frontEndsAmong(["library", "http"]),
    targets: targets.map(({ name, compact = false }) => ({ name, isCompacted: compact })),
    leaseMs: random.pick([1_000, 3_000, 12_000]),
    kinds,
    keys: ["a", "b", "c"].slice(0, random.between(1, 3)),
    maxValueBytes,
    maxParallelSteps: Math.min(stepsPerJob, maxValueBytes === LARGE_VALUE_BYTES ? 6 : 2),
    shares: {
      send: random.pick([0, 0.5, 1]),
      fail: random.pick([0, 0.05, 0.2]),
      reject: random.pick([0, 0.1, 0.6]),
      keyless: random.pick([0.1, 0.8]),
    },
    retriesDeadJobs: random.chance(0.7),
    waitsForLostChildren: jobRecordsBytes === DEFAULT_LIMITS.jobRecordsBytes && random.chance(0.3),
    limits: { jobRecordsBytes, stepsPerJob, stepBytesPerJob, messagesPerStep },
  };
}

/** The limits that matter most to steps are tiny more often than the cluster's draw makes them. */
function withLowerLimits(random: Prng, cluster: ClusterPlan): ClusterPlan {
  const limits = {
    ...cluster.limits,
    ...random.chance(0.3) && { jobRecordsBytes: random.between(1_024, 4_096) },
    ...random.chance(0.15) && { stepsPerJob: random.between(2, 4) },
  };
  return { ...cluster, limits };
}
