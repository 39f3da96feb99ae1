/**
 * This module is the restore planner. It turns a backup file into the requests that a restore
 * sends. `backup` and `restore --check` only encode the requests and check them against the
 * servers' limits, so a file that passes the check can be restored.
 *
 * The records of a backup file are called *parts*. A `position` part holds a committed offset. A
 * `work_lane` part holds a work group's job states in one partition, and any states that do not fit
 * follow in `work_page` parts. The states are stored as *spans*, which are ranges of consecutive
 * jobs with the same state.
 */

import { revisionAfterLoss } from "../../apps/kv/commands/skip.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { pack, type Packable } from "../../base/encoding/msgpack.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { endOffsetOf } from "../../protocol/batch/batch_reader.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import { problemOfPage } from "../../coordinator/workflows/saved_steps.ts";
import { isClusterAdmin } from "../../manager/metadata/users.ts";
import * as protocol from "../../protocol/mod.ts";
import type {
  RequestOf,
  SavedSharePartition,
  UserRecord,
  WorkSettings,
} from "../../protocol/mod.ts";
import { restoreKeysMethod } from "../../protocol/backups/store_backups.ts";
import { MAX_SKIPPED_REVISION } from "../../protocol/store_format.ts";
import { counted, groupedNumber } from "../../base/text/units.ts";
import { clipBatch } from "./backup_batches.ts";
import { type BackedUpTopic, type BackupFile, type Part } from "./backup_file.ts";
import type { SavedOffset } from "./backup_source.ts";
import { pagesOfKeys } from "./backup_store.ts";
import { MERGED_BYTES } from "./batch_merger.ts";
import {
  type BatchesStep,
  type BatchLimits,
  BatchPacker,
  type StartStep,
} from "./restore_batches.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import {
  type BackupSummary,
  readSummary,
  refuseMissingData,
  restoreIdOf,
} from "./restore_summary.ts";
import { jumpingTopicsOf } from "./restore_range.ts";
import { lostValueWarnings } from "./restore_values.ts";
import { selectedParts } from "./restore_selection.ts";

/** The size limits of one restore request. Tests use smaller values. */
export interface RestoreLimits extends BatchLimits {
  readonly pageSpans: number;
  readonly pageUsers: number;
}

export const RESTORE_LIMITS: RestoreLimits = {
  requestBytes: 1024 * 1024,
  requestBatches: 2_000,
  mergedBytes: MERGED_BYTES,
  pageSpans: protocol.PAGE_SPANS,
  // This many users fit in one log entry, even if each has the maximum number and length of grants.
  pageUsers: 12,
};

/** The highest offset that a partition accepts from a restore. */
const MAX_OFFSET = 2 ** 52;
/** The space reserved in a frame or log entry for the fields that surround a request. */
const ENVELOPE = { bytes: 4_096, values: 64 };

type Routed<Method> = Omit<RequestOf<Method>, keyof PartitionRequest>;

/**
 * One step of a restore. Steps are grouped by kind, and the kinds run in the order listed here,
 * except that the start, ids and ages of each partition follow its batches. A `positions` step restores
 * committed offsets, and the `open` step makes the restored topics available to clients.
 */
export type Step =
  | { readonly kind: "topic"; readonly request: RequestOf<typeof protocol.createClosedTopicMethod> }
  | { readonly kind: "origin"; readonly request: RequestOf<typeof protocol.recordOriginMethod> }
  | BatchesStep
  | StartStep
  | Extract<Part, { kind: "ids" }>
  | Extract<Part, { kind: "ages" }>
  | { readonly kind: "jobs"; readonly request: Routed<typeof protocol.restoreJobsMethod> }
  | { readonly kind: "failures"; readonly request: Routed<typeof protocol.restoreFailuresMethod> }
  | { readonly kind: "results"; readonly request: Routed<typeof protocol.restoreResultsMethod> }
  | { readonly kind: "steps"; readonly request: Routed<typeof protocol.restoreStepsMethod> }
  | { readonly kind: "values" }
  | { readonly kind: "positions"; readonly committedOffsets: readonly SavedOffset[] }
  | { readonly kind: "schedule"; readonly request: Routed<typeof protocol.setScheduleMethod> }
  | { readonly kind: "users"; readonly request: RequestOf<typeof protocol.stageUsersMethod> }
  | { readonly kind: "open"; readonly request: RequestOf<typeof protocol.openRestoreMethod> };

