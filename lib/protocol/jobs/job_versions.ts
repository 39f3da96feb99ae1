/** PURE. This module declares what lets the job of a workflow outlive the releases of its code. */

import * as t from "../../base/encoding/codec.ts";
import { CANCELLATION_WAITS_LEVEL, SINGLETON_JOBS_LEVEL } from "../../base/levels.ts";
import { CHILD_PROGRESS_LEVEL } from "../../base/levels.ts";
import { AWAITED_JOBS_LEVEL, WORKFLOW_VERSIONS_LEVEL } from "../../base/stored_levels.ts";
import { partitionFields, readMethod, type ResponseOf } from "../method.ts";
import { sentMessage } from "./job_messages.ts";
import { utf8Length } from "../../base/encoding/bytes.ts";

/** The size of the value of a step or a cursor, and of the state of a restart. */
export const MAX_STEP_VALUE_BYTES = 256 * 1024;
/** The size of all messages that one job sends at its end. */
export const MAX_END_MESSAGES_BYTES = 64 * 1024;
/** A job remembers the ids of this many signals. */
export const MAX_SIGNAL_IDS = 1_000;
export const MAX_SIGNAL_ID_BYTES = 256;
export const MAX_MISMATCH_LENGTH = 1_000;
/** The time for which a job is released if its handler does not match its record. */
export const HOLD_MS = 60_000;
/** Begins the message of a hold among a job's errors, where it would look like a present failure. */
export const HOLD_NOTE = "The job was held, which cost no attempt. ";

/** Returns why a value cannot be the id of a signal, or null if it can. */
export function problemOfSignalId(id: unknown): string | null {
  const isValid = typeof id === "string" && id !== "" && id.isWellFormed() &&
    utf8Length(id) <= MAX_SIGNAL_ID_BYTES;
  return isValid ? null : `its id must be text of 1 to ${MAX_SIGNAL_ID_BYTES} bytes`;
}

/** A message that is sent when its job is finished, or with `ifDead` already when the job dies. */
export const endMessage = t.record({ message: sentMessage, ifDead: t.flag });
export type EndMessage = t.Decoded<typeof endMessage>;

/** Why a handler did not match a job's record. Unless the job was held, it lost an attempt. */
export const mismatch = t.record({ reason: t.text, isHeld: t.flag });
export type Mismatch = t.Decoded<typeof mismatch>;

export const OBSTACLE_KINDS = ["held", "stopped", "postponed"] as const;

/** Why the workers that ask for an unfinished job cannot continue it. The reason names the remedy. */
export type Obstacle = {
  readonly kind: typeof OBSTACLE_KINDS[number];
  readonly reason: string;
  /** The address of the job with the same id for whose end a postponed job waits, if it does. */
  readonly awaits?: string;
};

const wireObstacle = t.record({
  kind: t.word(...OBSTACLE_KINDS),
  reason: t.text,
  awaits: t.since(AWAITED_JOBS_LEVEL, t.nullable(t.text), null),
});

/** Users receive an obstacle as it is decoded, so one that awaits no job lacks that field. */
const obstacle: t.Codec<Obstacle> = {
  ...wireObstacle,
  encode: (value, ...rest) => wireObstacle.encode({ awaits: null, ...value }, ...rest),
  decode(...given) {
    const { awaits, ...fields } = wireObstacle.decode(...given);
    return awaits === null ? fields : { ...fields, awaits };
  },
};
export const obstacleField = t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(obstacle), null);

/** Returns why a job is postponed that has the id of a cancelled one. Order rules out `force`. */
export function replacementReason(address: string, isOrdered: boolean): string {
  const advice = isOrdered ? "" : `. If one hangs, cancel ${address} by that address with force`;
  return `it has the same id as the cancelled job ${address}, and starts when the handler and the ` +
    `children of that job have ended${advice}`;
}

