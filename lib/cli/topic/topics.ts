/** This module implements the subcommands of `trilog topic`, and formats topics for display. */

import { type DetailedRow, readPartitionDetails } from "./partition_details.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  AUTO_CREATE,
  backupRoutineMethod,
  compactionOf,
  deleteTopicMethod,
  EVENT_TOPIC,
  HOLD_IDS,
  holdsIds,
  isUntilDone,
  LARGE_MESSAGES,
  MAX_MESSAGE_BYTES,
  messageLimitChanges,
  metadataMethod,
  raisedLimitOf,
  requireMessageLimit,
  SQS_OPTION_PREFIX,
  type TopicMetadata,
  type TopicOption,
  type TopicSettings,
  UNTIL_DONE,
} from "../../protocol/mod.ts";
import { Client } from "../../client/client.ts";
import { optionsOfNewTopic, retentionOfNewTopic } from "../../client/topic_admin.ts";
import { changeTopic } from "../../client/topic_changes.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { undeleteAdvice } from "../../client/queues/queue_setup.ts";
import { printError, printResult, printResults } from "../../terminal/terminal.ts";
import {
  counted,
  formatDuration,
  formatSize,
  groupedNumber,
  roundedSize,
} from "../../base/text/units.ts";
import { partitionRows } from "../../monitor/explain/cluster_state.ts";
import {
  type ManagerCall,
  newRequestId,
  optionsByTopic,
  readCurrentStatus,
  requestTopicCreation,
} from "../shared/managers_client.ts";
import { clientAccess } from "../credentials/caller.ts";
import { withClient } from "../shared/queue_client.ts";
import { missingTopicReason } from "../../client/connection/missing_topics.ts";
import { deleteHistory, historyOfQueue } from "./queue_history.ts";
import { listed } from "../../base/text/listed.ts";
import { countUnfinishedJobs, jobCountText } from "./unfinished_jobs.ts";

const autoCreate = {
  type: "choice",
  choices: ["on", "off"],
  help: "whether the topic is recreated if a Kafka client uses it after it was deleted",
} as const;

const maxMessageBytes = {
  type: "size",
  help: "size limit of a message, from 1MiB, the default of a new topic, to 16MiB",
} as const;

export const createFlags = {
  partitions: {
    type: "integer",
    min: 1,
    max: limits.topicPartitions,
    default: "1",
    help: "number of partitions",
  },
  retentionBytes: {
    type: "size",
    default: "0",
    help: "maximum size of each partition, beyond which the oldest messages are deleted; 0 means " +
      "no limit",
  },
  retentionTime: {
    type: "duration",
    help: "how long to keep messages; deletion can be late by 12.5 % of this time plus 10s; 0 " +
      "means no limit (default: the servers' --default-retention-time, or 0 with --compact or " +
      "--until-done)",
  },
  compact: {
    type: "boolean",
    help: "compact the topic, keeping only the latest message for each key",
  },
  autoCreate: { ...autoCreate, default: "on" },
  untilDone: { type: "boolean", help: "delete messages once every group has finished them" },
  holdIds: { type: "boolean", help: "begin the lifetime of a job id when its job has finished" },
  maxMessageBytes,
} as const;

export async function createTopic(
  { flags, args: { name }, ...output }: Invocation<
    FlagValues<typeof createFlags>,
    RequiredArgs<"name">
  >,
  callManager: ManagerCall,
): Promise<void> {
  const { partitions } = flags;
  const { maxMessageBytes = limits.messageBytes } = flags;
  requireMessageLimit(maxMessageBytes);
  const { compact, untilDone, retentionBytes, retentionTime } = flags;
  const retentionMs = await retentionOfNewTopic(
    { compact, untilDone, ...retentionTime !== undefined && { retentionMs: retentionTime } },
    (request) => callManager(metadataMethod, request),
  );
  const settings = { retentionBytes, retentionMs };
  const autoCreate = flags.autoCreate === "on";
  const options = optionsOfNewTopic({
    ...settings,
    compact,
    untilDone,
    holdIds: flags.holdIds,
    autoCreate,
    maxMessageBytes,
  });
  await requestTopicCreation(
    callManager,
    name,
    partitions,
    settings,
    options,
  );
  const isInherited = retentionTime === undefined && retentionMs > 0;
  const text = `created topic ${name} with ${counted(partitions, "partition")}` +
    (isInherited ? `; it keeps messages for ${formatDuration(retentionMs)}` : "");
  await printResult(output, { topic: name, partitions, ...settings }, text);
}

export async function listTopics(output: Invocation, callManager: ManagerCall): Promise<void> {
  const topics = await readTopics(callManager);
  await printResults(output, topics.map(topicObject), topics.map(({ name }) => name));
}