export interface CheckedBackup extends BackupSummary {
  /** The number of messages that a restore writes. */
  readonly messages: number;
  readonly warnings: readonly string[];
}

/** Reads a whole backup. Throws `corrupt` or `invalid_argument` if a restore would fail. */
export function checkRestorable(file: BackupFile, sizes = RESTORE_LIMITS): CheckedBackup {
  return checkSummary(readSummary(file), sizes);
}

/** Reads only the outline of the file, because the summary has verified the batches. */
export function checkSummary(summary: BackupSummary, sizes = RESTORE_LIMITS): CheckedBackup {
  const { file } = summary;
  refuseMissingData(file, summary.cluster, summary);
  const warnings = new Set<string>();

  for (const { topic } of summary.topics) {
    if (!summary.topicsWithoutMessages.has(topic)) continue;
    warnings.add(`topic ${topic} is empty in this backup, because of --without-messages`);
  }
  for (const warning of lostValueWarnings(summary.lostValues)) warnings.add(warning);
  const partitions = summary.topics.reduce((sum, topic) => sum + topic.partitions, 0);
  if (partitions > limits.defaultPartitions) {
    warnings.add(`a restore needs managers with --max-partitions ${partitions} or more`);
  }
  const refuse = (reason: string | null) => {
    if (reason !== null) {
      throw new TrilogError("invalid_argument", `Cannot restore ${file}: ${reason}`);
    }
  };
  refuse(whyTooLarge(summary, partitions) ?? whyStoreIsRejected(summary));
  const outline = { ...summary, omitsBatches: true };
  for (const step of planRestore(outline, sizes, 0, (text) => warnings.add(text))) {
    refuse(whyRejected(step));
  }
  const messages = summary.topics
    .reduce((sum, { topic }) => sum + (summary.messagesByTopic.get(topic) ?? 0), 0);
  return { ...summary, messages, warnings: [...warnings] };
}

/** The topics continue in `offsetRange`, or at their ends if that is 0. */
export function* planRestore(
  summary: BackupSummary,
  sizes: RestoreLimits,
  offsetRange = 0,
  warn: (text: string) => void = () => {},
): Generator<Step, void, undefined> {
  const restoreId = restoreIdOf(summary.cluster, summary);
  for (const topic of summary.topics) {
    yield { kind: "topic", request: topicRequestOf(restoreId, topic) };
  }
  if (isSuccessor(summary)) yield* originSteps(summary, restoreId);
  const packer = new BatchPacker(sizes);
  const committedOffsets: SavedOffset[] = [];
  const groups = new Map<string, WorkSettings>();
  const groupsWithJobs = new Set<string>();
  const schedules: Step[] = [];
  const failureSteps: Step[] = [];
  const resultSteps: Step[] = [];
  const stepPages: Step[] = [];
  for (const part of withJumps(summary, restorableParts(summary, warn), offsetRange)) {
    yield* packer.addPart(part);
    if (part.kind === "values") {
      stepPages.push({ kind: "values" });
      break;
    }
    if (part.kind === "partition" && summary.overtaken.has(partitionLabel(part))) {
      const { start } = summary.offsets.get(partitionLabel(part))!;
      yield { kind: "start", topic: part.topic, partition: part.partition, startOffset: start };
    }
    if (part.kind === "ids" || part.kind === "ages") yield part;
    if (part.kind === "position") committedOffsets.push(part);
    if (part.kind === "schedule") {
      schedules.push({ kind: "schedule", request: { ...part, isRestore: true } });
    }
    if (part.kind === "work_failures") failureSteps.push({ kind: "failures", request: part });
    if (part.kind === "work_results") resultSteps.push({ kind: "results", request: part });
    if (part.kind === "work_steps") stepPages.push({ kind: "steps", request: part });
    if (part.kind === "work_group") groups.set(part.group, part.settings);
    if (part.kind !== "work_lane" && part.kind !== "work_page") continue;
    const { group } = part;
    groupsWithJobs.add(group);
    for (const page of pagesOf(part, sizes.pageSpans)) {
      yield { kind: "jobs", request: { group, settings: groups.get(group)!, page } };
    }
  }
  for (const [group, settings] of groups) {
    if (!groupsWithJobs.has(group)) {
      yield { kind: "jobs", request: { group, settings, page: null } };
    }
  }
  yield* failureSteps;
  yield* resultSteps;
  yield* stepPages;
  for (
    const offsetsOfGroup of Map.groupBy(committedOffsets, ({ group, topic }) => `${group} ${topic}`)
      .values()
  ) {
    yield { kind: "positions", committedOffsets: offsetsOfGroup };
  }
  yield* schedules;
  yield* openingSteps(summary, sizes, offsetRange);
}

