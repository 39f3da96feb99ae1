/**
 * The planner of restores: turns a backup file into the requests that restore it. A restore sends
 * these requests. `backup` and `restore --check` encode the same requests against the limits of
 * servers, so a file that passes the check can be restored.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { pack, type Packable } from "../../base/msgpack.ts";
import { utf8 } from "../../base/bytes.ts";
import { readBatchHeader } from "../../queue/batch/batch_header.ts";
import { endOffsetOf } from "../../queue/batch/batch_reader.ts";
import type { PartitionRequest } from "../../queue/client/access.ts";
import { isClusterAdmin } from "../../queue/metadata/users.ts";
import * as protocol from "../../queue/protocol/mod.ts";
import type { RequestOf, SavedLane, UserRecord, WorkSettings } from "../../queue/protocol/mod.ts";
import { counted, groupedNumber } from "../cli/units.ts";
import { clipBatch } from "./backup_batches.ts";
import { type Part, readBackup } from "./backup_file.ts";
import type { Position } from "./backup_source.ts";
import { nameOf } from "./log_position.ts";
import { type BackupSummary, checkWhole, restoreIdOf } from "./restore_summary.ts";

/** How much one request of a restore carries. Tests shrink these. */
export interface RestoreLimits {
  /** A single batch may be larger. */
  readonly requestBytes: number;
  readonly requestBatches: number;
  readonly pageSpans: number;
  readonly pageUsers: number;
}

export const RESTORE_LIMITS: RestoreLimits = {
  requestBytes: 1024 * 1024,
  requestBatches: 2_000,
  pageSpans: protocol.PAGE_SPANS,
  // So many users with the most and longest grants fit into one log entry.
  pageUsers: 12,
};

/** The highest offset that a partition accepts from a restore. */
const MAX_OFFSET = 2 ** 52;
/** Room for the envelope of a request in its frame or log entry. */
const ENVELOPE = { bytes: 4_096, values: 64 };

type Routed<Method> = Omit<RequestOf<Method>, keyof PartitionRequest>;

/** Steps of one kind follow each other, in the order of this list. */
export type Step =
  | { readonly kind: "topic"; readonly request: RequestOf<typeof protocol.createClosedTopicMethod> }
  | BatchesStep
  | { readonly kind: "jobs"; readonly request: Routed<typeof protocol.restoreJobsMethod> }
  | { readonly kind: "positions"; readonly positions: readonly Position[] }
  | { readonly kind: "users"; readonly request: RequestOf<typeof protocol.stageUsersMethod> }
  | { readonly kind: "open"; readonly request: RequestOf<typeof protocol.openRestoreMethod> };

export interface BatchesStep {
  readonly kind: "batches";
  readonly topic: string;
  readonly partition: number;
  readonly request: Routed<typeof protocol.restoreBatchesMethod>;
  readonly messages: number;
  readonly bytes: number;
}

export interface CheckedBackup extends BackupSummary {
  /** How many messages a restore writes. */
  readonly messages: number;
  readonly warnings: readonly string[];
}

/** Reads a whole backup. Throws `corrupt` or `invalid_argument` if a restore would fail. */
export function checkRestorable(file: string, sizes = RESTORE_LIMITS): CheckedBackup {
  const summary = checkWhole(file);
  const warnings = new Set<string>();
  if (!summary.cluster.withData) {
    warnings.add(
      "this backup holds no messages, committed offsets or job states, only the settings of " +
        "topics and work groups, and users; `trilog cluster backup --with-data` includes them",
    );
  }
  const partitions = summary.topics.reduce((sum, topic) => sum + topic.partitions, 0);
  if (partitions > limits.usualPartitions) {
    warnings.add(`a restore needs managers with --max-partitions ${partitions} or more`);
  }
  const refuse = (reason: string | null) => {
    if (reason !== null) {
      throw new TrilogError("invalid_argument", `Cannot restore ${file}: ${reason}`);
    }
  };
  refuse(whyTooLarge(summary, partitions));
  let messages = 0;
  for (const step of planRestore(summary, sizes, (text) => warnings.add(text))) {
    refuse(whyRejected(step));
    if (step.kind === "batches") messages += step.messages;
  }
  return { ...summary, messages, warnings: [...warnings] };
}

