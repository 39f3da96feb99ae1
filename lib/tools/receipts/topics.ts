/** What receipts are held against: the messages of a cluster, and what its topics removed by their rules. */

import { toTrilogError } from "../../base/errors.ts";
import type { BatchRecord } from "../../queue/batch/batch_reader.ts";
import type { RequestBounds } from "../../queue/client/access.ts";
import type { Client } from "../../queue/client/client.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import { compactedMethod, isUntilDone, lostOffsetsMethod } from "../../queue/protocol/mod.ts";
import { managerAsker, optionsByTopic } from "../operations/managers_client.ts";

type Stored = readonly Pick<BatchRecord, "offset" | "key" | "value">[];

export interface Topics {
  /** The messages that are there of those from `from` to `last`, and perhaps some more. */
  read(topic: string, partition: number, from: number, last: number): AsyncIterable<Stored>;
  /** Says of an offset without a message whether a rule of the topic explains that. */
  dropped(topic: string, partition: number): Promise<(offset: number) => boolean>;
}

/** `patienceMs`: how long each request waits for a partition's leader, or for the managers. */
export function topicsOf(client: Client, patienceMs: number): Topics {
  const bounds = { deadlineMs: patienceMs };
  return {
    async *read(topic, partition, from, last) {
      const reads = new PartitionReads(client, { topic, partition }, () => bounds);
      const end = await reads.offset("latest").catch(whereGone(0));
      const reader = client.reader(topic, partition, { from, onBehind: "earliest", patienceMs });
      while (reader.offset <= last) {
        if (reader.offset >= end && !await holds(reads, reader.offset)) return;
        yield (await reader.next()).records;
      }
    },
    dropped: (topic, partition) =>
      droppedIn(client, topic, partition, bounds).catch(whereGone(() => false)),
  };
}

/** Whether an offset is given out: behind an open transaction its message has to be waited for. */
function holds(reads: PartitionReads, offset: number): Promise<boolean> {
  return reads.fetch(offset + 1, 1).then(() => true)
    .catch(upon(["offset_out_of_range"], false)).catch(whereGone(false));
}

async function droppedIn(client: Client, topic: string, partition: number, bounds: RequestBounds) {
  const [start, { settings }, options, { ranges }, { last }] = await Promise.all([
    new PartitionReads(client, { topic, partition }, () => bounds).offset("earliest"),
    client.topic(topic),
    optionsByTopic(managerAsker(client.managers, bounds.deadlineMs)),
    client.partitionRequest(topic, partition, lostOffsetsMethod, {}, bounds)
      .catch(whereUnknown({ ranges: [] })),
    client.partitionRequest(topic, partition, compactedMethod, {}, bounds)
      .catch(whereUnknown({ last: null })),
  ]);
  // Without such a rule a first offset that has moved on proves nothing: a recovery may have done it.
  const isLimited = settings.retentionBytes > 0 || settings.retentionMs > 0 ||
    isUntilDone(options.get(topic) ?? []);
  const removedTo = Math.max(isLimited ? start : 0, last?.to ?? 0);
  return (offset: number) =>
    offset < removedTo && !ranges.some(({ from, to }) => from <= offset && offset < to);
}

function whereGone<T>(instead: T): (thrown: unknown) => T {
  return upon(["no_such_topic", "no_such_partition"], instead);
}

/** Brokers of the first releases do not say. */
function whereUnknown<T>(instead: T): (thrown: unknown) => T {
  return upon(["unsupported_version"], instead);
}

function upon<T>(codes: readonly string[], instead: T): (thrown: unknown) => T {
  return (thrown) => {
    if (codes.includes(toTrilogError(thrown).code)) return instead;
    throw thrown;
  };
}
