/**
 * This module makes the first pass over a backup file. It verifies every *part* (a record of the
 * file) and collects the information that the restore planner needs.
 */

import { createHash } from "node:crypto";
import { validationRefusal } from "../../apps/kv/refusals.ts";
import { keyOf } from "../../apps/kv/stored_bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { validateStored } from "../../protocol/batch/batch_reader.ts";
import { LARGEST_LIMITS } from "../../protocol/batch/size_limits.ts";
import {
  endOfSavedSharePartition,
  type UserRecord,
  type WorkSettings,
} from "../../protocol/mod.ts";
import {
  type BackedUpTopic,
  type BackupFile,
  type ByteRange,
  isInOutline,
  type Part,
  PartDecoder,
  PREAMBLE_BYTES,
  readBackup,
  throwCorrupt,
  WHOLE_FILE,
} from "./backup_file.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { decodeIdPage } from "../../partition/id_table.ts";
import { areValidAges } from "../../base/time/message_ages.ts";
import { type JobValue, ValueCheck } from "./restore_values.ts";
import { MessageCounts, type OffsetRange } from "./message_counts.ts";

type PartOf<Kind> = Extract<Part, { kind: Kind }>;

export interface SavedGroup {
  readonly settings: WorkSettings;
  readonly topics: Set<string>;
}

/** The flags that make a restore differ from that of a whole lost cluster. */
export interface RestoreScope {
  readonly isRehearsal?: boolean;
  /** Whether retention continues from the ages in the backup. It is not part of the restore id. */
  readonly keepsAges?: boolean;
  /** Whether job ids are omitted if the servers have no room. It is not part of the restore id. */
  readonly acceptsLoss?: boolean;
  /** Whether a backup that has only settings and users is refused. */
  readonly requiresData?: boolean;
  /** The names of the queues and topics to restore beside those that the cluster has. */
  readonly only?: readonly string[] | undefined;
}

export interface BackupSummary extends RestoreScope {
  readonly file: BackupFile;
  /** The ranges of the file that hold its *outline*, which lacks the batches and large values. */
  readonly outline: readonly ByteRange[];
  /** The position in the file from which the large values are read. */
  readonly valuesFrom: number;
  /** The large values that the servers had lost before the backup. */
  readonly lostValues: readonly JobValue[];
  /** Whether the planner reads only the outline. */
  readonly omitsBatches?: boolean;
  /** The number of messages that a restore writes to each topic. */
  readonly messagesByTopic: ReadonlyMap<string, number>;
  /** The partitions that have batches before their start offset, as `TOPIC/PARTITION`. */
  readonly overtaken: ReadonlySet<string>;
  /** The offsets that the restored batches cover, by `TOPIC/PARTITION`. */
  readonly covered: ReadonlyMap<string, readonly OffsetRange[]>;
  readonly cluster: PartOf<"cluster">;
  /** The key-value store, or null if the file has none. */
  readonly store: PartOf<"store"> | null;
  readonly topics: readonly BackedUpTopic[];
  readonly users: readonly UserRecord[];
  /**
   * The offset range of each partition, by `TOPIC/PARTITION`. Partitions without data in the file
   * are absent.
   */
  readonly offsets: ReadonlyMap<string, { readonly start: number; readonly end: number }>;
  /** The Raft group ids that the partitions had, for the topics whose `origin` the file has. */
  readonly origins: readonly PartOf<"origin">[];
  /** The settings and the topics of each work group, by name. */
  readonly groups: ReadonlyMap<string, SavedGroup>;
  readonly topicsWithoutMessages: ReadonlySet<string>;
  /** The partitions whose ages the file has, as `TOPIC/PARTITION`. */
  readonly partitionsWithAges: ReadonlySet<string>;
}

/**
 * Returns the id under which a backup is restored. The id is the same on every run, so a repeated
 * command can resume the restore, and a command with another scope cannot.
 */
export function restoreIdOf(
  { clusterId, takenAtMs, withData }: PartOf<"cluster">,
  { only, isRehearsal }: RestoreScope = {},
): string {
  const id = `${clusterId.slice(0, 200)}-${takenAtMs}${withData ? "" : "-settings"}`;
  if (only === undefined) return isRehearsal ? `${id}-rehearsal` : id;
  const names = [...new Set(only)].sort().join();
  return `${id}-only-${createHash("sha256").update(names).digest("hex").slice(0, 16)}`;
}

/** Throws `invalid_argument` if the backup lacks the data that the restore requires. */
export function refuseMissingData(
  file: BackupFile,
  { withData }: PartOf<"cluster">,
  { requiresData }: RestoreScope,
): void {
  if (withData || !requiresData) return;
  const reason = "it holds no jobs, messages or keys, only settings and users. To restore just " +
    "those, add --no-with-data";
  throw new TrilogError("invalid_argument", `Cannot restore ${file}: ${reason}`);
}

