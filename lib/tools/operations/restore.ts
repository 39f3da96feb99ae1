/** What a backup has, in a cluster that has none of it: for `trilog cluster restore`. */

import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, notYet } from "../../base/levels.ts";
import { systemClock } from "../../base/system_clock.ts";
import { type BatchHeader, readBatchHeader } from "../../queue/batch/batch_header.ts";
import { recordsOf, validateStored } from "../../queue/batch/batch_reader.ts";
import type { Compression } from "../../queue/batch/compression.ts";
import { Progress } from "../cli/progress.ts";
import type { Client } from "../../queue/client/client.ts";
import type { TopicPartition } from "../../queue/client/consumer_options.ts";
import type { Producer } from "../../queue/client/producer.ts";
import { setPositions } from "../../queue/client/group_offsets.ts";
import { restoreWork, type SavedWork } from "../../queue/client/work_groups.ts";
import { LiveBatches } from "../../queue/partition/live_batches.ts";
import { levelMethod } from "../../queue/manager/cluster_level.ts";
import { isClusterAdmin } from "../../queue/metadata/users.ts";
import {
  addUserMethod,
  advanceMethod,
  compactionOf,
  listUsersMethod,
  restoreMethod,
  type SavedLane,
  type UserRecord,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { type Position, report } from "./backup.ts";
import {
  type BackedUpTopic,
  corrupt,
  levelOfBackup,
  type Part,
  readBackup,
} from "./backup_file.ts";
import { nameOf } from "./log_position.ts";
import {
  type Ask,
  makeTopic,
  managerAsker,
  newRequestId,
  ofFirstReleases,
} from "./managers_client.ts";
import { withClient } from "./queue_client.ts";

const REQUEST_MS = 10_000;
/** Of a request to a partition. */
const BOUNDS = { deadlineMs: 30_000 };

/** Makes the topics of a backup, with the messages that are in it. */
export function restoreFrom(
  { flags, args: { file }, terminal, json }: Invocation<QueueFlags, Words<"file">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    // All of it is read before anything is done: half a backup is none.
    const topics = checkWhole(file);
    await refuseTooLow(client, file);
    await refuseExisting(client, topics);
    const progress = new Progress({ terminal, clock: systemClock, verb: "restored", silent: json });
    const restoring = new Restoring(client, progress);
    await progress.during(async () => {
      try {
        for (const part of readBackup(file)) await restoring.take(part);
      } finally {
        await restoring.stop();
      }
    });
    const { messages } = restoring;
    await report({ terminal, json }, "restored", { file, topics: topics.length, messages });
    return exitStatus.done;
  });
}

/** Throws `unsupported_version` where the cluster's level is too low for what is in a backup. */
async function refuseTooLow(client: Client, file: string): Promise<void> {
  const needed = levelOfBackup(file);
  if (needed === FIRST_LEVEL) return;
  const request = { raise: false, deadlineMs: REQUEST_MS };
  const { level } = await client.managers.request(levelMethod, request, REQUEST_MS)
    .catch(ofFirstReleases);
  if (level < needed) throw notYet(`restore ${file}`, "the cluster", level);
}

/**
 * The topics of a backup. Throws `corrupt` unless every part of it is there and concerns a partition
 * of a topic that the file itself has named: nothing else in the cluster is touched.
 */
export function checkWhole(file: string): BackedUpTopic[] {
  const topics: BackedUpTopic[] = [];
  const partitions = new Map<string, number>();
  let messages = 0;
  for (const part of readBackup(file)) {
    if ("partition" in part && part.partition >= (partitions.get(part.topic) ?? 0)) {
      corrupt(file, `it has no topic for ${nameOf(part)}`);
    }
    if (part.kind === "topic") {
      if (partitions.has(part.topic)) corrupt(file, `${part.topic} is in it twice`);
      topics.push(part);
      partitions.set(part.topic, part.partitions);
    }
    if (part.kind === "batch") messages += validateStored(part.bytes).count;
    if (part.kind !== "end") continue;
    if (part.topics === topics.length && part.messages === messages) continue;
    corrupt(file, "its counts do not match");
  }
  return topics;
}

async function refuseExisting(client: Client, topics: readonly BackedUpTopic[]): Promise<void> {
  const present = new Set((await client.refresh()).topics.map((topic) => topic.name));
  const both = topics.filter(({ topic }) => present.has(topic)).map(({ topic }) => topic);
  if (both.length === 0) return;
  const state = `the cluster has ${both.join(", ")} already`;
  throw new TrilogError("topic_exists", `Cannot restore: ${state}`);
}

/** Makes topics and produces messages again, offset by offset. */
export class Restoring {
  messages = 0;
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
    this.messages += count;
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
      this.messages += 1;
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
