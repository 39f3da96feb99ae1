/**
 * Requests that produce and are larger than all others may be, such as one with a batch for each of
 * many partitions. Each partition is taken as a request of its own while the next ones still arrive,
 * so no more of such a request is in memory than of others.
 */

import { limits } from "../../base/limits.ts";
import { kafkaError } from "./error_codes.ts";
import { type FrameReader, frameTooLarge } from "./frame_reader.ts";
import { formatOf, isSpoken, readResponse, writeRequest, writeResponse } from "./frames.ts";
import { apis } from "./messages/mod.ts";
import { clientLeft } from "./parts.ts";
import type { PartitionResponse } from "./producing.ts";
import { NO_UUID } from "./schema.ts";
import type { NamedTopic } from "./topic_ids.ts";
import { FRAME_LENGTH_BYTES, malformedMessage, WireReader } from "./wire.ts";

/** From this version on topics are named by their ids. */
const IDS_FROM = 13;
/** Read at a time of what is skipped. */
const SKIPPED_BYTES = 64 * 1024;

/** A request that is begun: the frame of its response, if any, may come later. */
export interface Begun {
  readonly response: Promise<Uint8Array | null>;
}

/** Begins a request, which comes without its length. */
type Begin = (request: Uint8Array) => Promise<Begun>;

/** The answers for the partitions of one topic; null where the client expects none. */
interface Topic extends NamedTopic {
  readonly answers: Promise<PartitionResponse | null>[];
}

/** Resolves when all of the request has been read; its response may come later. */
export async function takeLargeProduce(
  reader: FrameReader,
  length: number,
  begin: Begin,
): Promise<Begun> {
  const body = new Body(reader, length);
  const fields = await readFields(body, length);
  const parts = new Parts(fields, begin);
  const topics: Topic[] = [];
  for (let topicsLeft = await body.count(); topicsLeft > 0; topicsLeft -= 1) {
    const topic = { ...await readTopic(body, fields.header.version), answers: [] };
    topics.push(topic);
    for (let left = await body.count(); left > 0; left -= 1) await parts.begin(topic, body);
    await body.skipTaggedFields();
  }
  await body.skip(body.left);
  return { response: responseOf(fields, topics) };
}

type Fields = Awaited<ReturnType<typeof readFields>>;

async function readTopic(body: Body, version: number): Promise<NamedTopic> {
  if (version < IDS_FROM) return { name: await body.text() ?? "", topicId: NO_UUID };
  return { name: "", topicId: (await body.take(NO_UUID.length / 2)).toHex() };
}

/** What comes before the topics. Throws `frame_too_large` for any other request. */
async function readFields(body: Body, length: number) {
  const [key, version] = [await body.int16(), await body.int16()];
  const isProduce = key === apis.Produce.key && isSpoken("Produce", version);
  const most = isProduce ? limits.kafkaProduceBytes : limits.kafkaRequestBytes;
  if (length > most) throw frameTooLarge(length, most);
  const header = { version, correlationId: await body.int32(), clientId: await body.text() };
  body.isFlexible = formatOf("Produce", version).flexible;
  await body.skipTaggedFields();
  const transactionalId = version >= 3 ? await body.text() : null;
  return { header, transactionalId, acks: await body.int16(), timeoutMs: await body.int32() };
}

async function responseOf({ header, acks }: Fields, topics: readonly Topic[]): Begun["response"] {
  const responses = await Promise.all(topics.map(async ({ name, topicId, answers }) => ({
    name,
    topicId,
    partitionResponses: (await Promise.all(answers)).filter((answer) => answer !== null),
  })));
  return acks === 0 ? null : writeResponse("Produce", header, { responses });
}

/** The partitions of one request, each a request of its own. */
class Parts {
  private underWay: Promise<unknown>[] = [];
  private underWayBytes = 0;

  constructor(private readonly fields: Fields, private readonly beginRequest: Begin) {}

  /** Reads the next partition and begins to store it. Waits where much is under way. */
  async begin({ answers, ...topic }: Topic, body: Body): Promise<void> {
    const index = await body.int32();
    const bytes = await body.longLength();
    if (bytes > limits.batchBytes) {
      await body.skip(bytes);
      await body.skipTaggedFields();
      const refused = { index, errorCode: kafkaError.messageTooLarge, baseOffset: -1 };
      answers.push(Promise.resolve(refused));
      return;
    }
    const records = bytes === -1 ? null : await body.take(bytes);
    await body.skipTaggedFields();
    const { response } = await this.beginRequest(this.requestOf(topic, index, records));
    const answer = response.then((frame) => this.answerOf(frame));
    answers.push(answer);
    this.underWay.push(answer);
    this.underWayBytes += bytes;
    // Its failure is met where all answers are awaited.
    answer.catch(() => {});
    if (this.underWayBytes < limits.kafkaRequestBytes) return;
    await Promise.all(this.underWay);
    this.underWay = [];
    this.underWayBytes = 0;
  }

  private requestOf(topic: NamedTopic, index: number, records: Uint8Array | null): Uint8Array {
    const { header, ...rest } = this.fields;
    const topicData = [{ ...topic, partitionData: [{ index, records }] }];
    return writeRequest("Produce", header, { ...rest, topicData }).subarray(FRAME_LENGTH_BYTES);
  }

  private answerOf(frame: Uint8Array | null): PartitionResponse | null {
    if (frame === null) return null;
    const bytes = frame.subarray(FRAME_LENGTH_BYTES);
    const { responses } = readResponse("Produce", this.fields.header, bytes);
    return responses[0].partitionResponses[0];
  }
}

/** The bytes of one request, as they arrive. */
class Body {
  /** Whether lengths are varints of one more, and structs end in tagged fields. */
  isFlexible = false;
  private elements = 0;

  constructor(private readonly reader: FrameReader, public left: number) {}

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

  /** Of an array or of bytes; -1 for null. */
  async longLength(): Promise<number> {
    return this.isFlexible ? await this.varint() - 1 : await this.int32();
  }

  /** The length of an array. */
  async count(): Promise<number> {
    const count = await this.longLength();
    this.elements += Math.max(0, count);
    if (this.elements <= limits.partitions) return count;
    throw malformedMessage("an array is longer than the limit");
  }

  async take(bytes: number): Promise<Uint8Array> {
    if (bytes < 0 || bytes > this.left) throw malformedMessage("it ends too early");
    this.left -= bytes;
    const taken = await this.reader.take(bytes);
    if (taken !== null) return taken;
    throw clientLeft("read Kafka request");
  }

  async skipTaggedFields(): Promise<void> {
    if (!this.isFlexible) return;
    for (let left = await this.varint(); left > 0; left -= 1) {
      await this.varint();
      await this.skip(await this.varint());
    }
  }

  async skip(bytes: number): Promise<void> {
    for (let left = bytes; left > 0; left -= SKIPPED_BYTES) {
      await this.take(Math.min(left, SKIPPED_BYTES));
    }
  }
}