export async function describeTopic(
  { flags, args: { name }, ...output }: Invocation<QueueFlags, RequiredArgs<"name">>,
  callManager: ManagerCall,
): Promise<void> {
  const topic = await readTopic(callManager, "describe", name);
  const status = await readCurrentStatus(callManager);
  const { partitions, warning } = await withClient(
    flags,
    (client) => readPartitionDetails(client, partitionRows(status, name)),
  );
  const options = await readOptions(callManager, name);
  const partitionObjects = partitions.map(({ topic: _, ...row }) => row);
  const settings = Object.fromEntries(options.map(({ name, value }) => [name, value]));
  await printResult(output, { ...topicObject(topic), settings, partitions: partitionObjects }, [
    `topic ${name}: ${counted(partitions.length, "partition")}, ${
      retentionText(topic.settings, options)
    }`,
    ...optionLines(options),
    ...partitionTable(partitions),
    ...compactionLines(partitions),
  ]);
  if (warning !== null) printError(output.terminal, warning);
}

export const alterFlags = {
  partitions: {
    type: "integer",
    min: 1,
    max: limits.topicPartitions,
    help: "new number of partitions, which can only be increased",
  },
  acceptLoss: {
    type: "boolean",
    help: "add partitions even if job ids may then be accepted again, ordered jobs be overtaken, " +
      "or the keys of a compacted topic keep their old values",
  },
  retentionBytes: {
    type: "size",
    help: "maximum size of each partition, beyond which the oldest messages are deleted; 0 means " +
      "no limit",
  },
  retentionTime: {
    type: "duration",
    help: "how long to keep messages; deletion can be late by 12.5 % of this time plus 10s; 0 " +
      "means no limit",
  },
  autoCreate,
  untilDone: {
    type: "choice",
    choices: ["on", "off"],
    help: "whether to delete messages once every group has finished them",
  },
  holdIds: {
    type: "choice",
    choices: ["on", "off"],
    help: "whether the lifetime of a job id begins when its job has finished",
  },
  maxMessageBytes,
} as const;

export async function alterTopic(
  { flags, args: { name }, ...output }: Invocation<
    FlagValues<typeof alterFlags>,
    RequiredArgs<"name">
  >,
  callManager: ManagerCall,
): Promise<void> {
  const partitions = flags.partitions ?? null;
  const retentionBytes = flags.retentionBytes ?? null;
  const retentionMs = flags.retentionTime ?? null;
  const changesSizeOrRetention = partitions !== null || retentionBytes !== null ||
    retentionMs !== null;
  const options: { name: string; value: string | null }[] = [];
  const { autoCreate, untilDone, holdIds, maxMessageBytes } = flags;
  // A null value removes the option.
  if (autoCreate) options.push({ name: AUTO_CREATE, value: autoCreate === "on" ? null : "false" });
  if (untilDone) options.push({ name: UNTIL_DONE, value: untilDone === "on" ? "true" : null });
  if (holdIds) options.push({ name: HOLD_IDS, value: holdIds === "on" ? "true" : null });
  if (maxMessageBytes !== undefined) {
    requireMessageLimit(maxMessageBytes);
    options.push(...messageLimitChanges(maxMessageBytes));
  }
  if (!changesSizeOrRetention && options.length === 0) {
    throw new TrilogError(
      "usage",
      `Cannot alter topic ${name}: give at least one setting to change; see --help`,
    );
  }
  const { acceptLoss } = flags;
  const change = { name, partitions, retentionBytes, retentionMs, options, acceptLoss };
  await changeTopic(callManager, newRequestId, change);
  const topic = await readTopic(callManager, "alter", name);
  const size = counted(topic.partitions.length, "partition");
  const stored = await readOptions(callManager, name);
  const summary = `topic ${name} now has ${size}, ${retentionText(topic.settings, stored)}`;
  await printResult(output, topicObject(topic), [summary, ...limitLines(stored)]);
}

const HINT_TIMEOUT_MS = 1_000;

export const deleteFlags = {
  acceptLoss: { type: "boolean", help: "delete the topic even if it has unfinished jobs" },
} as const;

