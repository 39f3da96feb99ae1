/**
 * Coordinators tell the leaders of partitions which ids must stay held, and give the topic of a queue
 * or an event the option that holds them. See "Job ids" in `../DESIGN.md`.
 */

import { concatBytes } from "../../../base/encoding/bytes.ts";
import { EVENT_IDS_LEVEL } from "../../../base/levels.ts";
import { groupPartOf, hashInStem } from "../../../client/rerun/rerun_ids.ts";
import { ADMIN_TIMEOUT_MS } from "../../../client/topic_admin.ts";
import {
  configureTopicMethod,
  EVENT_TOPIC,
  finishedInEventMethod,
  finishedInQueueMethod,
  HOLD_IDS,
  holdsIds,
  isEventTopic,
  rerunIdsMethod,
} from "../../../protocol/mod.ts";
import { queueKindOf } from "../../../protocol/jobs/queue_terms.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { finishedRangesPage } from "./finished_ranges.ts";
import type { GroupCall, JobServiceOptions } from "./group_call.ts";
import { isBehindReruns } from "../reruns/rerun_horizons.ts";
import { idHashOf } from "../../../client/jobs/job_ids.ts";

/** Hashing the ids of a page takes a few milliseconds. */
const PAGE_STEMS = 2_000;

export function serveHeldIds({ handle, coordinatorOf }: JobServiceOptions): void {
  handle(finishedInQueueMethod, async (partition, { partitionRef, from, to }) => {
    await coordinatorOf(partition);
    const { machine } = partition;
    const own = machine.group(partitionRef.topic)?.sharePartitions.get(partitionRef.raftGroupId);
    const readers = { offsets: [], tables: own === undefined ? [] : [own.table] };
    return finishedRangesPage(readers, from, to, machine.limits.pageSpans);
  }, "peers");
  handle(finishedInEventMethod, async (partition, { partitionRef, from, to }) => {
    await coordinatorOf(partition);
    const { machine } = partition;
    const { topic, raftGroupId } = partitionRef;
    const holders = machine.allGroups()
      .filter((group) => group.name.startsWith(topic) && ownTopicOf(group) === topic).toArray();
    const tables = holders.flatMap((one) => one.sharePartitions.get(raftGroupId)?.table ?? []);
    // A group that has not followed an added partition yet will read it from its start.
    const offsets = tables.length < holders.length ? [0] : [];
    const page = finishedRangesPage({ offsets, tables }, from, to, machine.limits.pageSpans);
    return { ...page, groups: holders.map(({ name }) => name) };
  }, "peers");
  handle(rerunIdsMethod, async (partition, { group, from }) => {
    const coordinator = await coordinatorOf(partition);
    const isBehind = await isBehindReruns(coordinator, partition.machine, group);
    const stems = partition.machine.results.of(group)?.stemsOfOpenReruns()
      .drop(from).take(PAGE_STEMS).toArray() ?? [];
    const next = stems.length < PAGE_STEMS ? null : from + PAGE_STEMS;
    const groupPart = groupPartOf(
      group,
      partition.machine.sharePartitionsOf(group)[0]?.topic ?? null,
    );
    const hashes = stems.flatMap((stem) => idHashesOfStem(stem, groupPart));
    return { idHashes: concatBytes(hashes), next, isBehind };
  }, "peers");
}

/** Returns the only topic of a queue or a subscription, or null for any other group. */
function ownTopicOf({ name, sharePartitions }: WorkGroup): string | null {
  const topics = sharePartitions.values().map(({ topic }) => topic).toArray();
  return queueKindOf(name, topics) === null ? null : topics[0];
}

/** Returns the hashes of the ids to which the stem of a rerun may belong. */
function idHashesOfStem(stem: string, groupPart: string): Uint8Array[] {
  const base = stem.endsWith(groupPart) ? stem.slice(0, stem.length - groupPart.length) : stem;
  const hash = hashInStem(base);
  return hash === null ? [idHashOf(base)] : [idHashOf(base), Uint8Array.fromHex(hash)];
}

/**
 * Makes the topic of a queue or a subscription with steps hold ids. The coordinator does this, because
 * the application's user may lack the permission to alter a topic.
 */
export async function holdIdsOfTopic(
  { topics, client }: JobServiceOptions,
  { name, partition: { machine, replica } }: GroupCall,
): Promise<void> {
  const group = machine.group(name);
  const topic = group?.settings.steps ? ownTopicOf(group) : null;
  // A broker of 0.10.0 would hold the ids of an event until retention had deleted their messages.
  if (topic === null || (topic !== name && replica.level < EVENT_IDS_LEVEL)) return;
  const isSet = () => {
    const options = topics.current?.byName.get(topic)?.options;
    return options && holdsIds(options) && (topic === name || isEventTopic(options));
  };
  if (isSet()) return;
  await topics.tryLatest();
  if (isSet() !== false) return;
  const names = topic === name ? [HOLD_IDS] : [HOLD_IDS, EVENT_TOPIC];
  await client.managers.request(configureTopicMethod, {
    requestId: client.newRequestId(),
    name: topic,
    retentionBytes: null,
    retentionMs: null,
    options: names.map((name) => ({ name, value: "true" })),
    ifChecksum: null,
  }, ADMIN_TIMEOUT_MS);
}
