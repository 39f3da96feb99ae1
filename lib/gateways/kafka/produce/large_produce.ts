/**
 * This module streams Produce requests that exceed the size limit of other requests, such as a
 * request with one batch for each of many partitions. Each partition is handled as a separate
 * request while the rest is still arriving, so a large request needs memory for only one large
 * batch at a time. That memory is reserved before the batch is read.
 */

import { awaitedLater } from "../../../base/async/awaited_later.ts";
import type { Release } from "../../../base/load/byte_reservations.ts";
import { limits } from "../../../base/limits.ts";
import { kafkaError } from "../wire/error_codes.ts";
import { type FrameReader, frameTooLarge } from "../wire/frame_reader.ts";
import {
  formatOf,
  isSupported,
  readResponse,
  writeRequest,
  writeResponse,
} from "../wire/frames.ts";
import { apis } from "../messages/mod.ts";
import { clientDisconnected } from "../time_slicing.ts";
import { noResponse, type PartitionResponse } from "./producing.ts";
import { NO_UUID } from "../wire/schema.ts";
import type { TopicRef } from "../cluster/topic_ids.ts";
import { FRAME_LENGTH_BYTES, malformedMessage, WireReader } from "../wire/wire.ts";

/** The first version of Produce that identifies topics by id. */
const TOPIC_IDS_MIN_VERSION = 13;
/** The size of the chunks in which skipped bytes are read. */
const SKIP_CHUNK_BYTES = 64 * 1024;

/** A request that has started. `response` resolves later, with the response frame or with null. */
export interface StartedRequest {
  readonly response: Promise<Uint8Array | null>;
}

/** Starts a request, which is passed without its length prefix. */
type StartRequest = (request: Uint8Array) => Promise<StartedRequest>;

/** Resolves when memory for a large batch is available, or with null if the connection has ended. */
export type Reserve = (bytes: number) => Promise<Release | null>;

/**
 * The responses for the partitions of one topic. Each is null if the client expects no response.
 */
interface Topic extends TopicRef {
  readonly pendingResponses: Promise<PartitionResponse | null>[];
}

/**
 * Reads a large Produce request and starts to append the batch of each partition. Resolves when the
 * whole request has been read, which may be before the response is ready.
 */
export async function streamLargeProduce(
  reader: FrameReader,
  length: number,
  start: StartRequest,
  reserve?: Reserve,
): Promise<StartedRequest> {
  const body = new StreamedBody(reader, length);
  const fields = await readFields(body, length);
  const partitionRequests = new PartitionRequests(fields, start, reserve);
  const topics: Topic[] = [];
  for (let topicsLeft = await body.count(); topicsLeft > 0; topicsLeft -= 1) {
    const topic = { ...await readTopic(body, fields.header.version), pendingResponses: [] };
    topics.push(topic);
    for (let remaining = await body.count(); remaining > 0; remaining -= 1) {
      await partitionRequests.start(topic, body);
    }
    await body.skipTaggedFields();
  }
  await body.skip(body.remaining);
  return { response: responseOf(fields, topics) };
}

type Fields = Awaited<ReturnType<typeof readFields>>;

async function readTopic(body: StreamedBody, version: number): Promise<TopicRef> {
  if (version < TOPIC_IDS_MIN_VERSION) return { name: await body.text() ?? "", topicId: NO_UUID };
  return { name: "", topicId: (await body.take(NO_UUID.length / 2)).toHex() };
}

/**
 * Reads the fields that precede the topics. Throws `frame_too_large` if the request is not a
 * Produce request or exceeds its limit.
 */
async function readFields(body: StreamedBody, length: number) {
  const [key, version] = [await body.int16(), await body.int16()];
  const isProduce = key === apis.Produce.key && isSupported("Produce", version);
  const maxBytes = isProduce ? limits.kafkaProduceBytes : limits.kafkaRequestBytes;
  if (length > maxBytes) throw frameTooLarge(length, maxBytes);
  const header = { version, correlationId: await body.int32(), clientId: await body.text() };
  body.isFlexible = formatOf("Produce", version).flexible;
  await body.skipTaggedFields();
  const transactionalId = version >= 3 ? await body.text() : null;
  return { header, transactionalId, acks: await body.int16(), timeoutMs: await body.int32() };
}

async function responseOf(
  { header, acks }: Fields,
  topics: readonly Topic[],
): StartedRequest["response"] {
  const responses = await Promise.all(topics.map(async ({ name, topicId, pendingResponses }) => ({
    name,
    topicId,
    partitionResponses: (await Promise.all(pendingResponses)).filter((partitionResponse) =>
      partitionResponse !== null
    ),
  })));
  return acks === 0 ? noResponse({ responses }) : writeResponse("Produce", header, { responses });
}

/** Starts each partition of a large request as a separate request. */
class PartitionRequests {
  private inFlight: Promise<unknown>[] = [];
  private inFlightBytes = 0;

