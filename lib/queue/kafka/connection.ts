/**
 * One connection of a Kafka client. Responses go out in the order of their requests. Requests that
 * produce are begun as they arrive, so that a client may have many under way; all others wait until
 * those before them are answered, as in Kafka itself. So at most one large response is in memory.
 */

import { releaseBuffer } from "../../base/buffer_pool.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Socket } from "../../consensus/net/socket.ts";
import type { Dispatcher, KafkaPeer } from "./dispatcher.ts";
import type { UnreadAnswers } from "./fetching.ts";
import { FrameReader, frameTooLarge } from "./frame_reader.ts";
import { type Begun, takeLargeProduce } from "./large_produce.ts";
import { apis } from "./messages/mod.ts";
import { ConnectionTickets, type RequestTickets } from "./tickets.ts";

/** A connection without a request for this long is closed. */
const IDLE_MS = 10 * 60_000;
/** Requests, and their bytes, that may wait for their response before no more are read. */
const MOST_WAITING = 64;
const MOST_WAITING_BYTES = 2 * limits.kafkaRequestBytes;
/** A request that is longer names thousands of things: read, it takes many times its bytes. */
const LONG_BYTES = 64 * 1024;
const PARSED_FACTOR = 16;
/** From this version on ApiVersions names the software of the client (KIP-511). */
const CLIENT_NAME_SINCE = 3;

export interface KafkaConnectionOptions {
  readonly socket: Pick<Socket, "read" | "write">;
  /** What was read from the socket before. */
  readonly firstBytes: Uint8Array;
  readonly clock: Clock;
  readonly dispatcher: Dispatcher;
  readonly peer: KafkaPeer;
  readonly unread: UnreadAnswers;
  /** See `OtherConnection.hold`. */
  readonly hold: (bytes: number) => void;
}

export class KafkaConnection {
  private readonly reader: FrameReader;
  private readonly tickets = new ConnectionTickets();
  private readonly over = deferred<void>();
  /** Settled when the last request so far is answered. */
  private answered: Promise<void> = Promise.resolve();
  private waiting = 0;
  private waitingBytes = 0;
  /** Of those that are not begun before their turn. */
  private laterBytes = 0;
  /** Of the answer that goes out. */
  private unreadBytes = 0;
  /** Of answers that are ready and wait for those before them. */
  private readyBytes = 0;
  private roomMade: (() => void) | null = null;
  private idle: Timer | null = null;
  /** When the last request was read. A timer for each would cost as much as a small request. */
  private askedMs = 0;

  constructor(private readonly options: KafkaConnectionOptions) {
    this.reader = new FrameReader(options.socket, options.firstBytes, () => this.account());
  }

  /**
   * Requests that produce do not count once they are begun: until they are answered it is the broker
   * that is slow, and then only their answers are held. All others are small where the client means
   * well.
   */
  private account(): void {
    const { unreadBytes, readyBytes, laterBytes, reader } = this;
    this.options.hold(reader.heldBytes + unreadBytes + readyBytes + laterBytes);
  }

  /** Serves until the client leaves or is idle; rejects with what it did wrong. */
  async serve(): Promise<void> {
    try {
      await Promise.race([this.readRequests(), this.over.promise]);
    } finally {
      this.idle?.cancel();
    }
  }

  private async readRequests(): Promise<void> {
    const { login } = this.options.peer;
    this.watchIdleness(IDLE_MS);
    for (;;) {
      this.askedMs = this.options.clock.monotonicMs();
      const length = await this.reader.nextLength();
      if (length === null) return;
      if (login.isMissing && length > limits.kafkaLoginBytes) {
        throw frameTooLarge(length, limits.kafkaLoginBytes);
      }
      if (length > limits.kafkaRequestBytes) await this.takeLarge(length);
      else {
        const frame = await this.reader.take(length);
        if (frame === null) return;
        await this.take(frame);
      }
      this.account();
      while (this.waiting >= MOST_WAITING || this.waitingBytes > MOST_WAITING_BYTES) {
        await new Promise<void>((resolve) => this.roomMade = resolve);
      }
    }
  }

