/**
 * A topic's messages as server-sent events, for browsers and everything that reads lines.
 *
 * A browser reconnects with the last event id that it has seen. So a stream begins with an id, and every
 * id has the next offset of every partition, also of those that have had no message.
 */

import { sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { type Fetched, PartitionReader } from "../client/partition_reader.ts";
import { PartitionReads } from "../client/partition_reads.ts";
import type { TopicMetadata } from "../protocol/mod.ts";
import { recordFields } from "./consuming.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";
import { failureEvent, type HttpAnswer } from "./message.ts";
import { invalidParameter } from "./parameters.ts";

/** A broker that has nothing new answers after this time; then the connection shows a sign of life. */
const QUIET_MS = 10_000;
const PART_BYTES = 256 * 1024;
/** How often a stream checks for new partitions, and lets the router check its permission. */
const CHECK_MS = 1_000;

/** Where a client continues; an event id is this as text, such as `0:17,1:4;p/3/0`. */
interface Cursor {
  /** The offset of the next message, by partition. */
  readonly offsets: Map<number, number>;
  /** Tells the topic from a deleted one of the same name. Ids of earlier releases have none. */
  readonly topicId: string | undefined;
}

export async function stream(queue: Queue, exchange: Exchange): Promise<HttpAnswer> {
  const topic = topicOf(exchange);
  const from = exchange.parameters.optionalText("from") ?? "latest";
  if (from !== "earliest" && from !== "latest") {
    throw invalidParameter("from", "earliest or latest is needed");
  }
  const last = cursorOf(String(exchange.headers["last-event-id"] ?? ""));
  const isOfOtherTopic = (metadata: TopicMetadata) =>
    last.topicId !== undefined && last.topicId !== topicIdOf(metadata);
  // The cached metadata may be those of the deleted topic.
  if (isOfOtherTopic(await queue.topic(topic))) await queue.refresh(exchange.leftMs());
  const metadata = await queue.topic(topic);
  // A partition or a topic that is new since the last event is read from its first message.
  const at = last.offsets.size > 0 ? "earliest" : from;
  const offsets = new Map(isOfOtherTopic(metadata) ? [] : last.offsets);
  const bounds = () => ({ deadlineMs: exchange.leftMs(), signal: exchange.signal });
  const missing = metadata.partitions.filter(({ partition }) => !offsets.has(partition));
  const found = await Promise.all(
    missing.map(({ partition }) =>
      new PartitionReads(queue, { topic, partition }, bounds).offset(at)
    ),
  );
  for (const [index, { partition }] of missing.entries()) offsets.set(partition, found[index]);
  // The lookups have corrected the cache if it was outdated.
  const present = missing.length === metadata.partitions.length
    ? await queue.topic(topic)
    : metadata;
  const cursor = { offsets, topicId: topicIdOf(present) };
  const headers = { "content-type": "text/event-stream" };
  const parts = new TopicEvents(queue, present, cursor, exchange.signal).parts();
  return { status: 200, headers, body: `retry: 1000\n${idField(cursor)}`, parts };
}

/** The outcome of one fetch; null stands for the periodic check. */
type Arrival = { readonly reader: PartitionReader; readonly fetched: Fetched } | null;

class TopicEvents {
  /** The fetch that is in flight, by partition. */
  private readonly fetches = new Map<number, Promise<Arrival>>();
  private readonly ended = new AbortController();
  private readonly signal: AbortSignal;

  constructor(
    private readonly queue: Queue,
    private readonly topic: TopicMetadata,
    private readonly cursor: Cursor,
    clientGone: AbortSignal,
  ) {
    this.signal = AbortSignal.any([clientGone, this.ended.signal]);
  }

  /** Ends with the client, or with an event that says why there are no more. */
  async *parts(): AsyncGenerator<string, void, void> {
    try {
      this.readNewPartitions(this.topic);
      let check = this.nextCheck();
      while (!this.signal.aborted) {
        const arrival = await Promise.race([check, ...this.fetches.values()]);
        if (arrival === null) check = this.nextCheck();
        yield arrival === null ? "" : this.eventsOf(arrival.reader, arrival.fetched);
      }
    } catch (thrown) {
      yield failureEvent(toTrilogError(thrown));
    } finally {
      this.ended.abort();
    }
  }

  private async nextCheck(): Promise<Arrival> {
    await sleep(this.queue.clock, CHECK_MS);
    if (this.signal.aborted) return null;
    // The fetches report a topic that was deleted or replaced.
    const metadata = await this.queue.topic(this.topic.name).catch(() => this.topic);
    if (topicIdOf(metadata) === this.cursor.topicId) this.readNewPartitions(metadata);
    return null;
  }

  private readNewPartitions({ name, partitions }: TopicMetadata): void {
    const { queue, signal, cursor: { offsets } } = this;
    for (const { partition, groupId } of partitions) {
      if (this.fetches.has(partition)) continue;
      const from = offsets.get(partition) ?? 0;
      const options = { from, groupId, signal, maxWaitMs: QUIET_MS, maxBytes: PART_BYTES };
      this.fetch(new PartitionReader(queue, name, partition, { ...options, onBehind: "earliest" }));
    }
  }

  private fetch(reader: PartitionReader): void {
    const arrival = reader.next().then((fetched) => ({ reader, fetched }));
    // It may fail while the client is busy with another part, or after the stream has ended.
    arrival.catch(() => {});
    // The race prefers earlier entries, so a busy partition has to queue behind the others.
    this.fetches.delete(reader.partition);
    this.fetches.set(reader.partition, arrival);
  }

  /** The last event of a part has the id: a client that lost some of them gets the part again. */
  private eventsOf(reader: PartitionReader, { partition, records, startOffset }: Fetched): string {
    const { cursor } = this;
    const from = cursor.offsets.get(partition) ?? 0;
    const to = reader.offset;
    cursor.offsets.set(partition, to);
    this.fetch(reader);
    const data = records.map((record) =>
      `data: ${JSON.stringify({ partition, ...recordFields(record) })}\n`
    );
    if (data.length > 0) return data.join("\n") + idField(cursor);
    if (to === from) return ":\n\n";
    if (to < from || startOffset <= from) return idField(cursor);
    return `event: skipped\ndata: ${JSON.stringify({ partition, from, to })}\n${idField(cursor)}`;
  }
}

/** The Raft group of a partition is never reused. */
function topicIdOf({ partitions }: TopicMetadata): string {
  return partitions[0].groupId;
}

/** The id field and the blank line that ends an event. Without data it only sets the client's id. */
function idField({ offsets, topicId }: Cursor): string {
  const pairs = [...offsets].map(([partition, offset]) => `${partition}:${offset}`);
  return `id: ${pairs.join(",")};${topicId}\n\n`;
}

function cursorOf(id: string): Cursor {
  const [pairs, topicId] = id.split(";");
  const offsets = [...pairs.matchAll(/(\d{1,9}):(\d{1,15})/g)]
    .map(([, partition, offset]) => [Number(partition), Number(offset)] as const);
  return { offsets: new Map(offsets), topicId };
}