export function* planRestore(
  summary: BackupSummary,
  sizes: RestoreLimits,
  warn: (text: string) => void = () => {},
): Generator<Step, void, undefined> {
  const restoreId = restoreIdOf(summary.cluster);
  for (const { topic: name, partitions, options, retentionBytes, retentionMs } of summary.topics) {
    const settings = { retentionBytes, retentionMs };
    const request = { restoreId, name, partitions, settings, options: options ?? [] };
    yield { kind: "topic", request };
  }
  const packer = new BatchPacker(sizes);
  const positions: Position[] = [];
  const groups = new Map<string, WorkSettings>();
  const withJobs = new Set<string>();
  for (const part of restorableParts(summary, warn)) {
    yield* packer.take(part);
    if (part.kind === "position") positions.push(part);
    if (part.kind === "work_group") groups.set(part.group, part.settings);
    if (part.kind !== "work_lane" && part.kind !== "work_page") continue;
    const { group } = part;
    withJobs.add(group);
    for (const page of pagesOf(part, sizes.pageSpans)) {
      yield { kind: "jobs", request: { group, settings: groups.get(group)!, page } };
    }
  }
  for (const [group, settings] of groups) {
    if (!withJobs.has(group)) yield { kind: "jobs", request: { group, settings, page: null } };
  }
  for (const own of Map.groupBy(positions, ({ group, topic }) => `${group} ${topic}`).values()) {
    yield { kind: "positions", positions: own };
  }
  const { users, topics } = summary;
  for (let at = 0; at < users.length; at += sizes.pageUsers) {
    yield { kind: "users", request: { restoreId, users: users.slice(at, at + sizes.pageUsers) } };
  }
  yield { kind: "open", request: { restoreId, topics: topics.length, users: users.length } };
}

/**
 * The parts of a backup as a restore applies them. Batches do not overlap and begin at their
 * partition's start. No group is ahead of its partition's end, where it would skip new messages.
 */
export function* restorableParts(
  { file, offsets }: BackupSummary,
  warn: (text: string) => void = () => {},
): Generator<Part, void, undefined> {
  const nextOffsets = new Map<string, number>();
  for (const part of readBackup(file)) {
    if (!("partition" in part) || part.kind === "partition") {
      yield part;
      continue;
    }
    const name = nameOf(part);
    const { start, end } = offsets.get(name) ?? { start: 0, end: 0 };
    if (part.kind === "batch") {
      const bytes = clipBatch(part.bytes, nextOffsets.get(name) ?? start);
      if (bytes === null) continue;
      nextOffsets.set(name, endOffsetOf(bytes));
      yield { ...part, bytes };
      continue;
    }
    if ((part.kind === "position" ? part.offset : protocol.endOfSavedLane(part)) > end) {
      warn(`group ${part.group} is beyond the end of ${name}, and is restored at offset ${end}`);
    }
    if (part.kind === "position") yield { ...part, offset: Math.min(part.offset, end) };
    else if (part.kind === "work_lane" || part.first < end) yield clipJobs(part, end);
  }
}

function clipJobs<Lane extends SavedLane>(lane: Lane, end: number): Lane {
  const jobs: SavedLane["jobs"][number][] = [];
  let offset = lane.first;
  for (const span of lane.jobs) {
    if (offset < end) jobs.push({ ...span, count: Math.min(span.count, end - offset) });
    offset += span.count;
  }
  return { ...lane, first: Math.min(lane.first, end), jobs };
}

/** A work group's state in one partition, in at least one page of at most `spans` spans. */
export function pagesOf(lane: SavedLane, spans: number): SavedLane[] {
  const pages: SavedLane[] = [];
  for (let at = 0, first = lane.first; at === 0 || at < lane.jobs.length; at += spans) {
    const page = { ...lane, first, jobs: lane.jobs.slice(at, at + spans) };
    pages.push(page);
    first = protocol.endOfSavedLane(page);
  }
  return pages;
}

/** Packs the consecutive batches of a partition into requests. */
class BatchPacker {
  private readonly ends = new Map<string, number>();
  private place = { topic: "", partition: 0 };
  private batches: Uint8Array[] = [];
  private bytes = 0;

  constructor(private readonly sizes: RestoreLimits) {}

