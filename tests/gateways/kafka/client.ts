/**
 * This module provides a minimal Kafka client for tests, which sends raw requests and reads their
 * responses.
 */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { FrameReader } from "../../../lib/gateways/kafka/wire/frame_reader.ts";
import { readResponse, writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../lib/gateways/kafka/messages/mod.ts";
import type { Socket, Sockets } from "../../../lib/consensus/net/socket.ts";
import { connectTcp } from "../../../lib/consensus/net/tcp.ts";

/** Returns a Produce request with one batch for partition 0 of a topic. */
export function produceRequest(
  batch: Uint8Array,
  acks = -1,
  name = "g",
): KafkaRequestInput<"Produce"> {
  const partitionData = [{ index: 0, records: [batch] }];
  return { acks, timeoutMs: 1_000, topicData: [{ name, partitionData }] };
}

export interface FetchOptions extends Partial<Omit<KafkaRequestInput<"Fetch">, "topics">> {
  readonly topic?: string;
  readonly partitions?: readonly number[];
  /** The limit per partition, which defaults to `maxBytes`. */
  readonly partitionMaxBytes?: number;
}

/** Returns a Fetch request. By default it reads partition 0 of `g` and does not wait. */
export function fetchRequest(
  fetchOffset: number,
  options: FetchOptions = {},
): KafkaRequestInput<"Fetch"> {
  const { topic = "g", partitions: numbers = [0], maxBytes = 1_000_000 } = options;
  const { partitionMaxBytes = maxBytes } = options;
  const partitions = numbers.map((partition) => ({
    partition,
    currentLeaderEpoch: -1,
    fetchOffset,
    partitionMaxBytes,
  }));
  const usual = { maxWaitMs: 0, minBytes: 1, maxBytes, isolationLevel: 0 };
  return { ...usual, ...options, topics: [{ topic, partitions }] };
}

export class RawKafkaClient {
  private readonly reader: FrameReader;
  private correlationId = 0;

  private constructor(private readonly socket: Socket) {
    this.reader = new FrameReader(socket, new Uint8Array(0));
  }

  static async connect(address: string, sockets?: Sockets): Promise<RawKafkaClient> {
    return new RawKafkaClient(await (sockets?.connect(address) ?? connectTcp(address)));
  }

  [Symbol.dispose](): void {
    this.socket.close();
  }

  /** Sends a request, and returns a function that reads its response. */
  async send<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<() => Promise<DecodedKafkaResponse<Name>>> {
    const correlationId = ++this.correlationId;
    await this.write(writeRequest(name, { version, correlationId, clientId: "test" }, request));
    return async () => readResponse(name, { version, correlationId }, (await this.read())!);
  }

  async ask<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    const read = await this.send(name, version, request);
    return await read();
  }

  /** Produces a batch, and returns the error code and the base offset. */
  async produce(batch: Uint8Array, acks = -1, version = 7): Promise<[number, number]> {
    const { responses } = await this.ask("Produce", version, produceRequest(batch, acks));
    const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
    return [errorCode, baseOffset];
  }

  /** Fetches, and returns the responses for the partitions. */
  async fetch(fetchOffset: number, options?: FetchOptions) {
    const { responses } = await this.ask("Fetch", 11, fetchRequest(fetchOffset, options));
    return responses[0].partitions;
  }

  /** Logs in with PLAIN and returns the error code. */
  async logIn(user: string, password = user): Promise<number> {
    await this.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
    const authBytes = utf8(`\0${user}\0${password}`);
    return (await this.ask("SaslAuthenticate", 1, { authBytes })).errorCode;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let rest = bytes; rest.length > 0;) {
      rest = rest.subarray(await this.socket.write(rest));
    }
  }

  /** Returns the next frame, or null if the server has closed the connection. */
  read(): Promise<Uint8Array | null> {
    return this.reader.next(100 * 1024 * 1024);
  }
}