/** Returns the restore id from the first part of a file. The rest of the file may be damaged. */
export function restoreIdOfFile(file: BackupFile, scope: RestoreScope = {}): string {
  const [first] = readBackup(file);
  return first.kind === "cluster"
    ? restoreIdOf(first, scope)
    : throwCorrupt(file, "it has no cluster header");
}

/**
 * Reads and summarises a whole backup. Throws `corrupt` if a part is missing, or if a part refers
 * to a partition that the file does not define. The second check ensures that a restore writes only
 * to the topics in the file.
 */
export function readSummary(file: BackupFile): BackupSummary {
  const reader = new SummaryReader(file);
  const decoder = new PartDecoder(file);
  const outline: ByteRange[] = [];
  let [from, valuesFrom] = [0, PREAMBLE_BYTES];
  for (const part of readBackup(file, WHOLE_FILE, decoder)) {
    reader.addPart(part);
    const to = decoder.position;
    if (part.kind === "values") valuesFrom = to;
    if (isInOutline(part)) {
      if (outline.at(-1)?.to === from) outline.at(-1)!.to = to;
      else outline.push({ from, to });
    }
    from = to;
  }
  return { ...reader.summary(), outline, valuesFrom };
}

/** Checks parts as they pass. Its `file` is taken to be the outline. */
export class SummaryReader {
  cluster: PartOf<"cluster"> | null = null;
  store: PartOf<"store"> | null = null;
  private keys = 0;
  private lastKey = "";
  readonly topics = new Map<string, BackedUpTopic>();
  readonly users: UserRecord[] = [];
  readonly offsets = new Map<string, { start: number; end: number }>();
  readonly origins: PartOf<"origin">[] = [];
  private readonly topicsWithoutMessages = new Set<string>();
  private readonly partitionsWithAges = new Set<string>();
  private messages = 0;
  private readonly counts = new Map<string, { topic: string; counts: MessageCounts }>();
  /** The offset after that of the last job id in each partition. */
  private readonly idEnds = new Map<string, number>();
  readonly groups = new Map<string, SavedGroup>();
  /** The work group and partition of the last page of jobs, and where that page ended. */
  private jobs = { key: "", end: 0 };
  private readonly groupsWithSteps = new Set<string>();
  /** The partitions that have job states, and the pages of steps, each with its group. */
  private readonly sharePartitions = new Set<string>();
  private readonly stepPages = new Set<string>();
  readonly values: ValueCheck;
  private isAtValues = false;

  constructor(private readonly file: BackupFile) {
    this.values = new ValueCheck(file);
  }

  summary(): BackupSummary {
    const { file, cluster, store, users, offsets, origins, groups } = this;
    if (cluster === null) throwCorrupt(file, "it has no cluster header");
    const { topicsWithoutMessages, partitionsWithAges } = this;
    const [messagesByTopic, overtaken] = [new Map<string, number>(), new Set<string>()];
    const covered = new Map<string, OffsetRange[]>();
    for (const [label, { topic, counts }] of this.counts) {
      const { start } = offsets.get(label)!;
      messagesByTopic.set(topic, (messagesByTopic.get(topic) ?? 0) + counts.messagesFrom(start));
      if (start > counts.from) overtaken.add(label);
      covered.set(label, counts.rangesFrom(start));
    }
    return {
      file,
      outline: WHOLE_FILE,
      valuesFrom: PREAMBLE_BYTES,
      lostValues: [...this.values.lost],
      messagesByTopic,
      overtaken,
      covered,
      cluster,
      store,
      topics: [...this.topics.values()],
      users,
      offsets,
      origins,
      groups,
      topicsWithoutMessages,
      partitionsWithAges,
    };
  }

  addPart(part: Part): void {
    this.requireExpected(part);
    const { file, topics } = this;
    switch (part.kind) {
      case "store":
        if (this.store !== null) throwCorrupt(file, "it contains the key-value store twice");
        return void (this.store = part);
      case "keys":
        return this.addKeys(part);
      case "cluster":
        return void (this.cluster ??= part);
      case "topic":
        if (topics.has(part.topic)) throwCorrupt(file, `it contains topic ${part.topic} twice`);
        return void topics.set(part.topic, part);
      case "batch":
        return this.addBatch(part);
      case "partition": {
        const end = Math.max(part.endOffset, this.offsets.get(partitionLabel(part))?.end ?? 0);
        return void this.offsets.set(partitionLabel(part), {
          start: Math.min(part.startOffset, end),
          end,
        });
      }
      case "ids":
        return this.addIds(part);
      case "ages":
        return this.addAges(part);
      case "omitted":
        return void this.topicsWithoutMessages.add(part.topic);
      case "origin":
        if (part.raftGroupIds.length !== topics.get(part.topic)?.partitions) {
          throwCorrupt(file, `its origin of topic ${part.topic} does not match the topic`);
        }
        return void this.origins.push(part);
      case "work_group":
        if (part.settings.steps) this.groupsWithSteps.add(part.group);
        return void this.groups.set(part.group, { settings: part.settings, topics: new Set() });
      case "work_lane":
      case "work_page":
        return this.addJobs(part);
      case "work_steps":
        return this.addSteps(part);
      case "schedule":
        if (!topics.has(part.topic)) {
          throwCorrupt(file, `it has no topic for schedule ${part.name}`);
        }
        return;
      case "user":
        return void this.users.push(part.user);
      case "value":
        return this.values.addValue(part);
      case "values":
        this.isAtValues = true;
        return this.requireCounts(part);
      case "end":
        this.requireCounts(part);
        return this.values.requireComplete();
    }
  }

