/** What `trilog topic` asks of the managers, and how it shows topics. */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  alterTopicMethod,
  type AnswerOf,
  AUTO_CREATE,
  compactedMethod,
  compactionOf,
  configureTopicMethod,
  deleteTopicMethod,
  isUntilDone,
  metadataMethod,
  type TopicMetadata,
  type TopicOption,
  type TopicSettings,
  UNTIL_DONE,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { right, tableLines } from "../cli/table.ts";
import { printResult, printResults } from "../cli/terminal.ts";
import { counted, formatDuration, formatSize, groupedNumber, roundedSize } from "../cli/units.ts";
import { partitionRows } from "../explain/cluster_state.ts";
import {
  type Ask,
  makeTopic,
  newRequestId,
  optionsByTopic,
  presentStatus,
} from "../operations/managers_client.ts";
import { withClient } from "../operations/queue_client.ts";
import type { PartitionRow } from "./cluster_view.ts";

/** For what a broker is asked once. */
const ASK_MS = 3_000;

const autoCreate = {
  type: "choice",
  choices: ["on", "off"],
  help: "whether Kafka clients make it again by using it, once it was deleted",
} as const;

export const createFlags = {
  partitions: {
    type: "integer",
    min: 1,
    max: limits.topicPartitions,
    default: "1",
    help: "how many partitions it has",
  },
  retentionBytes: { type: "size", default: "0", help: "how much is kept of each; 0: all" },
  retentionTime: {
    type: "duration",
    default: "0",
    help: "how long it is kept, an eighth and 10s longer at most; 0: no limit",
  },
  compact: { type: "boolean", help: "keep the last message of each key" },
  autoCreate: { ...autoCreate, default: "on" },
  untilDone: { type: "boolean", help: "messages go when every group has finished them" },
} as const;

export async function createTopic(
  { flags, args: { name }, ...output }: Invocation<FlagValues<typeof createFlags>, Words<"name">>,
  ask: Ask,
): Promise<void> {
  const { partitions } = flags;
  const settings = { retentionBytes: flags.retentionBytes, retentionMs: flags.retentionTime };
  const isLimited = settings.retentionBytes + settings.retentionMs > 0;
  const policy = { name: "cleanup.policy", value: isLimited ? "compact,delete" : "compact" };
  const options = [
    ...(flags.compact ? [policy] : []),
    ...(flags.autoCreate === "on" ? [] : [{ name: AUTO_CREATE, value: "false" }]),
    ...(flags.untilDone ? [{ name: UNTIL_DONE, value: "true" }] : []),
  ];
  await makeTopic(ask, name, partitions, settings, options.length === 0 ? null : options);
  const text = `created topic ${name} with ${counted(partitions, "partition")}`;
  await printResult(output, { topic: name, partitions, ...settings }, text);
}

export async function listTopics(output: Invocation, ask: Ask): Promise<void> {
  const topics = await readTopics(ask);
  await printResults(output, topics.map(topicObject), topics.map(({ name }) => name));
}

export async function describeTopic(
  { flags, args: { name }, ...output }: Invocation<QueueFlags, Words<"name">>,
  ask: Ask,
): Promise<void> {
  const topic = await readTopic(ask, "describe", name);
  const status = await presentStatus(ask);
  const partitions = await withOffsets(flags, partitionRows(status, name));
  const options = await readOptions(ask, name);
  const own = partitions.map(({ topic: _, ...row }) => row);
  const settings = Object.fromEntries(options.map(({ name, value }) => [name, value]));
  await printResult(output, { ...topicObject(topic), settings, partitions: own }, [
    `topic ${name}: ${counted(partitions.length, "partition")}, ${kept(topic.settings, options)}`,
    ...optionLines(options),
    ...partitionTable(partitions),
    ...compactionLines(partitions),
  ]);
}

export const alterFlags = {
  partitions: {
    type: "integer",
    min: 1,
    max: limits.topicPartitions,
    help: "new number of partitions; never fewer than there are",
  },
  retentionBytes: { type: "size", help: "how much is kept of each partition; 0: all" },
  retentionTime: {
    type: "duration",
    help: "how long it is kept, an eighth and 10s longer at most; 0: no limit",
  },
  autoCreate,
  untilDone: {
    type: "choice",
    choices: ["on", "off"],
    help: "whether messages go when every group has finished them",
  },
} as const;

