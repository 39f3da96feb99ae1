/** `trilog cluster backup`: writes topics, users and, if wanted, messages and groups to a file. */

import { unlessAborted } from "../../base/abort.ts";
import { giveWay } from "../../base/clock.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import { settingsOfWork, workGroups } from "../../queue/client/work_groups.ts";
import {
  type ClusterMetadata,
  compactionOf,
  restoredTopicsMethod,
  userDirectoryMethod,
} from "../../queue/protocol/mod.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { exitStatus } from "../cli/program.ts";
import { Progress } from "../cli/progress.ts";
import { printResult } from "../cli/terminal.ts";
import { counted } from "../cli/units.ts";
import { ConsistentBackup } from "./backup_cut.ts";
import { readWithoutCut } from "./backup_direct.ts";
import { BackupWriter } from "./backup_file.ts";
import {
  BACKUP_LIMITS,
  type BackupContext,
  type BackupLimits,
  type BackupSource,
} from "./backup_source.ts";
import { clusterLevel, managerAsker, optionsByTopic } from "./managers_client.ts";
import { withClient } from "./queue_client.ts";
import { checkRestorable, pagesOf } from "./restore_plan.ts";

const REQUEST_MS = 10_000;

type BackupFlags = QueueFlags & {
  readonly overwrite: boolean;
  readonly withData: boolean;
  readonly maxLevel: number | undefined;
};

export interface BackupOptions extends Pick<BackupContext, "progress" | "warn"> {
  readonly withData: boolean;
  /** The highest feature level that a reader of the file must know; by default the cluster's. */
  readonly maxLevel?: number | undefined;
  readonly limits?: BackupLimits;
}

export interface Counts {
  readonly topics: number;
  readonly messages: number;
}

/** Where the signal ends it, no file is left. */
export function backUpTo(
  { flags, args: { file }, signal, ...output }: Invocation<BackupFlags, Words<"file">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const { withData, maxLevel } = flags;
    const writer = new BackupWriter(file, flags.overwrite);
    const { terminal, json } = output;
    const silent = json || !withData;
    const progress = new Progress({ terminal, clock: systemClock, verb: "backed up", silent });
    const warn = (text: string) => progress.note(warningLine(text, json));
    const options = { withData, maxLevel, progress, warn };
    const counts = await progress
      .during(() => unlessAborted(backUp(client, writer, options), signal))
      .finally(() => writer.abandon());
    if (counts === null) return exitStatus.interrupted;
    await printResult(output, { file, ...counts, withData }, `${countsText(counts)} backed up`);
    return exitStatus.done;
  });
}

export function countsText({ topics, messages }: Counts): string {
  return `${counted(topics, "topic")} and ${counted(messages, "message")}`;
}

export function warningLine(text: string, json: boolean): string {
  return json ? JSON.stringify({ warning: text }) : `warning: ${text}`;
}

/** The file gets its name only after the planner of restores has accepted it. */
export async function backUp(
  client: Client,
  writer: BackupWriter,
  { withData, maxLevel = Infinity, limits = BACKUP_LIMITS, warn, ...options }: BackupOptions,
): Promise<Counts> {
  let messages = 0;
  const add = (count: number, bytes: number) => {
    messages += count;
    options.progress.add(count, bytes);
  };
  const context = { client, writer, limits, warn, progress: { add } };
  const level = await clusterLevel(client.managers);
  const readMetadata = metadataReader(context, level);
  const cut = withData && level >= THIRD_LEVEL ? new ConsistentBackup(context, readMetadata) : null;
  let topics: number;
  try {
    const source = await (cut?.read() ??
      (withData ? readWithoutCut(context, level) : readSettings(client, readMetadata)));
    await writeSource(context, source, withData, Math.min(level, maxLevel));
    topics = source.metadata.topics.length;
  } finally {
    await cut?.close();
  }
  writer.add({ kind: "end", topics, messages });
  for (const warning of checkRestorable(writer.written()).warnings) warn(warning);
  // The check does not yield, so a signal that came during it is handled only now.
  await giveWay(client.clock);
  writer.finish();
  return { topics, messages };
}