  private requireExpected(part: Part): void {
    const { file, topics } = this;
    if ("partition" in part && part.partition >= (topics.get(part.topic)?.partitions ?? 0)) {
      throwCorrupt(file, `it has no topic for ${partitionLabel(part)}`);
    }
    if (part.kind !== "keys" && this.keys !== (this.store?.keys ?? 0)) {
      throwCorrupt(file, "its count of keys does not match its contents");
    }
    if (part.kind !== "end" && this.isAtValues !== (part.kind === "value")) {
      throwCorrupt(file, "its large values do not follow all its other parts");
    }
  }

  private requireCounts({ topics, messages }: PartOf<"values" | "end">): void {
    if (topics === this.topics.size && messages === this.messages) return;
    throwCorrupt(this.file, "its counts of topics and messages do not match its contents");
  }

  private addKeys({ entries }: PartOf<"keys">): void {
    for (const { key, value, revision } of entries) {
      const name = keyOf(key);
      const isValid = validationRefusal(key, value.length, null) === null && name > this.lastKey &&
        revision > 0 && revision <= (this.store?.revision ?? 0);
      this.keys += 1;
      if (!isValid) throwCorrupt(this.file, `key ${this.keys} of its key-value store is invalid`);
      this.lastKey = name;
    }
  }

  private addBatch(part: PartOf<"batch">): void {
    try {
      const header = validateStored(part.bytes, LARGEST_LIMITS);
      const label = partitionLabel(part);
      const { counts } = this.counts
        .getOrInsertComputed(label, () => ({ topic: part.topic, counts: new MessageCounts() }));
      counts.add(part.bytes, header);
      const { start = 0, end = 0 } = this.offsets.get(label) ?? {};
      this.offsets.set(label, { start, end: Math.max(end, counts.to) });
      this.messages += header.count;
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      throwCorrupt(
        this.file,
        `a batch of ${partitionLabel(part)} is invalid: ${errorReason(thrown)}`,
      );
    }
  }

  private addIds(part: PartOf<"ids">): void {
    const label = partitionLabel(part);
    try {
      const from = this.idEnds.get(label) ?? 0;
      const last = decodeIdPage(part.ids, from, this.offsets.get(label)?.end ?? 0).at(-1);
      if (last !== undefined) this.idEnds.set(label, last.offset + 1);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      throwCorrupt(this.file, `the job ids of ${label} are invalid: ${errorReason(thrown)}`);
    }
  }

  private addAges(part: PartOf<"ages">): void {
    const label = partitionLabel(part);
    if (!areValidAges(part.ages, this.offsets.get(label)?.end ?? 0)) {
      throwCorrupt(this.file, `the ages of the messages in ${label} are invalid`);
    }
    this.partitionsWithAges.add(label);
  }

  private addJobs(part: PartOf<"work_lane" | "work_page">): void {
    const key = `${part.group} ${partitionLabel(part)}`;
    const previousPage = part.kind === "work_page" ? this.jobs : { key, end: part.first };
    const end = endOfSavedSharePartition(part);
    const isContiguous = previousPage.key === key && previousPage.end === part.first;
    if (!this.groups.has(part.group) || !isContiguous || !Number.isSafeInteger(end)) {
      throwCorrupt(
        this.file,
        `the jobs of group ${part.group} in ${partitionLabel(part)} are inconsistent`,
      );
    }
    this.jobs = { key, end };
    this.groups.get(part.group)!.topics.add(part.topic);
    this.sharePartitions.add(key);
  }

  private addSteps({ page }: PartOf<"work_steps">): void {
    const { group, topic, number, records } = page;
    const key = `${group} ${topic} ${number}`;
    const hasJobs = ({ partition }: { partition: number }) =>
      this.groupsWithSteps.has(group) &&
      this.sharePartitions.has(`${group} ${partitionLabel({ topic, partition })}`);
    if (!this.topics.has(topic) || this.stepPages.has(key) || !records.every(hasJobs)) {
      throwCorrupt(this.file, `the steps of group ${group} in topic ${topic} are inconsistent`);
    }
    this.stepPages.add(key);
    this.values.addRecords(page);
  }
}
