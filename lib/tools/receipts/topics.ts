/** What receipts are held against: the messages of a cluster, and what its topics removed by their rules. */

import { toTrilogError } from "../../base/errors.ts";
import type { BatchRecord } from "../../queue/batch/batch_reader.ts";
import type { Client } from "../../queue/client/client.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import { compactedMethod, isUntilDone, lostOffsetsMethod } from "../../queue/protocol/mod.ts";
import { managerAsker, optionsByTopic } from "../operations/managers_client.ts";

const BOUNDS = { deadlineMs: 10_000 };

type Stored = Pick<BatchRecord, "offset" | "key" | "value">;

export interface Topics {
  /** The messages that are there of those from `from` to `last`, and perhaps some more. */
  read(
    topic: string,
    partition: number,
    from: number,
    last: number,
  ): AsyncIterable<readonly Stored[]>;
  /** Says of an offset without a message whether a rule of the topic explains that. */
  dropped(topic: string, partition: number): Promise<(offset: number) => boolean>;
}

export function topicsOf(client: Client): Topics {
  return {
    async *read(topic, partition, from, last) {
      const end = await client.offset(topic, partition, "latest").catch(whereGone(0));
      const reader = client.reader(topic, partition, { from, onBehind: "earliest" });
      while (reader.offset <= last) {
        if (reader.offset >= end && !await holds(client, topic, partition, reader.offset)) return;
        yield (await reader.next()).records;
      }
    },
    dropped: (topic, partition) =>
      droppedIn(client, topic, partition).catch(whereGone(() => false)),
  };
}

/** Whether an offset is given out: behind an open transaction its message has to be waited for. */
function holds(client: Client, topic: string, partition: number, offset: number): Promise<boolean> {
  return new PartitionReads(client, { topic, partition }, () => BOUNDS).fetch(offset + 1, 1).then(
    () => true,
  ).catch(upon(["offset_out_of_range"], false)).catch(whereGone(false));
}

async function droppedIn(client: Client, topic: string, partition: number) {
  const [start, { settings }, options, { ranges }, { last }] = await Promise.all([
    client.offset(topic, partition, "earliest"),
    client.topic(topic),
    optionsByTopic(managerAsker(client.managers, BOUNDS.deadlineMs)),
    client.partitionRequest(topic, partition, lostOffsetsMethod, {}, BOUNDS)
      .catch(whereUnknown({ ranges: [] })),
    client.partitionRequest(topic, partition, compactedMethod, {}, BOUNDS)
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