/** Reads the metadata without the topics of unfinished restores, which are incomplete. */
function metadataReader(
  { client, warn }: BackupContext,
  level: number,
): () => Promise<ClusterMetadata> {
  const omitted = new Set<string>();
  return async () => {
    const metadata = await client.refresh(REQUEST_MS);
    if (level < THIRD_LEVEL) return metadata;
    const { topics } = await client.managers.request(restoredTopicsMethod, {}, REQUEST_MS);
    const closed = new Set(topics.filter(({ isOpen }) => !isOpen).map(({ topic }) => topic));
    for (const topic of closed.difference(omitted)) {
      omitted.add(topic);
      warn(`topic ${topic} is omitted because its restore has not finished`);
    }
    return { ...metadata, topics: metadata.topics.filter(({ name }) => !closed.has(name)) };
  };
}

/** What a backup without `--with-data` holds. */
async function readSettings(
  client: Client,
  readMetadata: () => Promise<ClusterMetadata>,
): Promise<BackupSource> {
  const works = [];
  for (const { group } of await workGroups(client)) {
    const settings = await settingsOfWork(client, group);
    if (settings !== null) works.push({ group, settings, lanes: [] });
  }
  const metadata = await readMetadata();
  return { metadata, positions: [], works, copyTopic: () => Promise.resolve() };
}

async function writeSource(
  context: BackupContext,
  source: BackupSource,
  withData: boolean,
  formatLevel: number,
): Promise<void> {
  const { client, writer } = context;
  const { clusterId, topics, brokers } = source.metadata;
  const takenAtMs = client.clock.wallMs();
  const options = await optionsByTopic(managerAsker(client.managers, REQUEST_MS));
  const request = { knownVersion: 0, maxWaitMs: 0 };
  const { users } = await client.managers.request(userDirectoryMethod, request, REQUEST_MS);
  const names = brokers.map(({ id }) => id);
  writer.add({ kind: "cluster", clusterId, takenAtMs, withData, brokers: names });
  for (const topic of topics) {
    const { name, settings, partitions: { length: partitions } } = topic;
    const own = options.get(name) ?? null;
    writer.add({ kind: "topic", topic: name, partitions, ...settings, options: own });
    await source.copyTopic(topic, compactionOf(own ?? []) !== null);
  }
  writeGroups(context, source, formatLevel);
  for (const user of users ?? []) writer.add({ kind: "user", user });
}

/** Below feature level 3 the file has only what earlier releases can read. */
function writeGroups(
  { writer, warn, limits }: BackupContext,
  { metadata: { topics }, positions, works }: BackupSource,
  formatLevel: number,
): void {
  const partitions = new Map(topics.map(({ name, partitions }) => [name, partitions.length]));
  const isCopied = (one: { topic: string; partition: number }) =>
    one.partition < (partitions.get(one.topic) ?? 0);
  const isCurrent = formatLevel >= THIRD_LEVEL;
  for (const { metadata, ...position } of positions.filter(isCopied)) {
    writer.add({ kind: "position", ...position, metadata: isCurrent ? metadata || null : null });
  }
  if (!isCurrent && positions.some(({ metadata }) => metadata)) {
    warn("the metadata of committed offsets is omitted because it needs feature level 3");
  }
  for (const { group, settings, lanes } of works) {
    writer.add({ kind: "work_group", group, settings });
    for (const lane of lanes.filter(isCopied)) {
      const [first, ...others] = pagesOf(lane, isCurrent ? limits.pageItems : Infinity);
      writer.add({ kind: "work_lane", group, ...first });
      for (const page of others) writer.add({ kind: "work_page", group, ...page });
    }
  }
}
