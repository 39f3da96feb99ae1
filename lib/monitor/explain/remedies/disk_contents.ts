/**
 * PURE. This module names the topics that fill a disk, and the command that bounds their growth. Only
 * a topic that a broker has seen grow gets a command that deletes anything.
 */

import { limits } from "../../../base/limits.ts";
import { listed } from "../../../base/text/listed.ts";
import { counted, formatSize, roundedSize } from "../../../base/text/units.ts";
import { groupLabel } from "../../../protocol/jobs/queue_terms.ts";
import {
  COORDINATOR_PARTITIONS,
  isValuePartition,
  type PartitionStatus,
} from "../../../protocol/mod.ts";
import { isUserPartition } from "../cluster_state.ts";
import { clientCommand } from "./commands.ts";
import type { Contact, Evidence } from "../evidence.ts";
import type { QueueReport } from "../reports/job_reports.ts";
import type { ReportedDisk } from "../reports/shared_disks.ts";
import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";
import { largeValueContents } from "./large_values.ts";

const MIB = 2 ** 20;
const MAX_NAMED_TOPICS = 3;
/** Deleting from topics that hold less than this would not relieve even a full disk. */
const MIN_STORED_BYTES = 4 * MIB;
/** A partition with less than two segments of the default size may have none that can be deleted. */
const TWO_SEGMENTS_BYTES = 128 * MIB;

interface StoredTopic {
  readonly name: string;
  readonly bytes: number;
  /** The numbers of its partitions on this server, the largest first. */
  readonly partitions: readonly number[];
  readonly largestPartitionBytes: number;
}

interface Remedy {
  /** What the topic holds, if more is known than that it has messages. */
  readonly holds?: string | undefined;
  /** The rest of a sentence that begins with "Free some disk space, or". */
  readonly action: string;
  /** The arguments of the `trilog` commands, in their order. */
  readonly commands: readonly string[];
  /** Whether the commands only print something. All others count as deleting. */
  readonly isReadOnly?: true;
}

/** Returns null if the server stores no messages, as a manager does. */
export function diskContentsOf(
  { servers, contact }: ReportedDisk,
  evidence: Evidence,
): { readonly fact: string; readonly advice: string; readonly command: string | null } | null {
  const partitions = partitionsOn(servers, evidence);
  const stored = topicsOf(partitions.filter(isUserPartition));
  const valueBytes = partitions.filter(isValuePartition).reduce(
    (sum, { sizeBytes }) => sum + sizeBytes,
    0,
  );
  const roomBytes = (contact.freeBytes ?? 0) - (contact.disk?.marginBytes ?? 0);
  const growingTopic = growingTopicOf(contact, evidence);
  const areValuesLargest =
    valueBytes > Math.max(MIN_STORED_BYTES, roomBytes, stored[0]?.bytes ?? 0);
  if (areValuesLargest && growingTopic === undefined) {
    return largeValueContents(valueBytes, evidence);
  }
  if (stored.length === 0) return null;
  const storedBytes = stored.reduce((sum, { bytes }) => sum + bytes, 0);
  const internalBytes = partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, -storedBytes);
  const internal = internalBytes > Math.max(MIN_STORED_BYTES, stored[0].bytes)
    ? `, and its internal logs hold ${roundedSize(internalBytes)}`
    : "";
  if (storedBytes < Math.max(MIN_STORED_BYTES, roomBytes)) {
    const fact = `its topics hold only ${roundedSize(storedBytes)}${internal}`;
    return { fact, advice: "Free some disk space, or enlarge the disk", command: null };
  }
  const topics = stored.slice(0, MAX_NAMED_TOPICS)
    .map((topic) => ({ ...topic, ...remedyFor(topic, contact, evidence) }));
  const sizes = topics.map(({ name, bytes, holds }) =>
    `${name} (${roundedSize(bytes)}${holds === undefined ? "" : `, with ${holds}`})`
  );
  // A limit on a topic that merely is large would delete its messages, and leave the cause.
  const growing = stored.find(({ name }) => name === growingTopic);
  const enlarged = growing ?? stored.find(({ name }) => name === contact.disk?.enlargedTopic);
  const suspect = enlarged ?? stored[0];
  const remedy = remedyFor(suspect, contact, evidence);
  const { action, commands } = growing !== undefined || remedy.isReadOnly
    ? remedy
    : withoutDeletion(suspect, enlarged !== undefined);
  const cause = enlarged === undefined
    ? ", but no topic has been seen to take the last of its space"
    : enlarged === stored[0]
    ? ""
    : `, but ${enlarged.name} has taken the most space lately`;
  const largest = topics.length === 1 ? "topic is" : "topics are";
  return {
    fact: `its largest ${largest} ${listed(sizes)}${internal}${cause}`,
    advice: `Free some disk space, or ${action}`,
    command: commands.map((args) => clientCommand(evidence.status, args)).join(" && "),
  };
}

