/** `trilog topic`: create, list, describe, alter and delete topics. */

import { toTrilogError, TrilogError } from "../lib/base/errors.ts";
import { limits } from "../lib/base/limits.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { tableLines } from "../lib/tools/cli/table.ts";
import {
  counted,
  formatDuration,
  formatSize,
  groupedNumber,
  roundedSize,
} from "../lib/tools/cli/units.ts";
import {
  alterTopicMethod,
  type AnswerOf,
  AUTO_CREATE,
  clusterStatusMethod,
  compactedMethod,
  compactionOf,
  configureTopicMethod,
  createConfiguredTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
  isUntilDone,
  metadataMethod,
  type TopicMetadata,
  type TopicOption,
  topicOptionsMethod,
  type TopicSettings,
  UNTIL_DONE,
} from "../lib/queue/protocol/mod.ts";
import { partitionRows } from "../lib/tools/explain/cluster_state.ts";
import {
  type Ask,
  managersCommand,
  newRequestId,
} from "../lib/tools/operations/managers_client.ts";
import { withClient } from "../lib/tools/operations/queue_client.ts";

/** For what a broker is asked once. */
const ASK_MS = 3_000;

const topicName = { name: { help: "the topic", completion: "topic" } } as const;

const autoCreate = {
  type: "choice",
  choices: ["on", "off"],
  help: "whether Kafka clients make it again by using it, once it was deleted",
} as const;
const NOT_BY_USE = { name: AUTO_CREATE, value: "false" } as const;
const KEPT_UNTIL_DONE = { name: UNTIL_DONE, value: "true" } as const;

const create = managersCommand({
  name: "create",
  summary: "create a topic",
  details:
    "Each partition has three replicas, on three brokers of which two must be alive. One or\n" +
    "two servers keep as many copies, and get more when others join.",
  examples: [
    "trilog topic create logs",
    "trilog topic create orders --partitions 12 --retention-time 7d --retention-bytes 10GiB",
    "trilog topic create jobs --until-done",
    "trilog topic create prices --compact",
  ],
  positionals: { name: { help: "the new topic" } },
  flags: {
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
  },
  async run({ flags, args: { name }, json, terminal }, ask) {
    const { partitions } = flags;
    const settings = { retentionBytes: flags.retentionBytes, retentionMs: flags.retentionTime };
    const request = { requestId: newRequestId(), name, partitions, settings };
    const isLimited = settings.retentionBytes + settings.retentionMs > 0;
    const policy = { name: "cleanup.policy", value: isLimited ? "compact,delete" : "compact" };
    const options = [
      ...(flags.compact ? [policy] : []),
      ...(flags.autoCreate === "on" ? [] : [NOT_BY_USE]),
      ...(flags.untilDone ? [KEPT_UNTIL_DONE] : []),
    ];
    if (options.length === 0) await ask(createTopicMethod, request);
    else await ask(createConfiguredTopicMethod, { ...request, options });
    await terminal.print(
      json
        ? JSON.stringify({ topic: name, partitions, ...settings })
        : `created topic ${name} with ${counted(partitions, "partition")}`,
    );
  },
});

const list = managersCommand({
  name: "list",
  summary: "list the topics",
  examples: ["trilog topic list", "trilog topic list --json"],
  async run({ json, terminal }, ask) {
    for (const topic of await readTopics(ask, null)) {
      await terminal.print(json ? JSON.stringify(topicObject(topic)) : topic.name);
    }
  },
});

const describe = managersCommand({
  name: "describe",
  summary: "show a topic's settings and partitions",
  examples: ["trilog topic describe logs", "trilog topic describe logs --json"],
  positionals: topicName,
  async run({ flags, args: { name }, json, terminal }, ask) {
    const topic = await readTopic(ask, "describe", name);
    const status = await ask(clusterStatusMethod, { consistency: "linearizable" });
    const partitions = await withOffsets(flags, name, partitionRows(status, name));
    const options = await readOptions(ask, name);
    if (json) {
      const own = partitions.map(({ topic: _, ...row }) => row);
      const settings = Object.fromEntries(options.map(({ name, value }) => [name, value]));
      await terminal.print(JSON.stringify({ ...topicObject(topic), settings, partitions: own }));
      return;
    }
    await terminal.print(
      `topic ${name}: ${counted(partitions.length, "partition")}, ${kept(topic.settings, options)}`,
    );
    for (const line of optionLines(options)) await terminal.print(line);
    for (const line of partitionTable(partitions)) await terminal.print(line);
    for (const line of compactionLines(partitions)) await terminal.print(line);
  },
});