function isSuccessor({ isRehearsal, only }: BackupSummary): boolean {
  return !isRehearsal && only === undefined;
}

function* openingSteps(
  summary: BackupSummary,
  sizes: RestoreLimits,
  offsetRange: number,
): Generator<Step, void, undefined> {
  const restoreId = restoreIdOf(summary.cluster, summary);
  const { users, topics, origins } = summary;
  for (let at = 0; at < users.length; at += sizes.pageUsers) {
    yield { kind: "users", request: { restoreId, users: users.slice(at, at + sizes.pageUsers) } };
  }
  const { routineEveryMs: everyMs, takenAtMs, clusterId, withData } = summary.cluster;
  const routine = isSuccessor(summary) && everyMs ? { everyMs, takenAtMs, clusterId } : null;
  // Without a routine, a file of 0.10.0 or earlier lacks the origins that clients need to follow.
  const hasOrigins = withData && origins.length === topics.length;
  const restoredFrom = isSuccessor(summary) && hasOrigins ? clusterId : null;
  const counts = { topics: topics.length, users: users.length };
  const succession = { routine, restoredFrom, replacesCluster: isSuccessor(summary) };
  yield { kind: "open", request: { restoreId, ...counts, offsetRange, ...succession } };
}

export function topicRequestOf(
  restoreId: string,
  { topic: name, partitions, options, retentionBytes, retentionMs }: BackedUpTopic,
): RequestOf<typeof protocol.createClosedTopicMethod> {
  const settings = { retentionBytes, retentionMs };
  return { restoreId, name, partitions, settings, options: options ?? [] };
}

/** Moves the ends of the jumping topics to `range`, and with them the consumer groups that are there. */
function* withJumps(
  summary: BackupSummary,
  parts: Iterable<Part>,
  range: number,
): Generator<Part, void, undefined> {
  const topics = new Set(range === 0 ? [] : jumpingTopicsOf(summary).map(({ topic }) => topic));
  for (const part of parts) {
    if (!("topic" in part) || !topics.has(part.topic)) yield part;
    else if (part.kind === "partition" || part.kind === "position") {
      const end = summary.offsets.get(partitionLabel(part))?.end ?? 0;
      const next = protocol.movedToRange(end, range);
      if (part.kind === "partition") yield { ...part, endOffset: next };
      else yield part.offset === end ? { ...part, offset: next } : part;
    } else {
      yield part;
      if (part.kind === "topic") yield* emptyPartitionsOf(summary, part, range);
    }
  }
}

/** Returns the parts for the partitions that the file lacks, such as all in a backup without data. */
function emptyPartitionsOf(
  { offsets }: BackupSummary,
  { topic, partitions: length }: BackedUpTopic,
  range: number,
): Part[] {
  const bounds = { startOffset: 0, endOffset: protocol.movedToRange(0, range) };
  return Array.from({ length }, (_, partition) => ({ topic, partition }))
    .filter((one) => !offsets.has(partitionLabel(one)))
    .map((one) => ({ kind: "partition", ...one, ...bounds }));
}