export async function alterTopic(
  { flags, args: { name }, ...output }: Invocation<FlagValues<typeof alterFlags>, Words<"name">>,
  ask: Ask,
): Promise<void> {
  const partitions = flags.partitions ?? null;
  const retentionBytes = flags.retentionBytes ?? null;
  const retentionMs = flags.retentionTime ?? null;
  const isSized = partitions !== null || retentionBytes !== null || retentionMs !== null;
  const options: { name: string; value: string | null }[] = [];
  const { autoCreate, untilDone } = flags;
  // Null takes an option away.
  if (autoCreate) options.push({ name: AUTO_CREATE, value: autoCreate === "on" ? null : "false" });
  if (untilDone) options.push({ name: UNTIL_DONE, value: untilDone === "on" ? "true" : null });
  if (!isSized && options.length === 0) {
    throw new TrilogError("usage", `Cannot alter topic ${name}: say what is to change`);
  }
  if (isSized) {
    const request = { requestId: newRequestId(), name, partitions, retentionBytes, retentionMs };
    await ask(alterTopicMethod, request);
  }
  if (options.length > 0) {
    const untouched = { retentionBytes: null, retentionMs: null };
    await ask(configureTopicMethod, { requestId: newRequestId(), name, ...untouched, options });
  }
  const topic = await readTopic(ask, "alter", name);
  const size = counted(topic.partitions.length, "partition");
  const retention = kept(topic.settings, await readOptions(ask, name));
  await printResult(output, topicObject(topic), `topic ${name} now has ${size}, ${retention}`);
}

export async function deleteTopic(
  { args: { name }, ...output }: Invocation<unknown, Words<"name">>,
  ask: Ask,
): Promise<void> {
  await ask(deleteTopicMethod, { requestId: newRequestId(), name });
  await printResult(output, { topic: name }, `deleted topic ${name}`);
}

async function readTopics(ask: Ask) {
  const request = { topics: null, consistency: "linearizable" } as const;
  return (await ask(metadataMethod, request)).topics;
}

async function readTopic(ask: Ask, act: string, name: string): Promise<TopicMetadata> {
  const topic = (await readTopics(ask)).find((topic) => topic.name === name);
  if (topic !== undefined) return topic;
  const state = `there is no such topic; trilog topic create ${name} makes it`;
  throw new TrilogError("no_such_topic", `Cannot ${act} topic ${name}: ${state}`);
}

async function readOptions(ask: Ask, name: string): Promise<readonly TopicOption[]> {
  return (await optionsByTopic(ask)).get(name) ?? [];
}

function optionLines(options: readonly TopicOption[]): string[] {
  const shown = options.filter(({ name }) => name !== AUTO_CREATE && name !== UNTIL_DONE);
  return [
    ...(shown.length === 0
      ? []
      : [`set by Kafka's names: ${shown.map(({ name, value }) => `${name}=${value}`).join(" ")}`]),
    ...(options.some(({ name }) => name === AUTO_CREATE)
      ? ["once deleted, it is not made again because a Kafka client uses it"]
      : []),
  ];
}

type Row = PartitionRow & {
  /** The last compaction by key, where there was one. */
  readonly compacted?: NonNullable<AnswerOf<typeof compactedMethod>["last"]>;
};

function compactionLines(partitions: readonly Row[]): string[] {
  return partitions.flatMap(({ partition, compacted }) => {
    if (compacted === undefined) return [];
    const { to, timeMs, dropped } = compacted;
    const time = new Date(timeMs).toISOString();
    const what = `${counted(dropped, "message")} removed`;
    return [`partition ${partition} was compacted up to offset ${to} at ${time}: ${what}`];
  });
}

/** The managers have the offsets of the last heartbeat, the leaders the present ones. */
function withOffsets(flags: QueueFlags, rows: readonly Row[]): Promise<Row[]> {
  return withClient(flags, (client) =>
    Promise.all(rows.map(async (row) => {
      const { topic, partition } = row;
      const ask = (at: "earliest" | "latest") => client.offset(topic, partition, at);
      try {
        const [startOffset, endOffset] = await Promise.all([ask("earliest"), ask("latest")]);
        const bounds = { deadlineMs: ASK_MS };
        const { last } = await client
          .partitionRequest(topic, partition, compactedMethod, {}, bounds)
          // Brokers of earlier releases compact nothing.
          .catch(() => ({ last: null }));
        return { ...row, startOffset, endOffset, ...(last === null ? {} : { compacted: last }) };
      } catch {
        return row;
      }
    })));
}

function topicObject({ name, partitions, settings }: TopicMetadata) {
  return { topic: name, partitions: partitions.length, ...settings };
}

function partitionTable(partitions: readonly Row[]): string[] {
  return tableLines(
    [right("PARTITION"), "STATE", "LEADER", "REPLICAS", "OFFSETS", right("SIZE")],
    partitions.map((row) => [
      row.partition,
      row.state,
      row.leader ?? "-",
      row.replicas.join(" "),
      `${groupedNumber(row.startOffset)} to ${groupedNumber(row.endOffset)}`,
      roundedSize(row.sizeBytes),
    ]),
  );
}

function kept(settings: TopicSettings, options: readonly TopicOption[]): string {
  const { retentionBytes, retentionMs } = settings;
  const bounds = [
    ...(compactionOf(options) === null ? [] : ["the last message of each key"]),
    ...(retentionBytes > 0 ? [`${formatSize(retentionBytes)} of each`] : []),
    ...(retentionMs > 0 ? [`for ${formatDuration(retentionMs)}`] : []),
    ...(isUntilDone(options) ? ["until every group has finished it"] : []),
  ];
  return bounds.length === 0 ? "all is kept" : `kept: ${bounds.join(", ")}`;
}
