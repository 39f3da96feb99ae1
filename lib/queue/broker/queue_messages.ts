/** What the coordinator reads and copies, through a client of the cluster: the messages may be elsewhere. */

import { utf8 } from "../../base/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { mixOf } from "../../base/mix.ts";
import { type BatchRecord, endOffsetOf } from "../batch/batch_reader.ts";
import type { Client } from "../client/client.ts";
import { sendOneMessage } from "../client/one_message.ts";
import { PartitionReads, recordsFrom } from "../client/partition_reads.ts";
import type { Place } from "../protocol/mod.ts";
import type { Messages, Part } from "../groups/lane_supply.ts";
import type { Lane } from "../groups/machine.ts";

/** Bytes that are read of a partition at a time. */
const READ_BYTES = 256 * 1024;
/** How long a read waits for messages: then it looks whether workers still ask. */
const READ_WAIT_MS = 1_000;
const REQUEST_MS = 5_000;

export class QueueMessages implements Messages {
  constructor(private readonly queue: Client) {}

  async partitions(topic: string): Promise<Place[]> {
    const { partitions } = await this.queue.topic(topic);
    return partitions.map(({ partition, groupId }) => ({ topic, partition, groupId }));
  }

  offset({ topic, partition }: Place, at: "earliest" | "latest"): Promise<number> {
    return this.queue.offset(topic, partition, at);
  }

  async read(place: Place, offset: number): Promise<Part> {
    const bounds = () => ({ deadlineMs: REQUEST_MS, pin: { groupId: place.groupId } });
    const reads = new PartitionReads(this.queue, place, bounds);
    try {
      const fetched = await reads.fetch(offset, READ_BYTES, { maxWaitMs: READ_WAIT_MS });
      const records = recordsFrom(fetched, offset);
      const last = fetched.batches.at(-1);
      // A compaction has left nothing there.
      if (records.length === 0 && last !== undefined) {
        return await this.read(place, endOffsetOf(last));
      }
      return { records, startOffset: fetched.startOffset, endOffset: fetched.endOffset };
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "offset_out_of_range") throw thrown;
      // Retention has been quicker than the group.
      const startOffset = await this.offset(place, "earliest");
      if (startOffset <= offset) throw thrown;
      return await this.read(place, startOffset);
    }
  }

  /** The copy names its source. */
  async bury(place: Place, lane: Lane, record: BatchRecord, tries: number): Promise<void> {
    const source = {
      "trilog-dead-topic": lane.topic,
      "trilog-dead-partition": String(lane.partition),
      "trilog-dead-offset": String(record.offset),
      "trilog-dead-group": lane.group,
      "trilog-dead-tries": String(tries),
    };
    const headers = Object.entries(source).map(([key, value]) => ({ key, value: utf8(value) }));
    const message = { ...record, headers: [...record.headers, ...headers] };
    const names = [lane.groupId, lane.group].flatMap((name) => [...utf8(name)]);
    const identity = mixOf(...names, record.offset) * 2 ** 20 + record.offset % 2 ** 20;
    await sendOneMessage(this.queue, place.topic, place.partition, message, identity, REQUEST_MS);
  }
}