function originSteps({ origins, offsets, cluster }: BackupSummary, restoreId: string): Step[] {
  return origins.map(({ topic, raftGroupIds }) => {
    const partitions = raftGroupIds.map((raftGroupId, partition) => ({
      raftGroupId,
      endOffset: offsets.get(partitionLabel({ topic, partition }))?.end ?? 0,
    }));
    const origin = { topic, clusterId: cluster.clusterId, partitions };
    return { kind: "origin", request: { restoreId, origin } };
  });
}

/**
 * Yields the parts of a backup, adjusted for restoring. Batches are trimmed so that they do not
 * overlap or begin before their partition's start offset. Committed offsets and job states are
 * clamped to the end of their partition, because a group would otherwise skip new messages.
 */
export function* restorableParts(
  summary: BackupSummary,
  warn: (text: string) => void = () => {},
): Generator<Part, void, undefined> {
  const nextOffsets = new Map<string, number>();
  for (const part of selectedParts(summary)) {
    if (
      !("partition" in part) || part.kind === "partition" || part.kind === "work_failures" ||
      part.kind === "ids" || part.kind === "ages"
    ) {
      yield part;
      continue;
    }
    const name = partitionLabel(part);
    const { start, end } = summary.offsets.get(name) ?? { start: 0, end: 0 };
    if (part.kind === "batch") {
      const bytes = clipBatch(part.bytes, nextOffsets.get(name) ?? start);
      if (bytes === null) continue;
      nextOffsets.set(name, endOffsetOf(bytes));
      yield { ...part, bytes };
      continue;
    }
    if ((part.kind === "position" ? part.offset : protocol.endOfSavedSharePartition(part)) > end) {
      warn(`group ${part.group} is beyond the end of ${name}, and is restored at offset ${end}`);
    }
    if (part.kind === "position") yield { ...part, offset: Math.min(part.offset, end) };
    else if (part.kind === "work_lane" || part.first < end) yield clipJobs(part, end);
  }
}

function clipJobs<SharePartition extends SavedSharePartition>(
  sharePartition: SharePartition,
  end: number,
): SharePartition {
  const jobs: SavedSharePartition["jobs"][number][] = [];
  let offset = sharePartition.first;
  for (const span of sharePartition.jobs) {
    if (offset < end) jobs.push({ ...span, count: Math.min(span.count, end - offset) });
    offset += span.count;
  }
  return { ...sharePartition, first: Math.min(sharePartition.first, end), jobs };
}

/** Splits a work group's state in one partition into one or more pages of at most `spans` spans. */
export function pagesOf(sharePartition: SavedSharePartition, spans: number): SavedSharePartition[] {
  const pages: SavedSharePartition[] = [];
  for (
    let at = 0, first = sharePartition.first;
    at === 0 || at < sharePartition.jobs.length;
    at += spans
  ) {
    const page = { ...sharePartition, first, jobs: sharePartition.jobs.slice(at, at + spans) };
    pages.push(page);
    first = protocol.endOfSavedSharePartition(page);
  }
  return pages;
}

function whyStoreIsRejected({ file, store, cluster }: BackupSummary): string | null {
  if (store === null) return null;
  if (revisionAfterLoss(store.revision, 0) > MAX_SKIPPED_REVISION) {
    return "the revision of its key-value store is too high";
  }
  for (const entries of store.keys > 0 ? pagesOfKeys(file) : []) {
    const step = {
      op: "load",
      restoreId: restoreIdOf(cluster),
      first: store.keys,
      entries,
    } as const;
    const reason = whyOversized(restoreKeysMethod, { raftGroupId: "p/1/0", epoch: 1, step });
    if (reason !== null) return reason;
  }
  return null;
}