export async function deleteTopic(
  { flags, args: { name }, ...output }: Invocation<
    FlagValues<typeof deleteFlags> & QueueFlags,
    RequiredArgs<"name">
  >,
  callManager: ManagerCall,
): Promise<void> {
  const { acceptLoss } = flags;
  // This client does not connect first, so only the count's own time limit applies.
  const client = Client.unconnected({ bootstrap: flags.bootstrap, ...clientAccess(flags) });
  const [count, history] = await Promise.all([
    acceptLoss ? countUnfinishedJobs(client, [name]) : null,
    historyOfQueue(client, name),
  ]).finally(() => client.close());
  await callManager(deleteTopicMethod, {
    requestId: newRequestId(),
    name,
    protectsJobs: !acceptLoss,
  });
  await printResult(output, { topic: name }, `deleted topic ${name}`);
  const warn = (warning: string) =>
    printError(output.terminal, output.json ? JSON.stringify({ warning }) : `warning: ${warning}`);
  if (count !== null && ("failure" in count || count.unfinished > 0)) {
    warn(`this destroyed ${jobCountText(count)}`);
  }
  const deleted = await deleteHistory(callManager, name, history, warn);
  if (output.json) return;
  if (deleted.length > 0) {
    printError(output.terminal, `also deleted its history: ${listed(deleted)}`);
  }
  // An application may create its queue again at once, and then no error reveals the loss.
  const backups = await callManager(backupRoutineMethod, {}, HINT_TIMEOUT_MS).catch(
    ignoreBecause("it only serves a hint", null),
  );
  if (backups?.routine?.storedAtMs) printError(output.terminal, undeleteAdvice(name));
}

async function readTopics(callManager: ManagerCall) {
  const request = { topics: null, consistency: "linearizable" } as const;
  return (await callManager(metadataMethod, request)).topics;
}

async function readTopic(
  callManager: ManagerCall,
  operation: string,
  name: string,
): Promise<TopicMetadata> {
  const topic = (await readTopics(callManager)).find((topic) => topic.name === name);
  if (topic !== undefined) return topic;
  const reason = missingTopicReason(name);
  throw new TrilogError("no_such_topic", `Cannot ${operation} topic ${name}: ${reason}`);
}

async function readOptions(
  callManager: ManagerCall,
  name: string,
): Promise<readonly TopicOption[]> {
  return (await optionsByTopic(callManager)).get(name) ?? [];
}

function optionLines(options: readonly TopicOption[]): string[] {
  const kafkaOptions = options.filter(({ name }) =>
    ![AUTO_CREATE, UNTIL_DONE, HOLD_IDS, EVENT_TOPIC, LARGE_MESSAGES].includes(name) &&
    !name.startsWith(SQS_OPTION_PREFIX)
  );
  return [
    ...limitLines(options),
    ...holdsIds(options) ? ["holds the ids of unfinished jobs"] : [],
    ...(options.some(({ name }) => name.startsWith(SQS_OPTION_PREFIX))
      ? ["an SQS queue, whose attributes are shown by aws sqs get-queue-attributes"]
      : []),
    ...(kafkaOptions.length === 0
      ? []
      : [`Kafka settings: ${kafkaOptions.map(({ name, value }) => `${name}=${value}`).join(" ")}`]),
    ...(options.some(({ name }) => name === AUTO_CREATE)
      ? ["once deleted, it is not recreated when a Kafka client uses it"]
      : []),
  ];
}

function limitLines(options: readonly TopicOption[]): string[] {
  const raisedLimit = raisedLimitOf(options);
  if (raisedLimit > 0) return [`messages may have up to ${formatSize(raisedLimit)}`];
  const isIgnored = options.some(({ name, value }) =>
    name === MAX_MESSAGE_BYTES && Number(value) > limits.batchBytes
  );
  return isIgnored
    ? [`${MAX_MESSAGE_BYTES} was set before the upgrade and takes effect when it is set again`]
    : [];
}

function compactionLines(partitions: readonly DetailedRow[]): string[] {
  return partitions.flatMap(({ partition, compacted }) => {
    if (compacted === undefined) return [];
    const { to, timeMs, dropped } = compacted;
    const time = new Date(timeMs).toISOString();
    const removedText = `${counted(dropped, "message")} removed`;
    return [`partition ${partition} was compacted up to offset ${to} at ${time}: ${removedText}`];
  });
}

function topicObject({ name, partitions, settings }: TopicMetadata) {
  return { topic: name, partitions: partitions.length, ...settings };
}

function partitionTable(partitions: readonly DetailedRow[]): string[] {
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

function retentionText(settings: TopicSettings, options: readonly TopicOption[]): string {
  const { retentionBytes, retentionMs } = settings;
  const bounds = [
    ...(compactionOf(options) === null ? [] : ["the last message of each key"]),
    ...(retentionBytes > 0 ? [`${formatSize(retentionBytes)} per partition`] : []),
    ...(retentionMs > 0 ? [`for ${formatDuration(retentionMs)}`] : []),
    ...(isUntilDone(options) ? ["until every group has finished it"] : []),
  ];
  return bounds.length === 0 ? "no retention limit" : `kept: ${bounds.join(", ")}`;
}
