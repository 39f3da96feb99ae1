/** A topic's messages as server-sent events, for browsers and everything that reads lines. */

import { toTrilogError } from "../../base/errors.ts";
import { type Fetched, PartitionReader } from "../client/partition_reader.ts";
import { PartitionReads } from "../client/partition_reads.ts";
import { recordFields } from "./consuming.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";
import type { HttpAnswer } from "./message.ts";
import { invalidParameter } from "./parameters.ts";

/** A broker that has nothing new answers after this time; then the connection shows a sign of life. */
const QUIET_MS = 10_000;
const PART_BYTES = 256 * 1024;

/** Offsets of the next messages, by partition: the id of an event, with which a browser comes back. */
type Positions = Map<number, number>;

export async function stream(queue: Queue, exchange: Exchange): Promise<HttpAnswer> {
  const topic = topicOf(exchange);
  const from = exchange.parameters.optionalText("from") ?? "latest";
  if (from !== "earliest" && from !== "latest") {
    throw invalidParameter("from", "earliest or latest is needed");
  }
  const known = positionsIn(String(exchange.headers["last-event-id"] ?? ""));
  const { partitions } = await queue.topic(topic);
  const bounds = () => ({ deadlineMs: exchange.leftMs(), signal: exchange.signal });
  const positions: Positions = new Map(
    await Promise.all(partitions.map(async ({ partition }): Promise<[number, number]> => {
      const offset = known.get(partition);
      if (offset !== undefined) return [partition, offset];
      const reads = new PartitionReads(queue, { topic, partition }, bounds);
      // A partition that is new since then is read from its first message.
      return [partition, await reads.offset(known.size > 0 ? "earliest" : from)];
    })),
  );
  const headers = { "content-type": "text/event-stream" };
  const parts = events(queue, topic, positions, exchange.signal);
  return { status: 200, headers, body: "retry: 1000\n\n", parts };
}

/** Ends with the client, or with an event that says why there are no more. */
async function* events(
  queue: Queue,
  topic: string,
  positions: Positions,
  signal: AbortSignal,
): AsyncGenerator<string, void, void> {
  const options = { maxWaitMs: QUIET_MS, maxBytes: PART_BYTES, signal };
  const readers = [...positions].map(([partition, from]) =>
    new PartitionReader(queue, topic, partition, { ...options, from, onBehind: "earliest" })
  );
  const next = async (reader: PartitionReader) => ({ reader, fetched: await reader.next() });
  const underWay = new Map(readers.map((reader) => [reader, next(reader)]));
  try {
    while (!signal.aborted) {
      const { reader, fetched } = await Promise.race(underWay.values());
      positions.set(reader.partition, reader.offset);
      underWay.set(reader, next(reader));
      yield fetched.records.length === 0 ? ":\n\n" : eventsOf(fetched, positions);
    }
  } catch (thrown) {
    const { code, message } = toTrilogError(thrown);
    yield `event: failure\ndata: ${JSON.stringify({ code, message })}\n\n`;
  } finally {
    for (const request of underWay.values()) request.catch(() => {});
  }
}

/** The last event of a part has the id: a client that lost some of them gets the part again. */
function eventsOf({ partition, records }: Fetched, positions: Positions): string {
  const data = records.map((record) =>
    `data: ${JSON.stringify({ partition, ...recordFields(record) })}\n`
  );
  const id = [...positions].map(([number, offset]) => `${number}:${offset}`).join(",");
  return `${data.join("\n")}id: ${id}\n\n`;
}

function positionsIn(id: string): Positions {
  const pairs = [...id.matchAll(/(\d{1,9}):(\d{1,15})/g)];
  return new Map(pairs.map(([, partition, offset]) => [Number(partition), Number(offset)]));
}