function withoutDeletion(suspect: StoredTopic, isEnlarged: boolean): Remedy {
  const causes = isEnlarged
    ? ""
    : "Copies of replicas, a restore or other files may have filled it. ";
  return {
    action: `enlarge the disk. ${causes}To see the size and the limits of ${suspect.name}`,
    commands: [`topic describe ${argumentWord(suspect.name)}`],
  };
}

/** A server that has only caught up on a topic has not seen it grow, but another full one may have. */
function growingTopicOf({ disk }: Contact, { contacts }: Evidence): string | undefined {
  return disk?.growingTopic ??
    contacts.values().find((other) => other.disk?.isFull && other.disk.growingTopic !== undefined)
      ?.disk?.growingTopic;
}

function partitionsOn(servers: readonly string[], { status }: Evidence): PartitionStatus[] {
  const replicaIds = status.brokers.filter(({ id }) => servers.includes(id))
    .map(({ replicaId }) => replicaId);
  return status.partitions.filter(({ voters, sizeBytes }) =>
    sizeBytes > 0 && replicaIds.some((id) => voters.includes(id))
  );
}

/** Returns the largest topic first. */
function topicsOf(stored: readonly PartitionStatus[]): StoredTopic[] {
  return [...Map.groupBy(stored, ({ topic }) => topic)].map(([name, partitions]) => ({
    name,
    bytes: partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    partitions: partitions.toSorted((left, right) => right.sizeBytes - left.sizeBytes)
      .map(({ partition }) => partition),
    largestPartitionBytes: Math.max(...partitions.map(({ sizeBytes }) => sizeBytes)),
  })).sort((left, right) => right.bytes - left.bytes);
}

/** A size limit would delete unfinished jobs, so a topic that may hold jobs never gets one. */
function remedyFor(topic: StoredTopic, contact: Contact, evidence: Evidence): Remedy {
  const { name } = topic;
  const queues = evidence.jobs?.queues.filter((queue) => queue.topic === name) ?? [];
  if (queues.length === 0) return remedyWithoutGroups(topic, evidence);
  const contacts = [...evidence.contacts.values()];
  if (contacts.some(({ disk }) => disk?.keepingFinishedJobs.includes(name))) {
    return {
      holds: "jobs that stay when they are finished",
      action: `let ${name} delete the jobs that every group has finished`,
      commands: [`topic alter ${argumentWord(name)} --until-done on`],
    };
  }
  const [deadest] = queues.toSorted((left, right) => right.dead - left.dead);
  const unread = contacts.flatMap(({ lags = [] }) => lags).filter((lag) => lag.topic === name)
    .reduce((sum, { messages }) => sum + messages, 0);
  const backlog = Math.max(unread, ...queues.map(livingJobs));
  // Finished jobs stay until their segment is deleted, and a few dead ones are not to blame for that.
  const mayFillTopic = deadest.dead * limits.messageBytes >= topic.bytes / 2;
  if (deadest.dead > backlog && mayFillTopic) return deadJobs(topic, deadest, contact, evidence);
  return {
    holds: backlog > 0 ? counted(backlog, "unfinished job") : undefined,
    action:
      `let every group of ${name} finish its jobs, and delete the groups that you no longer ` +
      "use. To see what they wait for",
    commands: [`explain ${argumentWord(name)}`],
    isReadOnly: true,
  };
}

function remedyWithoutGroups(topic: StoredTopic, evidence: Evidence): Remedy {
  const { name } = topic;
  if (evidence.jobs?.unclaimed.some((report) => report.topic === name)) {
    return {
      holds: "jobs that no group has started",
      action: `start the workers of ${name}, or delete it if nothing needs it. For details`,
      commands: [`explain ${argumentWord(name)}`],
      isReadOnly: true,
    };
  }
  if (knowsAllQueues(evidence)) return sizeLimit(topic, evidence);
  return {
    action:
      `limit the size of ${name} unless it holds jobs, which a coordinator has not reported ` +
      "(see docs/operations/troubleshooting.md#a-disk-is-full). To see its settings",
    commands: [`topic describe ${argumentWord(name)}`],
  };
}

