/**
 * This module streams a topic's messages as server-sent events, for browsers and other
 * line-oriented clients.
 *
 * A browser reconnects with the last event id that it has seen. A stream therefore begins with an
 * id, and every id contains the next offset of every partition, including partitions that have had
 * no message.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { awaitedLater } from "../../../base/async/awaited_later.ts";
import { sleep } from "../../../base/time/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { type Fetched, PartitionReader } from "../../../client/consumer/partition_reader.ts";
import { PartitionReads } from "../../../client/consumer/partition_reads.ts";
import { type LostRange, offsetsWithoutJumps, type TopicMetadata } from "../../../protocol/mod.ts";
import { EVENT_STREAM_HEADERS } from "./event_stream.ts";
import { type ApiClient, type Exchange, topicOf } from "../exchange.ts";
import { failureEvent, type HttpResponse } from "../message.ts";
import { recordFields } from "./message_fields.ts";

/** The long-poll time of a fetch. After an empty fetch, the stream sends a keep-alive comment. */
const LONG_POLL_MS = 10_000;
const MAX_FETCH_BYTES = 256 * 1024;
/**
 * The interval at which a stream checks for new partitions and lets the router check the client's
 * permission.
 */
const CHECK_MS = 1_000;

/**
 * The position at which a client resumes. An event id is its text form, such as `0:17,1:4;p/3/0`.
 */
interface Cursor {
  /** The offset of the next message, by partition. */
  readonly offsets: Map<number, number>;
  /**
   * The id that distinguishes the topic from a deleted topic with the same name. An event id may
   * lack this part.
   */
  readonly topicId: string | undefined;
}

export async function stream(
  client: ApiClient,
  exchange: Exchange,
  from: "earliest" | "latest",
): Promise<HttpResponse> {
  const topic = topicOf(exchange);
  const resumeFrom = cursorOf(String(exchange.headers["last-event-id"] ?? ""));
  const isOfOtherTopic = (metadata: TopicMetadata) =>
    resumeFrom.topicId !== undefined && resumeFrom.topicId !== topicIdOf(metadata);
  // The cached metadata may belong to the deleted topic.
  if (isOfOtherTopic(await client.topic(topic))) await client.refresh(exchange.remainingMs());
  const metadata = await client.topic(topic);
  // A partition or a topic that is new since the last event is read from its first message.
  const at = resumeFrom.offsets.size > 0 ? "earliest" : from;
  const offsets = new Map(isOfOtherTopic(metadata) ? [] : resumeFrom.offsets);
  const bounds = () => ({ deadlineMs: exchange.remainingMs(), signal: exchange.signal() });
  const missing = metadata.partitions.filter(({ partition }) => !offsets.has(partition));
  const startOffsets = await Promise.all(
    missing.map(({ partition }) =>
      new PartitionReads(client, { topic, partition }, bounds).offset(at)
    ),
  );
  for (const [index, { partition }] of missing.entries()) {
    offsets.set(partition, startOffsets[index]);
  }
  // The offset lookups above have refreshed the cached metadata if it was outdated.
  const current = missing.length === metadata.partitions.length
    ? await client.topic(topic)
    : metadata;
  const cursor = { offsets, topicId: topicIdOf(current) };
  const headers = EVENT_STREAM_HEADERS;
  const parts = new TopicEvents(client, current, cursor, exchange.signal()).parts();
  return { status: 200, headers, body: `retry: 1000\n${idField(cursor)}`, parts };
}

/** The result of one fetch, or null for the periodic check. */
type FetchResult = { readonly reader: PartitionReader; readonly fetched: Fetched } | null;

class TopicEvents {
  /** The fetch that is in flight, by partition. */
  private readonly fetches = new Map<number, Promise<FetchResult>>();
  /** The ranges that the last fetch has found to be lost, by partition. */
  private readonly losses = new Map<number, LostRange[]>();
  private readonly ended = new AbortController();
  private readonly signal: AbortSignal;

