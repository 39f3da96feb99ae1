/**
 * Restores a backup into a cluster below feature level 3, which cannot close topics. It writes as an
 * ordinary producer does, and cannot resume. It refuses at the start what it could not finish.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { notYet } from "../../base/levels.ts";
import { type BatchHeader, readBatchHeader } from "../../queue/batch/batch_header.ts";
import { recordsOf } from "../../queue/batch/batch_reader.ts";
import type { Compression } from "../../queue/batch/compression.ts";
import type { Progress } from "../cli/progress.ts";
import type { Client } from "../../queue/client/client.ts";
import type { TopicPartition } from "../../queue/client/consumer_options.ts";
import type { Producer } from "../../queue/client/producer.ts";
import { setPositions } from "../../queue/client/group_offsets.ts";
import { restoreWork, type SavedWork } from "../../queue/client/work_groups.ts";
import { LiveBatches } from "../../queue/partition/live_batches.ts";
import { isClusterAdmin } from "../../queue/metadata/users.ts";
import {
  addUserMethod,
  advanceMethod,
  compactionOf,
  listUsersMethod,
  restoreMethod,
  type SavedLane,
  type UserRecord,
  whoamiMethod,
} from "../../queue/protocol/mod.ts";
import { type BackedUpTopic, levelOfBackup, type Part } from "./backup_file.ts";
import type { Position } from "./backup_source.ts";
import { nameOf } from "./log_position.ts";
import { type Ask, makeTopic, managerAsker, newRequestId } from "./managers_client.ts";
import { restorableParts } from "./restore_plan.ts";
import { refuseExisting } from "./restore_resumable.ts";
import type { BackupSummary } from "./restore_summary.ts";

const REQUEST_MS = 10_000;
/** Of a request to a partition. */
const BOUNDS = { deadlineMs: 30_000 };
/** A work group's state in one partition travels in one request, whose frame holds no more spans. */
const MAX_SPANS = 13_090;

export async function restoreDirectly(
  client: Client,
  backup: BackupSummary,
  level: number,
  progress: Pick<Progress, "add">,
): Promise<void> {
  const { file } = backup;
  if (level < levelOfBackup(file) || backup.mostSpans > MAX_SPANS) {
    throw notYet(`restore ${file}`, "the cluster", level);
  }
  await refuseExisting(client, backup);
  if (backup.users.length > 1) await refuseAnonymous(client, file);
  const restoring = new Restoring(client, progress);
  try {
    for (const part of restorableParts(backup)) await restoring.take(part);
  } catch (thrown) {
    const { code, message } = toTrilogError(thrown);
    const advice =
      "Below feature level 3 a restore cannot resume: delete its topics, and repeat it";
    throw new TrilogError(code, `${message}. ${advice}`, { cause: thrown });
  } finally {
    await restoring.stop();
  }
}

/** Once the first user exists, a connection without a login could not add the others. */
async function refuseAnonymous({ managers }: Client, file: string): Promise<void> {
  const { kind } = await managers.request(whoamiMethod, { consistency: "stale" }, REQUEST_MS);
  if (kind !== "anonymous") return;
  const reason = "below feature level 3, only an administrator can restore several users. " +
    "Add one with `trilog user add NAME --admin`, and restore with --user NAME";
  throw new TrilogError("unauthorized", `Cannot restore ${file}: ${reason}`);
}

/** Makes topics and produces messages again, offset by offset. */
export class Restoring {
  /** Sends with the compression of the present batches. */
  private producer: Producer;
  private compression: Compression = "none";
  /** Topics that the producer is ready for. */
  private readonly prepared = new Set<string>();
  /** Offset of the next message of each partition. */
  private readonly next = new Map<string, number>();
  /** Topics that are compacted by key, and what is joined of their partitions. */
  private readonly compacted = new Set<string>();
  private readonly joined = new Map<string, LiveBatches>();
  private readonly positions: Position[] = [];
  private readonly works = new Map<string, SavedWork & { readonly lanes: SavedLane[] }>();
  private readonly users: UserRecord[] = [];
  private failure: TrilogError | null = null;
  private readonly ask: Ask;

  constructor(
    private readonly client: Client,
    private readonly progress: Pick<Progress, "add">,
  ) {
    this.producer = client.producer();
    this.ask = managerAsker(client.managers, REQUEST_MS);
  }

  async take(part: Part): Promise<void> {
    if (part.kind === "topic") await this.makeTopic(part);
    if (part.kind === "partition") await this.endPartition(part, part.endOffset);
    if (part.kind === "batch") {
      if (this.compacted.has(part.topic)) await this.join(part, part.bytes);
      else await this.produce(part, part.bytes);
    }
    if (part.kind === "position") this.positions.push(part);
    if (part.kind === "work_group") this.works.set(part.group, { ...part, lanes: [] });
    if (part.kind === "work_lane") this.works.get(part.group)?.lanes.push(part);
    if (part.kind === "user") this.users.push(part.user);
    if (part.kind !== "end") return;
    await this.settle();
    await this.setPositions();
    for (const work of this.works.values()) await restoreWork(this.client, work);
    await this.addUsers();
  }