  constructor(
    private readonly fields: Fields,
    private readonly startRequest: StartRequest,
    private readonly reserve?: Reserve,
  ) {}

  /**
   * Reads the next partition and starts to append its batch. Waits if too many bytes are in flight.
   */
  async start({ pendingResponses, ...topic }: Topic, body: StreamedBody): Promise<void> {
    const index = await body.int32();
    const bytes = await body.arrayOrBytesLength();
    if (bytes > limits.largeMessageBytes) {
      await body.skip(bytes);
      await body.skipTaggedFields();
      const errorMessage = `Cannot produce: the batch has ${bytes} bytes, and max.message.bytes ` +
        `cannot exceed ${limits.largeMessageBytes}`;
      const refused = {
        index,
        errorCode: kafkaError.messageTooLarge,
        errorMessage,
        baseOffset: -1,
      };
      pendingResponses.push(Promise.resolve(refused));
      return;
    }
    const release = bytes > limits.batchBytes ? await this.reserve?.(bytes) : null;
    const { response } = await this.readAndStart(topic, index, bytes, body).catch((thrown) => {
      release?.();
      throw thrown;
    });
    const partitionResponse = response.finally(release).then((frame) => this.decodeResponse(frame));
    pendingResponses.push(partitionResponse);
    this.inFlight.push(partitionResponse);
    this.inFlightBytes += bytes;
    awaitedLater(partitionResponse);
    if (this.inFlightBytes < limits.kafkaRequestBytes) return;
    await Promise.all(this.inFlight);
    this.inFlight = [];
    this.inFlightBytes = 0;
  }

  private async readAndStart(
    topic: TopicRef,
    index: number,
    bytes: number,
    body: StreamedBody,
  ): Promise<StartedRequest> {
    const records = bytes === -1 ? null : await body.take(bytes);
    await body.skipTaggedFields();
    return await this.startRequest(this.requestOf(topic, index, records));
  }

  private requestOf(topic: TopicRef, index: number, records: Uint8Array | null): Uint8Array {
    const { header, ...produceFields } = this.fields;
    const topicData = [{ ...topic, partitionData: [{ index, records }] }];
    return writeRequest("Produce", header, { ...produceFields, topicData }).subarray(
      FRAME_LENGTH_BYTES,
    );
  }

  private decodeResponse(frame: Uint8Array | null): PartitionResponse | null {
    if (frame === null) return null;
    const bytes = frame.subarray(FRAME_LENGTH_BYTES);
    const { responses } = readResponse("Produce", this.fields.header, bytes);
    return responses[0].partitionResponses[0];
  }
}

/** Reads the fields of one request as its bytes arrive. */
class StreamedBody {
  /**
   * Whether the version is flexible. If so, a length is encoded as a varint of the length plus one,
   * and structs end with tagged fields.
   */
  isFlexible = false;
  private elements = 0;

  constructor(private readonly reader: FrameReader, public remaining: number) {}

  async int16(): Promise<number> {
    return new WireReader(await this.take(2)).int16();
  }

  async int32(): Promise<number> {
    return new WireReader(await this.take(4)).int32();
  }

  private async varint(): Promise<number> {
    const bytes: number[] = [];
    do bytes.push((await this.take(1))[0]); while (bytes.at(-1)! >= 0x80 && bytes.length < 5);
    return new WireReader(Uint8Array.from(bytes)).varint();
  }

  async text(): Promise<string | null> {
    const length = this.isFlexible ? await this.varint() - 1 : await this.int16();
    return length === -1 ? null : new WireReader(await this.take(length)).text(length);
  }

  /** Reads the length of an array or a byte string. The length -1 means null. */
  async arrayOrBytesLength(): Promise<number> {
    return this.isFlexible ? await this.varint() - 1 : await this.int32();
  }

  /** Reads the length of an array, and enforces the limit on the total number of elements. */
  async count(): Promise<number> {
    const count = await this.arrayOrBytesLength();
    this.elements += Math.max(0, count);
    if (this.elements <= limits.partitions) return count;
    throw malformedMessage("an array is longer than the limit");
  }

  async take(bytes: number): Promise<Uint8Array> {
    if (bytes < 0 || bytes > this.remaining) throw malformedMessage("it is truncated");
    this.remaining -= bytes;
    const consumed = await this.reader.take(bytes);
    if (consumed !== null) return consumed;
    throw clientDisconnected("read Kafka request");
  }

  async skipTaggedFields(): Promise<void> {
    if (!this.isFlexible) return;
    for (let remaining = await this.varint(); remaining > 0; remaining -= 1) {
      await this.varint();
      await this.skip(await this.varint());
    }
  }

  async skip(bytes: number): Promise<void> {
    for (let remaining = bytes; remaining > 0; remaining -= SKIP_CHUNK_BYTES) {
      await this.take(Math.min(remaining, SKIP_CHUNK_BYTES));
    }
  }
}
