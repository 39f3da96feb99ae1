/**
 * This module restores a backup into a cluster below feature level 3. Such a cluster cannot block
 * clients from a topic during a restore. The restore writes like an ordinary producer and cannot be
 * resumed, so a backup that could not be restored completely is refused before anything is written.
 *
 * A `position` part holds a committed offset, and a `work_lane` part holds a work group's job
 * states in one partition.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { levelTooLowError } from "../../../base/levels.ts";
import { RESUMABLE_RESTORES_LEVEL } from "../../../base/stored_levels.ts";
import { Retry } from "../../../base/async/retry.ts";
import { type BatchHeader, readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { recordsOf } from "../../../protocol/batch/batch_reader.ts";
import type { Compression } from "../../../protocol/batch/compression.ts";
import type { Progress } from "../../../terminal/progress.ts";
import type { Client } from "../../../client/client.ts";
import { underlyingRefusal } from "../../../client/connection/unknown_outcomes.ts";
import type { TopicPartition } from "../../../client/consumer/consumer_options.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import { setCommittedOffsets } from "../../../client/consumer/group_offsets.ts";
import { restoreWork, type SavedWork } from "../../../client/jobs/work_groups.ts";
import { LiveBatches } from "../../../partition/live_batches.ts";
import { isClusterAdmin } from "../../../manager/metadata/users.ts";
import {
  addUserMethod,
  advanceMethod,
  compactionOf,
  listUsersMethod,
  restoreMethod,
  type SavedSharePartition,
  type UserRecord,
  whoamiMethod,
} from "../../../protocol/mod.ts";
import { type BackedUpTopic, levelOfBackup, type Part } from "../backup_file.ts";
import type { SavedOffset } from "../backup_source.ts";
import { partitionLabel } from "../../../protocol/topics/partition_label.ts";
import {
  type ManagerCall,
  managerCaller,
  newRequestId,
  requestTopicCreation,
} from "../../shared/managers_client.ts";
import { restorableParts } from "../restore_plan.ts";
import { refuseExisting } from "../restore_resumable.ts";
import type { BackupSummary } from "../restore_summary.ts";

const REQUEST_MS = 10_000;
/** The deadline of a request to a partition. */
const REQUEST_OPTIONS = { deadlineMs: 30_000 };
/**
 * A new cluster of release e70965e8 refuses a compacted batch as `malformed` until its partitions
 * can leave feature level 1, which takes some seconds. The restore retries for this long.
 */
const LEVEL_WAIT_MS = 60_000;
const LEVEL_POLL_MS = 500;
/**
 * The maximum number of job spans (ranges of consecutive jobs with the same state) that fit in one
 * request. A work group's state in one partition is sent in a single request.
 */
const MAX_SPANS = 13_090;

export async function restoreDirectly(
  client: Client,
  backup: BackupSummary,
  level: number,
  progress: Pick<Progress, "add">,
): Promise<void> {
  const { file } = backup;
  const action = `restore ${file}`;
  const needed = levelOfBackup(file);
  if (level < needed) throw levelTooLowError(action, needed, level, "its content");
  if (backup.maxSpans > MAX_SPANS) {
    const feature = "a work group with so many unfinished jobs";
    throw levelTooLowError(action, RESUMABLE_RESTORES_LEVEL, level, feature);
  }
  await refuseExisting(client, backup);
  if (backup.users.length > 1) await refuseAnonymous(client, `${file}`);
  const restoring = new DirectRestore(client, progress);
  try {
    for (const part of restorableParts(backup)) await restoring.applyPart(part);
  } catch (thrown) {
    const { code, message } = toTrilogError(thrown);
    const advice =
      "Below feature level 3 a restore cannot resume: delete its topics and run it again";
    throw new TrilogError(code, `${message}. ${advice}`, { cause: thrown });
  } finally {
    await restoring.stop();
  }
}

/**
 * Throws if the client is anonymous. Once the first user exists, the cluster refuses anonymous
 * clients, so the remaining users could not be added.
 */
async function refuseAnonymous({ managers }: Client, file: string): Promise<void> {
  const { kind } = await managers.request(whoamiMethod, { consistency: "stale" }, REQUEST_MS);
  if (kind !== "anonymous") return;
  const reason = "below feature level 3, only an administrator can restore several users. " +
    "Add one with `trilog user add NAME --admin`, and restore with --user NAME";
  throw new TrilogError("unauthorized", `Cannot restore ${file}: ${reason}`);
}