/** A queue looks like a stream unless the leader of its coordinator has returned its metrics. */
function knowsAllQueues({ status, contacts, jobs }: Evidence): boolean {
  const reporting = status.brokers.filter(({ id }) => {
    const contact = contacts.get(id);
    return contact?.failure === null && !contact.lacksMetrics;
  });
  return jobs !== undefined && status.partitions
    .filter((one) => !isUserPartition(one) && one.partition < COORDINATOR_PARTITIONS)
    .every(({ leader }) => reporting.some(({ replicaId }) => replicaId === leader));
}

function livingJobs(
  { ready, delayed, blocked, running, suspended, unscanned }: QueueReport,
): number {
  return ready + delayed + blocked + running + suspended + unscanned;
}

/** Returns 0 if no size limit frees space, and null if no leader has reported one. */
function freeingLimitOf({ name, partitions }: StoredTopic, { contacts }: Evidence): number | null {
  const reported = new Map(
    contacts.values().flatMap(({ disk }) => disk?.freeingLimits ?? [])
      .filter(({ topic }) => topic === name).map(({ partition, bytes }) => [partition, bytes]),
  );
  const sizes = partitions.flatMap((partition) => reported.get(partition) ?? []);
  return sizes.length === 0 ? null : sizes.find((bytes) => bytes > 0) ?? 0;
}

function sizeLimit(stored: StoredTopic, evidence: Evidence): Remedy {
  const [{ name, largestPartitionBytes }, { status, jobs }] = [stored, evidence];
  const output = jobs?.outputs.find(({ topic }) => topic === name);
  const holds = output && `the ${output.kind.replace("_", " ")} of ${output.group}`;
  const freeingBytes = freeingLimitOf(stored, evidence);
  if (freeingBytes === 0) {
    return {
      holds,
      action:
        `delete the messages of ${name} after ten seconds, even if they are unread, until you ` +
        "choose its permanent limits. A size limit may free nothing now, because only whole " +
        "segments are deleted",
      commands: [`topic alter ${argumentWord(name)} --retention-time 10s`],
    };
  }
  // Rounding up to a mebibyte would keep the segment.
  const limit = freeingBytes !== null && freeingBytes < MIB
    ? formatSize(freeingBytes)
    : sizeFlag(Math.min(largestPartitionBytes / 2, freeingBytes ?? Infinity));
  const byTime = clientCommand(
    status,
    `topic alter ${argumentWord(name)} --retention-time DURATION`,
  );
  const alternative = freeingBytes === null && largestPartitionBytes < TWO_SEGMENTS_BYTES
    ? ". Only whole segments are deleted, so if this frees nothing, run " +
      `\`${byTime}\` with a short time`
    : "";
  return {
    holds,
    action: `limit the size of ${name}, which deletes its oldest messages even if they are ` +
      `unread or unfinished, or the last values of compacted keys${alternative}`,
    commands: [`topic alter ${argumentWord(name)} --retention-bytes ${limit}`],
  };
}

function deadJobs(
  { name, bytes }: StoredTopic,
  { group, dead }: QueueReport,
  { disk, freeBytes }: Contact,
  { status, jobs }: Evidence,
): Remedy {
  const label = groupLabel(group, [name]);
  const holds = counted(dead, "dead job");
  const hasLetters = jobs?.outputs.some((one) =>
    one.group === group && one.kind === "dead_letters"
  );
  const letters = `${group}.dead`;
  // A full disk refuses the letters, and an existing topic may have another purpose.
  if (hasLetters || disk?.isFull || status.partitions.some(({ topic }) => topic === letters)) {
    const bound = hasLetters ? "a shorter --keep-dead" : "--dead-letters";
    return {
      holds,
      action: `discard the dead jobs of ${label}. To limit future dead jobs, run \`trilog group ` +
        `set\` with ${bound}`,
      commands: [`job cancel ${argumentWord(group)} --state dead ${flagWord("topic", name)}`],
    };
  }
  const size = sizeFlag(Math.min(bytes, freeBytes ?? Infinity) / 2);
  return {
    holds,
    action:
      `let the dead jobs of ${label} expire after an hour, and keep only the newest ${size} ` +
      "of them in a dead-letter topic",
    commands: [
      `topic create ${argumentWord(letters)} --retention-bytes ${size}`,
      `group set ${argumentWord(group)} ${flagWord("dead-letters", letters)} --keep-dead 1h`,
    ],
  };
}

/** A size of 0 would mean no limit. */
function sizeFlag(bytes: number): string {
  return `${Math.max(1, Math.floor(bytes / MIB))}MiB`;
}
