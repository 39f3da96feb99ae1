/**
 * Reads a cluster below feature level 3, which cannot take a consistent cut. Groups are read first,
 * and each partition is then copied up to the end that it has at that time.
 */

import { sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { SECOND_LEVEL } from "../../base/levels.ts";
import { readBatchHeader } from "../../queue/batch/batch_header.ts";
import { endOffsetOf } from "../../queue/batch/batch_reader.ts";
import type { Client } from "../../queue/client/client.ts";
import { groupPositions } from "../../queue/client/group_offsets.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import { type SavedWork, saveWork, workGroups } from "../../queue/client/work_groups.ts";
import {
  committedOffsetMethod,
  describeGroupMethod,
  listGroupsMethod,
  type TopicMetadata,
} from "../../queue/protocol/mod.ts";
import { clipBatch } from "./backup_batches.ts";
import {
  BACKUP_LIMITS,
  type BackupContext,
  type BackupSource,
  type Position,
  unlessDeleted,
} from "./backup_source.ts";
import { mapConcurrently } from "./concurrency.ts";

const REQUEST_MS = 10_000;
const FETCH_MS = 30_000;
const POLL_MS = 200;
const CONCURRENT_REQUESTS = 64;

export async function readWithoutCut(context: BackupContext, level: number): Promise<BackupSource> {
  const { client, writer, progress } = context;
  // Before the data: a group's offset is never beyond what is backed up of a partition.
  const positions = await allPositions(client);
  const works = await allWork(client);
  const metadata = await client.refresh();
  if (level >= SECOND_LEVEL) await waitForTransactions(context, metadata.topics);
  return {
    metadata,
    positions: positions.map((position) => ({ ...position, metadata: null })),
    works,
    copyTopic: (topic, isCompacted) => copyTopic(client, writer, progress, topic, isCompacted),
  };
}

/**
 * Readers stop at the first open transaction, so the copy would omit everything behind it. This
 * waits until each partition's stable offset has passed the end that the partition has now.
 */
async function waitForTransactions(
  { client, warn }: BackupContext,
  topics: readonly TopicMetadata[],
): Promise<void> {
  const places = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition }))
  );
  // At this level, only the response about a group's offset has the end behind open transactions.
  const request = { group: "trilog-backup", born: 0 };
  const bounds = { deadlineMs: FETCH_MS };
  const ends = await mapConcurrently(places, CONCURRENT_REQUESTS, async (place) => {
    const { topic, partition } = place;
    const asked = client.partitionRequest(topic, partition, committedOffsetMethod, request, bounds);
    return { ...place, end: (await unlessDeleted(asked))?.endOffset ?? 0 };
  });
  await mapConcurrently(ends, CONCURRENT_REQUESTS, async ({ topic, partition, end }) => {
    const reads = new PartitionReads(client, { topic, partition }, () => bounds);
    const isStable = async () => (await unlessDeleted(reads.offset("latest")) ?? end) >= end;
    if (await isStable()) return;
    warn(
      `waiting for an open transaction in ${topic}/${partition}; below feature level 3 a backup ` +
        "can hold a part of a transaction that commits while the backup runs",
    );
    while (!await isStable()) await sleep(client.clock, POLL_MS);
  });
}

/** Work groups, with how far each has come. */
async function allWork(client: Client): Promise<SavedWork[]> {
  const names = (await workGroups(client)).map(({ group }) => group);
  const found = await Promise.all(names.map((group) => saveWork(client, group)));
  return found.filter((work) => work !== null);
}

type Committed = Omit<Position, "metadata">;

/** Offsets that consumer groups have committed. */
export async function allPositions(client: Client): Promise<Committed[]> {
  const request = { consistency: "linearizable" } as const;
  const { groups } = await client.managers.request(listGroupsMethod, request, REQUEST_MS);
  const positions: Committed[] = [];
  for (const { name } of groups) positions.push(...await positionsOf(client, name));
  return positions;
}

/** Groups and topics may be deleted while the others are asked about. */
async function positionsOf(client: Client, group: string): Promise<Committed[]> {
  for (;;) {
    try {
      const described = await client.managers.request(describeGroupMethod, { group }, REQUEST_MS);
      const present = new Set((await client.refresh()).topics.map((topic) => topic.name));
      // A group may still name a topic that was deleted.
      const topics = described.group.topics.filter((topic) => present.has(topic));
      const standing = { ...described, group: { ...described.group, topics } };
      return (await groupPositions(client, standing)).flatMap(({ topic, partition, committed }) =>
        committed === null ? [] : [{ group, topic, partition, offset: committed }]
      );
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "no_such_group") return [];
      if (code !== "no_such_topic") throw thrown;
    }
  }
}

/**
 * Copies what the partitions of a topic hold now. One that is deleted meanwhile stays in the backup
 * as far as it was copied: others do not depend on it.
 */
export async function copyTopic(
  client: Client,
  writer: BackupContext["writer"],
  progress: BackupContext["progress"],
  { name, partitions }: Pick<TopicMetadata, "name" | "partitions">,
  isCompacted = false,
): Promise<void> {
  try {
    for (const { partition } of partitions) {
      await copyPartition({ client, writer, progress }, name, partition, isCompacted);
    }
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
  }
}

async function copyPartition(
  { client, writer, progress }: Pick<BackupContext, "client" | "writer" | "progress">,
  topic: string,
  partition: number,
  isCompacted: boolean,
): Promise<void> {
  let endOffset = await client.offset(topic, partition, "latest");
  let startOffset = await client.offset(topic, partition, "earliest");
  const reads = new PartitionReads(client, { topic, partition }, () => ({ deadlineMs: FETCH_MS }));
  for (let next = startOffset; next < endOffset;) {
    const fetched = await fetchFrom(reads, next);
    if (fetched === null) {
      next = startOffset = await client.offset(topic, partition, "earliest");
      continue;
    }
    // Compaction may have deleted a value in favour of a later one, which the copy must then reach.
    if (isCompacted) endOffset = Math.max(endOffset, fetched.endOffset);
    if (fetched.batches.length === 0) break;
    for (const batch of fetched.batches) {
      const bytes = clipBatch(batch, next, endOffset);
      next = Math.max(next, endOffsetOf(batch));
      if (bytes === null) continue;
      writer.add({ kind: "batch", topic, partition, bytes });
      progress.add(readBatchHeader(bytes).count, bytes.length);
    }
  }
  endOffset = Math.max(startOffset, endOffset);
  writer.add({ kind: "partition", topic, partition, startOffset, endOffset });
}

/** Stored batches from `offset` on; null where retention has just dropped them. */
async function fetchFrom(reads: PartitionReads, offset: number) {
  try {
    return await reads.fetch(offset, BACKUP_LIMITS.fetchBytes, { isolation: "linearizable" });
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.code === "offset_out_of_range") return null;
    throw error;
  }
}