/** Recreates the topics of a backup, and produces each message at its original offset. */
export class DirectRestore {
  /** The producer, configured with the compression of the batches currently being restored. */
  private producer: Producer;
  private compression: Compression = "none";
  /** The topics for which the producer has been prepared. */
  private readonly preparedTopics = new Set<string>();
  /** The offset of the next message in each partition. */
  private readonly nextOffsets = new Map<string, number>();
  /**
   * The names of the compacted topics. For each partition of these topics, `mergedBatches` holds
   * the batch into which stored batches are being merged.
   */
  private readonly compactedTopics = new Set<string>();
  private readonly mergedBatches = new Map<string, LiveBatches>();
  private readonly committedOffsets: SavedOffset[] = [];
  private readonly workGroupStates = new Map<
    string,
    SavedWork & { readonly sharePartitions: SavedSharePartition[] }
  >();
  private readonly users: UserRecord[] = [];
  private failure: TrilogError | null = null;
  private readonly callManager: ManagerCall;

  constructor(
    private readonly client: Client,
    private readonly progress: Pick<Progress, "add">,
  ) {
    this.producer = client.producer();
    this.callManager = managerCaller(client.managers, REQUEST_MS);
  }

  async applyPart(part: Part): Promise<void> {
    if (part.kind === "topic") await this.createTopic(part);
    if (part.kind === "partition") await this.endPartition(part, part.endOffset);
    if (part.kind === "batch") {
      if (this.compactedTopics.has(part.topic)) await this.mergeBatch(part, part.bytes);
      else await this.produce(part, part.bytes);
    }
    if (part.kind === "position") this.committedOffsets.push(part);
    if (part.kind === "work_group") {
      this.workGroupStates.set(part.group, { ...part, sharePartitions: [] });
    }
    if (part.kind === "work_lane") this.workGroupStates.get(part.group)?.sharePartitions.push(part);
    if (part.kind === "user") this.users.push(part.user);
    if (part.kind !== "end") return;
    await this.flush();
    await this.restoreCommittedOffsets();
    for (const work of this.workGroupStates.values()) await restoreWork(this.client, work);
    await this.addUsers();
  }

  async stop(): Promise<void> {
    await this.producer.stop();
  }

  private async createTopic(topic: BackedUpTopic): Promise<void> {
    const { topic: name, partitions, retentionBytes, retentionMs, options } = topic;
    const settings = { retentionBytes, retentionMs };
    if (compactionOf(options ?? []) !== null) this.compactedTopics.add(name);
    await requestTopicCreation(this.callManager, name, partitions, settings, options);
  }

  /**
   * Restores a batch of a compacted partition. The batch's offsets have gaps, so a producer cannot
   * send it again. Stored batches are merged into larger ones and written directly instead.
   */
  private async mergeBatch(topicPartition: TopicPartition, batch: Uint8Array): Promise<void> {
    const mergedBatches = this.mergedBatches.get(partitionLabel(topicPartition)) ??
      new LiveBatches(() => true, Infinity);
    this.mergedBatches.set(partitionLabel(topicPartition), mergedBatches);
    const fullBatch = mergedBatches.add({ batch, newestMs: 0 });
    if (fullBatch !== null) await this.restoreBatch(topicPartition, fullBatch.batch);
    const { count } = readBatchHeader(batch);
    this.progress.add(count, batch.length);
  }

  private async restoreBatch(
    { topic, partition }: TopicPartition,
    batch: Uint8Array,
  ): Promise<void> {
    const { client } = this;
    const retry = new Retry(client.clock, client.clock.monotonicMs() + LEVEL_WAIT_MS);
    const result = await retry.run(
      () => client.partitionRequest(topic, partition, restoreMethod, { batch }, REQUEST_OPTIONS),
      // A partition accepts the same batch twice, so a lost attempt does no harm.
      (error) => underlyingRefusal(error).code === "malformed" ? LEVEL_POLL_MS : null,
    );
    if (result.kind !== "answered") throw result.error;
    this.nextOffsets.set(partitionLabel({ topic, partition }), result.response.endOffset);
  }

