/**
 * This module reads a cluster below feature level 3 for a backup. Such a cluster cannot provide a
 * consistent snapshot (a *cut*). The module reads the groups first, and then copies each partition
 * up to the end offset that the partition has when its copy begins.
 */

import { sleep } from "../../../base/time/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { TRANSACTIONS_LEVEL } from "../../../base/stored_levels.ts";
import { readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { endOffsetOf } from "../../../protocol/batch/batch_reader.ts";
import type { Client } from "../../../client/client.ts";
import { groupProgress } from "../../../client/consumer/group_offsets.ts";
import { PartitionReads } from "../../../client/consumer/partition_reads.ts";
import { type SavedWork, saveWork, workGroups } from "../../../client/jobs/work_groups.ts";
import {
  committedOffsetMethod,
  describeGroupMethod,
  listGroupsMethod,
  type TopicMetadata,
} from "../../../protocol/mod.ts";
import { clipBatch } from "../backup_batches.ts";
import {
  BACKUP_LIMITS,
  type BackupContext,
  type BackupSource,
  type SavedOffset,
  unlessDeleted,
} from "../backup_source.ts";
import { mapConcurrently } from "../concurrency.ts";

const REQUEST_MS = 10_000;
const FETCH_MS = 30_000;
const POLL_MS = 200;
const CONCURRENT_REQUESTS = 64;

export async function readWithoutCut(context: BackupContext, level: number): Promise<BackupSource> {
  const { client, writer, progress } = context;
  // Groups are read before messages, so that no committed offset is beyond the messages in the
  // backup.
  const committedOffsets = await allCommittedOffsets(client);
  const workGroupStates = await readAllWorkGroups(client);
  const metadata = await client.refresh();
  if (level >= TRANSACTIONS_LEVEL) await waitForTransactions(context, metadata.topics);
  return {
    metadata,
    committedOffsets: committedOffsets.map((committedOffset) => ({
      ...committedOffset,
      metadata: null,
    })),
    workGroupStates,
    copyTopic: (topic, isCompacted) => copyTopic(client, writer, progress, topic, isCompacted),
  };
}

/**
 * Waits until the last stable offset of each partition has reached the partition's current end.
 * Readers stop at the first open transaction, so the copy would otherwise omit all later messages.
 */
async function waitForTransactions(
  { client, warn }: BackupContext,
  topics: readonly TopicMetadata[],
): Promise<void> {
  const topicPartitions = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition }))
  );
  // At this feature level, only the response to a committed-offset request reports an end offset
  // that includes open transactions. Only that field is used, so the group's name and the
  // generation in which it was created (`born`) are placeholders.
  const request = { group: "trilog-backup", born: 0 };
  const requestOptions = { deadlineMs: FETCH_MS };
  const endOffsets = await mapConcurrently(
    topicPartitions,
    CONCURRENT_REQUESTS,
    async (topicPartition) => {
      const { topic, partition } = topicPartition;
      const response = client.partitionRequest(
        topic,
        partition,
        committedOffsetMethod,
        request,
        requestOptions,
      );
      return { ...topicPartition, end: (await unlessDeleted(response))?.endOffset ?? 0 };
    },
  );
  await mapConcurrently(endOffsets, CONCURRENT_REQUESTS, async ({ topic, partition, end }) => {
    const partitionReads = new PartitionReads(client, { topic, partition }, () => requestOptions);
    const isStable = async () =>
      (await unlessDeleted(partitionReads.offset("latest")) ?? end) >= end;
    if (await isStable()) return;
    warn(
      `waiting for an open transaction in ${topic}/${partition}; below feature level 3 a backup ` +
        "can hold a part of a transaction that commits while the backup runs",
    );
    while (!await isStable()) await sleep(client.clock, POLL_MS);
  });
}

/** Returns all work groups with their job states. */
async function readAllWorkGroups(client: Client): Promise<SavedWork[]> {
  const names = (await workGroups(client)).map(({ group }) => group);
  const savedGroups = await Promise.all(names.map((group) => saveWork(client, group)));
  return savedGroups.filter((work) => work !== null);
}

type CommittedOffset = Omit<SavedOffset, "metadata">;

/** Returns the committed offsets of all consumer groups. */
export async function allCommittedOffsets(client: Client): Promise<CommittedOffset[]> {
  const request = { consistency: "linearizable" } as const;
  const { groups } = await client.managers.request(listGroupsMethod, request, REQUEST_MS);
  const committedOffsets: CommittedOffset[] = [];
  for (const { name } of groups) committedOffsets.push(...await committedOffsetsOf(client, name));
  return committedOffsets;
}

/**
 * Returns a group's committed offsets. It tolerates the concurrent deletion of the group or its
 * topics.
 */
async function committedOffsetsOf(client: Client, group: string): Promise<CommittedOffset[]> {
  for (;;) {
    try {
      const described = await client.managers.request(describeGroupMethod, { group }, REQUEST_MS);
      return (await groupProgress(client, described)).flatMap((
        { topic, partition, committed },
      ) => committed === null ? [] : [{ group, topic, partition, offset: committed }]);
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "no_such_group") return [];
      if (code !== "no_such_topic") throw thrown;
    }
  }
}

/**
 * Copies the current messages of a topic. If the topic is deleted during the copy, the backup keeps
 * the part already copied, because no other topic depends on it.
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
  const partitionReads = new PartitionReads(
    client,
    { topic, partition },
    () => ({ deadlineMs: FETCH_MS }),
  );
  for (let nextOffset = startOffset; nextOffset < endOffset;) {
    const fetched = await fetchFrom(partitionReads, nextOffset);
    if (fetched === null) {
      nextOffset = startOffset = await client.offset(topic, partition, "earliest");
      continue;
    }
    // During the copy, compaction may delete a message because a later message has the same key.
    // The end offset is therefore extended, so that the copy includes the later message.
    if (isCompacted) endOffset = Math.max(endOffset, fetched.endOffset);
    if (fetched.batches.length === 0) break;
    for (const batch of fetched.batches) {
      const bytes = clipBatch(batch, nextOffset, endOffset);
      nextOffset = Math.max(nextOffset, endOffsetOf(batch));
      if (bytes === null) continue;
      writer.add({ kind: "batch", topic, partition, bytes });
      progress.add(readBatchHeader(bytes).count, bytes.length);
    }
  }
  endOffset = Math.max(startOffset, endOffset);
  writer.add({ kind: "partition", topic, partition, startOffset, endOffset });
}

/**
 * Fetches stored batches starting at `offset`. Returns null if retention has just deleted that
 * offset.
 */
async function fetchFrom(partitionReads: PartitionReads, offset: number) {
  try {
    return await partitionReads.fetch(offset, BACKUP_LIMITS.fetchBytes, {
      isolation: "linearizable",
    });
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.code === "offset_out_of_range") return null;
    throw error;
  }
}