/** Returns why a singleton job is postponed while another job with its id runs. */
export function followerReason(address: string): string {
  return `it has the same id as the job ${address}, and starts when that job has ended`;
}

/** Returns why jobs are postponed that need a worker with some version. */
export function postponementReason(version: number): string {
  return `version ${version} of the workflow has already run it, and only workers with a lower ` +
    `version have asked for it. Start a worker with version ${version} or higher. After a ` +
    "rollback, deploy the corrected code with a higher version";
}

const shownFields = {
  /** The version with which the job began, or null until a worker with a version has written. */
  version: t.nullable(t.whole),
  /** No worker with a lower version receives the job. */
  highestVersion: t.whole,
  restarts: t.whole,
  /** The JSON text that the last restart has made the job's data, or null without a restart. */
  state: t.nullable(t.text),
  /** Whether a message was sent at the job's death, so that the job cannot be retried. */
  isCleanedUp: t.flag,
  /** Whether the job is cancelled as soon as its delivery and its children have ended. */
  isCancelling: t.flag,
  mismatch: t.nullable(mismatch),
} as const;

/** The part of a record that does not belong to any step, and that a restart carries forward. */
export const lifetime = t.record({
  ...shownFields,
  endMessages: t.list(endMessage),
  /** The digests of the latest signal ids, oldest first. */
  signalIds: t.list(t.token),
  /** The delivery that the last restart has ended, or 0. */
  restartedDelivery: t.whole,
  /** Whether a pending cancellation has been passed on to the job's children. */
  hasCancelledChildren: t.since(CANCELLATION_WAITS_LEVEL, t.flag, false),
  /**
   * Is set once a singleton job has taken the id. The job is `followed` if the sender of that job may
   * cancel jobs, and otherwise `displaced`.
   */
  succession: t.since(SINGLETON_JOBS_LEVEL, t.nullable(t.word("followed", "displaced")), null),
  /** The JSON text of the progress that the job had reported when it last began a wait. */
  progress: t.since(CHILD_PROGRESS_LEVEL, t.nullable(t.text), null),
});
export type Lifetime = t.Decoded<typeof lifetime>;
export const lifetimeField = t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(lifetime), null);

/** A timeline omits the content of messages, because its reader may lack access to their topics. */
export const shownLifetime = t.record({
  ...shownFields,
  endMessages: t.list(t.record({ topic: t.name, ifDead: t.flag })),
});
export type ShownLifetime = t.Decoded<typeof shownLifetime>;

/** What a delivery tells a worker that has stated a version. */
export const versionedJob = t.record({
  /** The starting version, which is the worker's own if the job has not begun. */
  version: t.whole,
  /** Whether the worker must store its version before it starts a step. */
  needsVersion: t.flag,
  restarts: t.whole,
  /** The key of a restarted job, whose delivered value is its state. It is null for other jobs. */
  idempotencyKey: t.nullable(t.token),
  /** The waits that an earlier run has begun, and that have no answer yet. */
  openWaits: t.list(t.record({ name: t.text, kind: t.word("sleep", "signal", "children") })),
});
export type VersionedJob = t.Decoded<typeof versionedJob>;

/** Counts the unfinished jobs of a group by version, and those that its workers cannot continue. */
export const jobVersionsMethod = readMethod(
  "groups.job_versions",
  { ...partitionFields, group: t.name },
  {
    /** The jobs that have begun, including dead ones, by ascending starting version. */
    versions: t.list(t.record({ version: t.whole, jobs: t.whole })),
    held: t.whole,
    stopped: t.whole,
    /** One held job for each of a few reasons, and then the same for stopped jobs. */
    examples: t.list(t.record({ topic: t.name, partition: t.whole, offset: t.whole, mismatch })),
    /** The number of jobs that only workers with too low a version have asked for. */
    postponed: t.whole,
    /** The version with which a worker receives all of those, or 0. */
    neededVersion: t.whole,
  },
);
export type JobVersions = ResponseOf<typeof jobVersionsMethod>;