  *take(part: Part): Generator<BatchesStep, void, undefined> {
    if (part.kind !== "batch" && part.kind !== "partition") return yield* this.flush();
    if (nameOf(part) !== nameOf(this.place)) yield* this.flush();
    this.place = { topic: part.topic, partition: part.partition };
    if (part.kind === "partition") return yield* this.flush(part.endOffset);
    const { requestBytes, requestBatches } = this.sizes;
    const isFull = this.batches.length >= requestBatches ||
      this.bytes + part.bytes.length > requestBytes;
    if (isFull) yield* this.flush();
    this.batches.push(part.bytes);
    this.bytes += part.bytes.length;
  }

  private *flush(leastEnd = 0): Generator<BatchesStep, void, undefined> {
    const { place, batches, bytes } = this;
    const after = this.ends.get(nameOf(place)) ?? 0;
    const endOffset = Math.max(leastEnd, batches.length > 0 ? endOffsetOf(batches.at(-1)!) : 0);
    if (endOffset <= after) return;
    this.ends.set(nameOf(place), endOffset);
    this.batches = [];
    this.bytes = 0;
    const messages = batches.reduce((sum, batch) => sum + readBatchHeader(batch).count, 0);
    yield { kind: "batches", ...place, request: { after, batches, endOffset }, messages, bytes };
  }
}

function whyTooLarge({ users }: BackupSummary, partitions: number): string | null {
  if (partitions > limits.partitions) {
    return `it has more than the ${groupedNumber(limits.partitions)} partitions of a cluster`;
  }
  if (users.length > limits.users) return `it has more than ${counted(limits.users, "user")}`;
  if (new Set(users.map(({ name }) => name)).size < users.length) return "it names a user twice";
  const isAdmin = ({ grants }: UserRecord) => grants.some(isClusterAdmin);
  return users.length === 0 || users.some(isAdmin) ? null : "none of its users is an administrator";
}

/** Why a server would reject the requests of a step; null if it would not. */
function whyRejected(step: Step): string | null {
  const route = { groupId: "p/1/0", epoch: 1 };
  switch (step.kind) {
    case "topic":
      return whyInvalidTopic(step.request) ??
        whyOversized(protocol.createClosedTopicMethod, step.request, limits.entryBytes);
    case "batches": {
      if (step.request.endOffset > MAX_OFFSET) return `the offsets of ${nameOf(step)} are too high`;
      const request = { ...route, ...step.request };
      return whyOversized(protocol.restoreBatchesMethod, request, limits.clientFrameBytes);
    }
    case "jobs":
      return whyOversized(protocol.restoreJobsMethod, { ...route, ...step.request });
    case "positions": {
      const long = step.positions
        .find(({ metadata }) => utf8(metadata ?? "").length > limits.offsetMetadataBytes);
      return long ? `the offset metadata of group ${long.group} is too long` : null;
    }
    case "users":
      return whyOversized(protocol.stageUsersMethod, step.request);
    case "open":
      return whyOversized(protocol.openRestoreMethod, step.request);
  }
}

function whyInvalidTopic(
  { name, partitions, options }: RequestOf<typeof protocol.createClosedTopicMethod>,
): string | null {
  if (name === protocol.HOMES_TOPIC) return `the name of its topic ${name} is reserved`;
  if (partitions < 1 || partitions > limits.topicPartitions) {
    return `topic ${name} has ${counted(partitions, "partition")}`;
  }
  const fit = options.length <= limits.topicOptions &&
    options.every(({ value }) => value.length <= limits.optionCharacters);
  return fit ? null : `the settings of topic ${name} exceed the limits`;
}

function whyOversized<Request>(
  { name, request: codec }: protocol.Method<Request, unknown>,
  request: Request,
  maxBytes: number = limits.entryBytes,
): string | null {
  const encoded = codec.encode(request);
  const fits = pack(encoded).length + ENVELOPE.bytes <= maxBytes &&
    countValues(encoded) + ENVELOPE.values <= limits.clientFrameValues;
  return fits ? null : `a request ${name} would be larger than servers accept`;
}

function countValues(value: Packable): number {
  if (!Array.isArray(value)) return 1;
  return value.reduce((sum: number, item: Packable) => sum + countValues(item), 1);
}