  private async endPartition(topicPartition: TopicPartition, endOffset: number): Promise<void> {
    const last = this.mergedBatches.get(partitionLabel(topicPartition))?.finish() ?? null;
    if (last !== null) await this.restoreBatch(topicPartition, last.batch);
    await this.advanceTo(topicPartition, endOffset);
  }

  /**
   * Switches the producer to the batch's compression. The messages that were already sent are
   * flushed first.
   */
  private async prepareFor({ topic }: TopicPartition, { compression }: BatchHeader): Promise<void> {
    if (compression !== this.compression) {
      await this.flush();
      await this.producer.stop();
      this.compression = compression;
      this.producer = this.client.producer({ compression });
      this.preparedTopics.clear();
    }
    if (this.preparedTopics.has(topic)) return;
    await this.producer.prepare(topic);
    this.preparedTopics.add(topic);
  }

  private async produce(topicPartition: TopicPartition, batch: Uint8Array): Promise<void> {
    const header = readBatchHeader(batch);
    await this.prepareFor(topicPartition, header);
    for (const record of recordsOf(batch)) {
      const { key, value, headers, timestampMs, offset } = record;
      if (offset < this.nextOffsetOf(topicPartition)) continue;
      await this.advanceTo(topicPartition, offset);
      await this.producer.ready();
      const message = { key, value, headers, timestampMs, partition: topicPartition.partition };
      this.producer.enqueue(topicPartition.topic, message, (error, delivery) => {
        this.onDelivery(topicPartition, offset, error, delivery?.offset);
      });
      this.nextOffsets.set(partitionLabel(topicPartition), offset + 1);
    }
    this.progress.add(header.count, batch.length);
    if (this.failure !== null) throw this.failure;
  }

  private onDelivery(
    topicPartition: TopicPartition,
    expectedOffset: number,
    error: TrilogError | null,
    offset?: number,
  ): void {
    if (error === null && offset === expectedOffset) return;
    const reason =
      `the message with offset ${expectedOffset} was stored at offset ${offset}, because ` +
      "another producer writes to the partition";
    this.failure ??= error ??
      new TrilogError(
        "invalid_argument",
        `Cannot restore ${partitionLabel(topicPartition)}: ${reason}`,
      );
  }

  /** Advances the partition's end to `offset`, skipping offsets that have no message. */
  private async advanceTo(topicPartition: TopicPartition, offset: number): Promise<void> {
    if (offset <= this.nextOffsetOf(topicPartition)) return;
    await this.flush();
    await this.client.partitionRequest(
      topicPartition.topic,
      topicPartition.partition,
      advanceMethod,
      { offset },
      REQUEST_OPTIONS,
    );
    this.nextOffsets.set(partitionLabel(topicPartition), offset);
  }

  private async flush(): Promise<void> {
    await this.producer.flush();
    if (this.failure !== null) throw this.failure;
  }

  private async restoreCommittedOffsets(): Promise<void> {
    // A Kafka client may have committed an offset beyond the end of the partition.
    // `setCommittedOffsets` would refuse such an offset, so it is lowered to the end.
    const clamped = this.committedOffsets.map((committedOffset) => {
      return {
        ...committedOffset,
        offset: Math.min(committedOffset.offset, this.nextOffsetOf(committedOffset)),
      };
    });
    const groups = Map.groupBy(clamped, ({ group, topic }) => `${group} ${topic}`);
    for (const [first, ...others] of groups.values()) {
      await setCommittedOffsets(this.client, first.group, first.topic, [first, ...others]);
    }
  }

  /** Adds the users, administrators first. Existing users keep their passwords and permissions. */
  private async addUsers(): Promise<void> {
    if (this.users.length === 0) return;
    const { users } = await this.callManager(listUsersMethod, { consistency: "linearizable" });
    const existingUsers = new Set(users.map(({ name }) => name));
    const missing = this.users.filter(({ name }) => !existingUsers.has(name));
    const adminRank = ({ grants }: UserRecord) => Number(grants.some(isClusterAdmin));
    missing.sort((left, right) => adminRank(right) - adminRank(left));
    for (const { name: user, verifiers, grants } of missing) {
      await this.callManager(addUserMethod, { requestId: newRequestId(), user, verifiers, grants });
    }
  }

  private nextOffsetOf(topicPartition: TopicPartition): number {
    return this.nextOffsets.get(partitionLabel(topicPartition)) ?? 0;
  }
}