  private async take(frame: Uint8Array): Promise<void> {
    const { dispatcher, peer } = this.options;
    const { length } = frame;
    const tickets = this.tickets.forNextRequest();
    if (isProduce(frame)) return this.answerBegun(length, await this.produce(frame, tickets));
    if (namesClient(frame)) this.tickets.hasClientName = true;
    const bytes = length > LONG_BYTES ? length * PARSED_FACTOR : length;
    this.laterBytes += bytes;
    this.answerInTurn(length, async () => {
      const response = await dispatcher.respond(frame, peer, tickets);
      this.laterBytes -= bytes;
      return response;
    });
  }

  private async takeLarge(length: number): Promise<void> {
    const tickets = this.tickets.forNextRequest();
    const begin = (request: Uint8Array) => this.produce(request, tickets);
    this.answerBegun(limits.kafkaRequestBytes, await takeLargeProduce(this.reader, length, begin));
  }

  /** Resolves when all batches of a request are begun: no more is read before. */
  private async produce(frame: Uint8Array, tickets: RequestTickets): Promise<Begun> {
    const { dispatcher, peer } = this.options;
    const response = dispatcher.respond(frame, peer, tickets);
    // Its failure is met when its turn has come.
    response.catch(() => {});
    const { unbegun } = peer.order;
    if (unbegun !== null) {
      this.laterBytes += frame.length;
      this.account();
      await unbegun;
      this.laterBytes -= frame.length;
    }
    return { response };
  }

  /** The request itself must not be within reach here: it would be held until its answer goes out. */
  private answerBegun(bytes: number, { response }: Begun): void {
    let readyBytes = 0;
    const note = (answer: Uint8Array | null) => {
      readyBytes = answer?.length ?? 0;
      this.readyBytes += readyBytes;
      this.account();
    };
    // Its failure is met when its turn has come.
    response.then(note, () => {});
    this.answerInTurn(bytes, async () => {
      const answer = await response;
      this.readyBytes -= readyBytes;
      return answer;
    });
  }

  /** `bytes`: what the request holds. */
  private answerInTurn(bytes: number, respond: () => Promise<Uint8Array | null>): void {
    this.waiting += 1;
    this.waitingBytes += bytes;
    this.answered = this.answered.then(async () => {
      const response = await respond();
      this.tickets.countResponse();
      if (response !== null) await this.write(response);
      this.waiting -= 1;
      this.waitingBytes -= bytes;
      this.roomMade?.();
    });
    this.answered.catch((thrown) => this.over.reject(thrown));
  }

  private async write(response: Uint8Array): Promise<void> {
    const { socket, unread } = this.options;
    const note = (bytes: number) => {
      unread.add(bytes - this.unreadBytes);
      this.unreadBytes = bytes;
      this.account();
    };
    note(response.buffer.byteLength);
    try {
      for (let rest = response; rest.length > 0;) {
        rest = rest.subarray(await socket.write(rest));
      }
      releaseBuffer(response);
    } finally {
      note(0);
    }
  }

  private watchIdleness(afterMs: number): void {
    const { clock } = this.options;
    this.idle = clock.after(afterMs, () => {
      const leftMs = this.askedMs + IDLE_MS - clock.monotonicMs();
      if (leftMs > 0) return this.watchIdleness(Math.ceil(leftMs));
      if (this.waiting > 0) return this.watchIdleness(IDLE_MS);
      const message = "Cannot keep connection: the Kafka client is idle";
      this.over.reject(new TrilogError("connection_closed", message));
    });
  }
}

/** A request begins with the key of its api, an int16. */
function isProduce(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === apis.Produce.key;
}

/** The version of a request follows its key, as another int16. */
function namesClient(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === apis.ApiVersions.key && frame[3] >= CLIENT_NAME_SINCE;
}