const alter = managersCommand({
  name: "alter",
  summary: "add partitions to a topic or change what it keeps",
  details: "Keys go to other partitions once there are more of them.",
  examples: [
    "trilog topic alter logs --partitions 6",
    "trilog topic alter logs --retention-time 2d --retention-bytes 0",
  ],
  positionals: topicName,
  flags: {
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
  },
  async run({ flags, args: { name }, json, terminal }, ask) {
    const partitions = flags.partitions ?? null;
    const retentionBytes = flags.retentionBytes ?? null;
    const retentionMs = flags.retentionTime ?? null;
    const isSized = partitions !== null || retentionBytes !== null || retentionMs !== null;
    const options = [
      ...(flags.autoCreate === undefined
        ? []
        : [{ ...NOT_BY_USE, value: flags.autoCreate === "on" ? null : NOT_BY_USE.value }]),
      ...(flags.untilDone === undefined
        ? []
        : [{ ...KEPT_UNTIL_DONE, value: flags.untilDone === "on" ? KEPT_UNTIL_DONE.value : null }]),
    ];
    if (!isSized && options.length === 0) {
      throw new TrilogError("usage", `Cannot alter topic ${name}: say what is to change`);
    }
    if (isSized) {
      const request = { requestId: newRequestId(), name, partitions, retentionBytes, retentionMs };
      await ask(alterTopicMethod, request);
    }
    if (options.length > 0) {
      const untouched = { retentionBytes: null, retentionMs: null };
      const request = { requestId: newRequestId(), name, ...untouched };
      await ask(configureTopicMethod, { ...request, options });
    }
    const topic = await readTopic(ask, "alter", name);
    const present = await readOptions(ask, name);
    await terminal.print(
      json
        ? JSON.stringify(topicObject(topic))
        : `topic ${name} now has ${counted(topic.partitions.length, "partition")}, ${
          kept(topic.settings, present)
        }`,
    );
  },
});

const remove = managersCommand({
  name: "delete",
  summary: "delete a topic and everything in it",
  examples: ["trilog topic delete logs", "trilog topic delete logs --json"],
  positionals: topicName,
  async run({ args: { name }, json, terminal }, ask) {
    await ask(deleteTopicMethod, { requestId: newRequestId(), name });
    await terminal.print(json ? JSON.stringify({ topic: name }) : `deleted topic ${name}`);
  },
});

export const command = defineCommand({
  name: "topic",
  summary: "create, list, describe, alter and delete topics",
  examples: ["trilog topic create logs --partitions 3", "trilog topic list"],
  subcommands: [create, list, describe, alter, remove],
});

async function readTopics(ask: Ask, names: readonly string[] | null) {
  const request = { topics: names, consistency: "linearizable" } as const;
  return (await ask(metadataMethod, request)).topics;
}

async function readTopic(ask: Ask, act: string, name: string): Promise<TopicMetadata> {
  const topic = (await readTopics(ask, null)).find((topic) => topic.name === name);
  if (topic !== undefined) return topic;
  const state = `there is no such topic; trilog topic create ${name} makes it`;
  throw new TrilogError("no_such_topic", `Cannot ${act} topic ${name}: ${state}`);
}

/** Settings beside retention; managers of earlier releases have none. */
async function readOptions(ask: Ask, name: string): Promise<readonly TopicOption[]> {
  try {
    const { topics } = await ask(topicOptionsMethod, { consistency: "linearizable" });
    return topics.find(({ topic }) => topic === name)?.options ?? [];
  } catch (thrown) {
    if (toTrilogError(thrown).code === "unsupported_version") return [];
    throw thrown;
  }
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

type Row = ReturnType<typeof partitionRows>[number] & {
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
function withOffsets(
  flags: Parameters<typeof withClient>[0],
  topic: string,
  rows: readonly Row[],
): Promise<Row[]> {
  return withClient(flags, (client) =>
    Promise.all(rows.map(async (row) => {
      const { partition } = row;
      const ask = (at: "earliest" | "latest") => client.offset(topic, partition, at);
      try {
        const [startOffset, endOffset] = await Promise.all([ask("earliest"), ask("latest")]);
        const bounds = { deadlineMs: ASK_MS };
        const { last } = await client.partitionRequest(
          topic,
          partition,
          compactedMethod,
          {},
          bounds,
        )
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

function partitionTable(partitions: ReturnType<typeof partitionRows>): string[] {
  const right = (title: string) => ({ title, align: "right" }) as const;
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

function kept(
  { retentionBytes, retentionMs }: TopicSettings,
  options: readonly TopicOption[],
): string {
  const bounds = [
    ...(compactionOf(options) === null ? [] : ["the last message of each key"]),
    ...(retentionBytes > 0 ? [`${formatSize(retentionBytes)} of each`] : []),
    ...(retentionMs > 0 ? [`for ${formatDuration(retentionMs)}`] : []),
    ...(isUntilDone(options) ? ["until every group has finished it"] : []),
  ];
  return bounds.length === 0 ? "all is kept" : `kept: ${bounds.join(", ")}`;
}