function whyTooLarge({ users, offsets }: BackupSummary, partitions: number): string | null {
  for (const [label, { end }] of offsets) {
    if (end > MAX_OFFSET) return `the offsets of ${label} are too high`;
  }
  if (partitions > limits.partitions) {
    return `it has more than ${groupedNumber(limits.partitions)} partitions, the maximum for a ` +
      "cluster";
  }
  if (users.length > limits.users) return `it has more than ${counted(limits.users, "user")}`;
  if (new Set(users.map(({ name }) => name)).size < users.length) {
    return "it contains the same user twice";
  }
  const isAdmin = ({ grants }: UserRecord) => grants.some(isClusterAdmin);
  return users.length === 0 || users.some(isAdmin) ? null : "none of its users is an administrator";
}

/**
 * Returns the reason that a server would reject a step's requests, or null if the requests are
 * acceptable.
 */
function whyRejected(step: Step): string | null {
  const route = { raftGroupId: "p/1/0", epoch: 1 };
  switch (step.kind) {
    case "topic":
      return whyInvalidTopic(step.request) ??
        whyOversized(protocol.createClosedTopicMethod, step.request, limits.entryBytes);
    // Any valid batch fits into a request, and so does a piece of a value.
    case "batches":
    case "start":
    case "values":
      return null;
    case "ids":
      return whyOversized(protocol.restoreIdsMethod, { ...route, ...step });
    case "ages":
      return whyOversized(protocol.restoreAgesMethod, { ...route, ...step });
    case "jobs":
      return whyOversized(protocol.restoreJobsMethod, { ...route, ...step.request });
    case "failures":
      return whyOversized(protocol.restoreFailuresMethod, { ...route, ...step.request });
    case "results":
      return whyOversized(protocol.restoreResultsMethod, { ...route, ...step.request });
    case "steps": {
      const problem = problemOfPage(step.request.page);
      if (problem !== null) return `in group ${step.request.page.group}, ${problem}`;
      return whyOversized(protocol.restoreStepsMethod, { ...route, ...step.request });
    }
    case "positions": {
      const oversized = step.committedOffsets
        .find(({ metadata }) => utf8(metadata ?? "").length > limits.offsetMetadataBytes);
      return oversized ? `the offset metadata of group ${oversized.group} is too long` : null;
    }
    case "schedule": {
      const reason = protocol.whyScheduleIsTooLarge(step.request.definition);
      return reason && `schedule ${step.request.name} is too large: ${reason}`;
    }
    case "origin":
      return whyOversized(protocol.recordOriginMethod, step.request);
    case "users":
      return whyOversized(protocol.stageUsersMethod, step.request);
    case "open":
      return whyOversized(protocol.openRestoreMethod, step.request);
  }
}

function whyInvalidTopic(
  { name, partitions, options }: RequestOf<typeof protocol.createClosedTopicMethod>,
): string | null {
  if (name === protocol.COORDINATOR_TOPIC) return `the name of its topic ${name} is reserved`;
  if (partitions < 1 || partitions > limits.topicPartitions) {
    return `topic ${name} has ${counted(partitions, "partition")}`;
  }
  const areOptionsWithinLimits = options.length <= limits.topicOptions &&
    options.every(({ value }) => value.length <= limits.optionCharacters);
  return areOptionsWithinLimits ? null : `the settings of topic ${name} exceed the limits`;
}

function whyOversized<Request>(
  { name, request: codec }: protocol.Method<Request, unknown>,
  request: Request,
  maxBytes: number = limits.entryBytes,
): string | null {
  const encoded = codec.encode(request);
  const fits = pack(encoded).length + ENVELOPE.bytes <= maxBytes &&
    countValues(encoded) + ENVELOPE.values <= limits.clientFrameValues;
  return fits ? null : `a ${name} request would be larger than servers accept`;
}

function countValues(value: Packable): number {
  if (!Array.isArray(value)) return 1;
  return value.reduce((sum: number, item: Packable) => sum + countValues(item), 1);
}
