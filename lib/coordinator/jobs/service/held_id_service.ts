/**
 * This module tells the leaders of a queue's partitions which ids must stay held, and gives the topic of
 * a workflow the option that holds them. See "Job ids" in `../DESIGN.md`.
 */

import { concatBytes } from "../../../base/encoding/bytes.ts";
import { hashInStem } from "../../../client/rerun/rerun_ids.ts";
import { ADMIN_TIMEOUT_MS } from "../../../client/topic_admin.ts";
import {
  type ConfigureRequest,
  configureTopicMethod,
  finishedInQueueMethod,
  HOLD_IDS,
  holdsIds,
  rerunIdsMethod,
} from "../../../protocol/mod.ts";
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
  handle(rerunIdsMethod, async (partition, { group, from }) => {
    const coordinator = await coordinatorOf(partition);
    const isBehind = await isBehindReruns(coordinator, partition.machine, group);
    const stems = partition.machine.results.of(group)?.stemsOfOpenReruns()
      .drop(from).take(PAGE_STEMS).toArray() ?? [];
    const next = stems.length < PAGE_STEMS ? null : from + PAGE_STEMS;
    return { idHashes: concatBytes(stems.flatMap(idHashesOfStem)), next, isBehind };
  }, "peers");
}

/** Returns the hashes of the ids to which the stem of a rerun may belong. */
function idHashesOfStem(stem: string): Uint8Array[] {
  const hash = hashInStem(stem);
  return hash === null ? [idHashOf(stem)] : [idHashOf(stem), Uint8Array.fromHex(hash)];
}

/**
 * Makes the topic of a queue hold ids exactly if a request has left the queue a workflow. The
 * coordinator does this, because the application's user may lack the permission to alter a topic.
 */
export async function followWorkflowSetting(
  { topics, client }: JobServiceOptions,
  { name, partition: { machine } }: GroupCall,
  { limits, ifMissing }: ConfigureRequest,
  wasWorkflow: boolean,
): Promise<void> {
  const isWorkflow = machine.group(name)?.settings.workflow ?? false;
  const isEnded = !ifMissing && (wasWorkflow || limits.workflow === false);
  const isQueue = machine.sharePartitionsOf(name).some(({ topic }) => topic === name);
  if (!isQueue || !(isWorkflow ? limits.workflow : isEnded)) return;
  const isSet = () => {
    const options = topics.current?.byName.get(name)?.options;
    return options && holdsIds(options);
  };
  if (isSet() === isWorkflow) return;
  await topics.tryLatest();
  if (isSet() !== !isWorkflow) return;
  await client.managers.request(configureTopicMethod, {
    requestId: client.newRequestId(),
    name,
    retentionBytes: null,
    retentionMs: null,
    options: [{ name: HOLD_IDS, value: isWorkflow ? "true" : null }],
    ifChecksum: null,
  }, ADMIN_TIMEOUT_MS);
}