  constructor(
    private readonly client: ApiClient,
    private readonly topic: TopicMetadata,
    private readonly cursor: Cursor,
    disconnected: AbortSignal,
  ) {
    this.signal = AbortSignal.any([disconnected, this.ended.signal]);
  }

  /** Yields events until the client disconnects. After an error, it ends with a `failure` event. */
  async *parts(): AsyncGenerator<string, void, void> {
    try {
      this.readNewPartitions(this.topic);
      let check = this.nextCheck();
      while (!this.signal.aborted) {
        const fetchResult = await Promise.race([check, ...this.fetches.values()]);
        if (fetchResult === null) check = this.nextCheck();
        yield fetchResult === null ? "" : this.eventsOf(fetchResult.reader, fetchResult.fetched);
      }
    } catch (thrown) {
      yield failureEvent(toTrilogError(thrown));
    } finally {
      this.ended.abort();
    }
  }

  private async nextCheck(): Promise<FetchResult> {
    await sleep(this.client.clock, CHECK_MS);
    if (this.signal.aborted) return null;
    const metadata = await this.client.topic(this.topic.name).catch(
      ignoreBecause("the fetches report a deleted or replaced topic", this.topic),
    );
    if (topicIdOf(metadata) === this.cursor.topicId) this.readNewPartitions(metadata);
    return null;
  }

  private readNewPartitions({ name, partitions }: TopicMetadata): void {
    const { client, signal, cursor: { offsets } } = this;
    for (const { partition, raftGroupId } of partitions) {
      if (this.fetches.has(partition)) continue;
      const from = offsets.get(partition) ?? 0;
      const options = {
        from,
        groupId: raftGroupId,
        signal,
        maxWaitMs: LONG_POLL_MS,
        maxBytes: MAX_FETCH_BYTES,
        onLoss: (from: number, to: number) =>
          this.losses.getOrInsert(partition, []).push({ from, to }),
      };
      this.fetch(
        new PartitionReader(client, name, partition, { ...options, onBehind: "earliest" }),
      );
    }
  }

  private fetch(reader: PartitionReader): void {
    const fetchResult = reader.next().then((fetched) => ({ reader, fetched }));
    // The fetch may fail while the client is still reading another chunk, or after the stream has
    // ended.
    awaitedLater(fetchResult);
    // `Promise.race` prefers earlier entries, so move this partition to the end to keep it from
    // starving the others.
    this.fetches.delete(reader.partition);
    this.fetches.set(reader.partition, fetchResult);
  }

  /**
   * Formats fetched messages as events. Only the last event has an id, so a client that disconnects
   * before that event receives all of these messages again.
   */
  private eventsOf(reader: PartitionReader, { partition, records, startOffset }: Fetched): string {
    const { cursor } = this;
    const from = cursor.offsets.get(partition) ?? 0;
    const to = reader.offset;
    cursor.offsets.set(partition, to);
    const skipped = this.losses.get(partition)?.splice(0) ?? [];
    // The jump of a restore skips no message.
    const isBehind = startOffset > from && offsetsWithoutJumps(from, to) > 0;
    if (records.length === 0 && skipped.length === 0 && isBehind) skipped.push({ from, to });
    this.fetch(reader);
    const gaps = skipped.map((range) =>
      `event: skipped\ndata: ${JSON.stringify({ partition, ...range })}\n`
    );
    const data = records.map((record) =>
      `data: ${JSON.stringify({ partition, ...recordFields(record) })}\n`
    );
    return to === from ? ":\n\n" : [...gaps, ...data].join("\n") + idField(cursor);
  }
}

/** Returns an id for the topic. It uses the Raft group id of partition 0, which is never reused. */
function topicIdOf({ partitions }: TopicMetadata): string {
  return partitions[0].raftGroupId;
}

/**
 * Returns the id field and the blank line that ends an event. An event without data only sets the
 * client's last id.
 */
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
