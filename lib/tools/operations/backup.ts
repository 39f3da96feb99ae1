/** Topics, users and, if wanted, messages, written to a file: for `trilog cluster backup`. */

import { unlessAborted } from "../../base/abort.ts";
import { toTrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { readBatchHeader } from "../../queue/batch/batch_header.ts";
import { Progress } from "../cli/progress.ts";
import { counted } from "../cli/units.ts";
import { printResult, type ResultOutput } from "../cli/terminal.ts";
import type { Client } from "../../queue/client/client.ts";
import { groupPositions } from "../../queue/client/group_offsets.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import { type SavedWork, saveWork, workGroups } from "../../queue/client/work_groups.ts";
import {
  describeGroupMethod,
  listGroupsMethod,
  type TopicMetadata,
  userDirectoryMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { BackupWriter, type Part } from "./backup_file.ts";
import { managerAsker, optionsByTopic } from "./managers_client.ts";
import { withClient } from "./queue_client.ts";

const REQUEST_MS = 10_000;
const FETCH_MS = 30_000;
const FETCH_BYTES = 1024 * 1024;

type BackupFlags = QueueFlags & { readonly overwrite: boolean; readonly withData: boolean };

/** Where the signal ends it, no file is left. */
export function backUpTo(
  { flags, args: { file }, signal, ...output }: Invocation<BackupFlags, Words<"file">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const writer = new BackupWriter(file, flags.overwrite);
    const { terminal, json } = output;
    const silent = json || !flags.withData;
    const progress = new Progress({ terminal, clock: systemClock, verb: "backed up", silent });
    const counts = await progress
      .during(() => unlessAborted(backUp(client, writer, progress, flags.withData), signal))
      .finally(() => writer.abandon());
    if (counts === null) return exitStatus.interrupted;
    await report(output, "backed up", { file, ...counts });
    return exitStatus.done;
  });
}

async function backUp(client: Client, writer: BackupWriter, progress: Progress, withData: boolean) {
  // Before the data: a group's offset is never beyond what is backed up of a partition.
  const positions = withData ? await allPositions(client) : [];
  const works = await allWork(client);
  const options = await optionsByTopic(managerAsker(client.managers, REQUEST_MS));
  const { clusterId, topics, brokers } = await client.refresh();
  writer.add({
    kind: "cluster",
    clusterId,
    takenAtMs: systemClock.wallMs(),
    withData,
    brokers: brokers.map(({ id }) => id),
  });
  for (const topic of topics) {
    const { name, settings, partitions: { length: partitions } } = topic;
    const own = options.get(name) ?? null;
    writer.add({ kind: "topic", topic: name, partitions, ...settings, options: own });
    if (withData) await copyTopic(client, writer, progress, topic);
  }
  const copied = new Set(topics.map(({ name }) => name));
  for (const position of positions) {
    if (copied.has(position.topic)) writer.add({ kind: "position", ...position });
  }
  for (const { group, settings, lanes } of works) {
    writer.add({ kind: "work_group", group, settings });
    for (const lane of withData ? lanes : []) {
      if (copied.has(lane.topic)) writer.add({ kind: "work_lane", group, ...lane });
    }
  }
  const request = { knownVersion: 0, maxWaitMs: 0 };
  const { users } = await client.managers.request(userDirectoryMethod, request, REQUEST_MS);
  for (const user of users ?? []) writer.add({ kind: "user", user });
  const counts = { topics: topics.length, messages: progress.count };
  writer.add({ kind: "end", ...counts });
  writer.finish();
  return counts;
}

export async function report(
  output: ResultOutput,
  verb: string,
  counts: { readonly file: string; readonly topics: number; readonly messages: number },
): Promise<void> {
  const { topics, messages } = counts;
  const text = `${counted(topics, "topic")} and ${counted(messages, "message")} ${verb}`;
  await printResult(output, counts, text);
}

/** Work groups, with how far each has come. */
async function allWork(client: Client): Promise<SavedWork[]> {
  const names = (await workGroups(client)).map(({ group }) => group);
  const found = await Promise.all(names.map((group) => saveWork(client, group)));
  return found.filter((work) => work !== null);
}

export type Position = Omit<Extract<Part, { kind: "position" }>, "kind">;

/** Offsets that consumer groups have committed. */
export async function allPositions(client: Client): Promise<Position[]> {
  const request = { consistency: "linearizable" } as const;
  const { groups } = await client.managers.request(listGroupsMethod, request, REQUEST_MS);
  const positions: Position[] = [];
  for (const { name } of groups) positions.push(...await positionsOf(client, name));
  return positions;
}

/** Groups and topics may be deleted while the others are asked about. */
async function positionsOf(client: Client, group: string): Promise<Position[]> {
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
  writer: Pick<BackupWriter, "add">,
  progress: Pick<Progress, "add">,
  { name, partitions }: Pick<TopicMetadata, "name" | "partitions">,
): Promise<void> {
  try {
    for (const { partition } of partitions) {
      await copyPartition(client, writer, progress, name, partition);
    }
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
  }
}

async function copyPartition(
  client: Client,
  writer: Pick<BackupWriter, "add">,
  progress: Pick<Progress, "add">,
  topic: string,
  partition: number,
): Promise<void> {
  const endOffset = await client.offset(topic, partition, "latest");
  const startOffset = await client.offset(topic, partition, "earliest");
  const reads = new PartitionReads(client, { topic, partition }, () => ({ deadlineMs: FETCH_MS }));
  for (let next = startOffset; next < endOffset;) {
    const batches = await fetchFrom(reads, next);
    if (batches === null) {
      next = await client.offset(topic, partition, "earliest");
      continue;
    }
    const wanted = batches.filter((bytes) => readBatchHeader(bytes).baseOffset < endOffset);
    if (wanted.length === 0) break;
    for (const bytes of wanted) {
      const { baseOffset, offsets, count } = readBatchHeader(bytes);
      writer.add({ kind: "batch", topic, partition, bytes });
      progress.add(count, bytes.length);
      next = baseOffset + offsets;
    }
  }
  writer.add({ kind: "partition", topic, partition, startOffset, endOffset });
}

/** Stored batches from `offset` on; null where retention has just dropped them. */
async function fetchFrom(reads: PartitionReads, offset: number) {
  try {
    return (await reads.fetch(offset, FETCH_BYTES, { isolation: "linearizable" })).batches;
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.code === "offset_out_of_range") return null;
    throw error;
  }
}