  async stop(): Promise<void> {
    await this.producer.stop();
  }

  private async makeTopic(topic: BackedUpTopic): Promise<void> {
    const { topic: name, partitions, retentionBytes, retentionMs, options } = topic;
    const settings = { retentionBytes, retentionMs };
    if (compactionOf(options ?? []) !== null) this.compacted.add(name);
    await makeTopic(this.ask, name, partitions, settings, options);
  }

  /** The offsets of a compacted partition have gaps: it gets its batches as they are, joined to large ones. */
  private async join(at: TopicPartition, batch: Uint8Array): Promise<void> {
    const joined = this.joined.get(nameOf(at)) ?? new LiveBatches(() => true, Infinity);
    this.joined.set(nameOf(at), joined);
    const full = joined.add({ batch, newestMs: 0 });
    if (full !== null) await this.restoreBatch(at, full.batch);
    const { count } = readBatchHeader(batch);
    this.progress.add(count, batch.length);
  }

  private async restoreBatch(
    { topic, partition }: TopicPartition,
    batch: Uint8Array,
  ): Promise<void> {
    const { endOffset } = await this.client
      .partitionRequest(topic, partition, restoreMethod, { batch }, BOUNDS);
    this.next.set(nameOf({ topic, partition }), endOffset);
  }

  private async endPartition(at: TopicPartition, endOffset: number): Promise<void> {
    const last = this.joined.get(nameOf(at))?.finish() ?? null;
    if (last !== null) await this.restoreBatch(at, last.batch);
    await this.advanceTo(at, endOffset);
  }

  /** Has the producer compress as the batch was. Its former messages must be stored first. */
  private async prepareFor({ topic }: TopicPartition, { compression }: BatchHeader): Promise<void> {
    if (compression !== this.compression) {
      await this.settle();
      await this.producer.stop();
      this.compression = compression;
      this.producer = this.client.producer({ compression });
      this.prepared.clear();
    }
    if (this.prepared.has(topic)) return;
    await this.producer.prepare(topic);
    this.prepared.add(topic);
  }

  private async produce(at: TopicPartition, batch: Uint8Array): Promise<void> {
    const header = readBatchHeader(batch);
    await this.prepareFor(at, header);
    for (const record of recordsOf(batch)) {
      const { key, value, headers, timestampMs, offset } = record;
      if (offset < this.nextOf(at)) continue;
      await this.advanceTo(at, offset);
      await this.producer.ready();
      const message = { key, value, headers, timestampMs, partition: at.partition };
      this.producer.enqueue(at.topic, message, (error, delivered) => {
        this.delivered(at, offset, error, delivered?.offset);
      });
      this.next.set(nameOf(at), offset + 1);
    }
    this.progress.add(header.count, batch.length);
    if (this.failure !== null) throw this.failure;
  }

  private delivered(
    at: TopicPartition,
    wanted: number,
    error: TrilogError | null,
    offset?: number,
  ): void {
    if (error === null && offset === wanted) return;
    const state = `the message of offset ${wanted} got ${offset}: another producer writes to it`;
    this.failure ??= error ??
      new TrilogError("invalid_argument", `Cannot restore ${nameOf(at)}: ${state}`);
  }

  /** Leaves out the offsets that no message has. */
  private async advanceTo(at: TopicPartition, offset: number): Promise<void> {
    if (offset <= this.nextOf(at)) return;
    await this.settle();
    await this.client.partitionRequest(at.topic, at.partition, advanceMethod, { offset }, BOUNDS);
    this.next.set(nameOf(at), offset);
  }

  private async settle(): Promise<void> {
    await this.producer.flush();
    if (this.failure !== null) throw this.failure;
  }

  private async setPositions(): Promise<void> {
    // Kafka's clients may have committed what lies beyond the end, which is refused here.
    const reachable = this.positions.map((position) => {
      return { ...position, offset: Math.min(position.offset, this.nextOf(position)) };
    });
    const groups = Map.groupBy(reachable, ({ group, topic }) => `${group} ${topic}`);
    for (const [first, ...others] of groups.values()) {
      await setPositions(this.client, first.group, first.topic, [first, ...others]);
    }
  }

  /** Users that the cluster has keep their passwords and rights. Administrators come first. */
  private async addUsers(): Promise<void> {
    if (this.users.length === 0) return;
    const { users } = await this.ask(listUsersMethod, { consistency: "linearizable" });
    const present = new Set(users.map(({ name }) => name));
    const missing = this.users.filter(({ name }) => !present.has(name));
    const administers = ({ grants }: UserRecord) => Number(grants.some(isClusterAdmin));
    missing.sort((left, right) => administers(right) - administers(left));
    for (const { name: user, verifiers, grants } of missing) {
      await this.ask(addUserMethod, { requestId: newRequestId(), user, verifiers, grants });
    }
  }

  private nextOf(at: TopicPartition): number {
    return this.next.get(nameOf(at)) ?? 0;
  }
}
