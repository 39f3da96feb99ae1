/**
 * This module recognises requests in the bytes that are written to sockets, so that a fault can aim
 * at one without any hook in production code. A request is named by its method in trilog's own
 * protocol (`broker.produce`), by its API in Kafka's (`EndTxn`), by its action in SQS's
 * (`ReceiveMessage`), and by its method and last path segment in HTTP (`POST take`). The
 * module also charges the server for each request.
 */

import { charactersOf, viewOf } from "../../../../base/encoding/bytes.ts";
import { Channel } from "../../../../consensus/net/channels.ts";
import { FRAME_HEADER_BYTES } from "../../../../consensus/net/frame.ts";
import { startsWithLetter } from "../../../../consensus/net/other_protocols.ts";
import { apis } from "../../../../gateways/kafka/messages/mod.ts";
import type { Deployment } from "../../deployment/deployment.ts";
import type { SimSocket } from "../../network/sim_socket.ts";

const KAFKA_NAMES = new Map(Object.entries(apis).map(([name, { key }]) => [key as number, name]));
/** A request counts as routine in proportion to the number of its kind within this time. */
const RECENT_MS = 3_000;
/** MessagePack's tags for arrays of five and six values, and for integers of one, two and four bytes. */
const REQUEST_TAGS = [0x95, 0x96];
const INTEGER_BYTES: Readonly<Record<number, number>> = { 0xcc: 1, 0xcd: 2, 0xce: 4 };
const STRING_8_TAG = 0xd9;
/** The start of the body of a message of the ledger, also within a JSON string. */
const MESSAGE_BODY = /\{\\?"id\\?":\\?"m\d/;
/** This many bytes cost as much as a request, so batching raises the capacity only up to a limit. */
const BYTES_PER_COST = 16_384;

export interface SeenRequest {
  readonly name: string;
  /** The socket on which it was sent. The response is written to its `peer`. */
  readonly socket: SimSocket;
  readonly isFromServer: boolean;
  /** The number of earlier requests with this name in the last three seconds. */
  readonly recent: number;
}

/** Gets each request, and returns true once it has acted, after which it gets no more. */
export type Trigger = (request: SeenRequest) => boolean;

export class RequestWatch {
  private readonly triggers = new Set<Trigger>();
  private readonly deliveryTriggers = new Set<(socket: SimSocket) => boolean>();
  private readonly fetchers = new WeakSet<SimSocket>();
  private readonly waiters = new Set<{ program: string | null; left: number; run(): void }>();
  private readonly recentTimes = new Map<string, number[]>();

  constructor(private readonly deployment: Deployment) {
    deployment.streams.onWritten = (socket, bytes) => {
      if (socket.hasDialed) {
        const names = requestNames(bytes);
        socket.peer.unreadCostMs += this.costMs(names.length, bytes.length);
        for (const name of names) this.see(name, socket);
      } else if (this.deliveryTriggers.size > 0 && MESSAGE_BODY.test(charactersOf(bytes))) {
        for (const trigger of this.deliveryTriggers) {
          if (trigger(socket)) return void this.deliveryTriggers.delete(trigger);
        }
      }
    };
  }

  /** Raft's messages are no requests, and cost nothing. */
  costMs(requests: number, bytes: number): number {
    const { requestMs = 0, bytesPerCost = BYTES_PER_COST } = this.deployment.options;
    return requests === 0 ? 0 : requestMs * (requests + bytes / bytesPerCost);
  }

  arm(trigger: Trigger): void {
    this.triggers.add(trigger);
  }

  /** Like {@link arm}, but the trigger gets each socket that has just sent a response with a message. */
  armForDelivery(trigger: (socket: SimSocket) => boolean): void {
    this.deliveryTriggers.add(trigger);
  }

  /** Returns whether a socket has ever fetched from a partition in trilog's own protocol. */
  hasFetched(socket: SimSocket): boolean {
    return this.fetchers.has(socket);
  }

  disarm(): void {
    this.triggers.clear();
    this.deliveryTriggers.clear();
  }

  /** Calls `run` when a program, or any if that is null, has opened `count` more transactions. */
  afterOpenings(program: string | null, count: number, run: () => void): void {
    this.waiters.add({ program, left: count, run });
  }

  /** Records that a program has opened a transaction and has more to write in it. */
  recordOpening(program: string): void {
    for (const waiter of this.waiters) {
      if ((waiter.program ?? program) !== program || --waiter.left > 0) continue;
      this.waiters.delete(waiter);
      waiter.run();
    }
  }

  private see(name: string, socket: SimSocket): void {
    const { scheduler: { nowMs }, machines } = this.deployment;
    if (name.startsWith("broker.fetch")) this.fetchers.add(socket);
    const times = this.recentTimes.getOrInsert(name, []);
    while (times[0] < nowMs - RECENT_MS) times.shift();
    const recent = times.push(nowMs) - 1;
    if (this.triggers.size === 0) return;
    const isFromServer = machines.some((machine) => machine.name === socket.process.name);
    for (const trigger of this.triggers) {
      if (trigger({ name, socket, isFromServer, recent })) this.triggers.delete(trigger);
    }
  }
}

/** Returns the names of the requests that begin in one write. */
export function requestNames(bytes: Uint8Array): string[] {
  if (startsWithLetter(bytes)) {
    const head = charactersOf(bytes.subarray(0, 600));
    const [, method, segment] = /^([A-Z]+) [^ ?]*\/([^/ ?]*)/.exec(head) ?? [];
    if (method === undefined) return [];
    return [/x-amz-target: AmazonSQS\.(\w+)/.exec(head)?.[1] ?? `${method} ${segment}`];
  }
  const names: string[] = [];
  const view = viewOf(bytes);
  for (let at = 0; at + FRAME_HEADER_BYTES + 4 <= bytes.length;) {
    // A large batch is written apart from the head of its frame, and begins with zeros.
    if (view.getUint32(at) === 0) break;
    const start = at + FRAME_HEADER_BYTES;
    const name = bytes[start] === 0 ? KAFKA_NAMES.get(bytes[start + 1]) : methodAt(bytes, start);
    if (name !== undefined) names.push(name);
    at = start + view.getUint32(at);
  }
  return names;
}

/** Reads the method from a frame that begins with the channel, the id of the call and the method. */
function methodAt(bytes: Uint8Array, start: number): string | undefined {
  if (!REQUEST_TAGS.includes(bytes[start]) || bytes[start + 1] !== Channel.request) {
    return undefined;
  }
  const tagAt = start + 3 + (INTEGER_BYTES[bytes[start + 2]] ?? 0);
  const isLong = bytes[tagAt] === STRING_8_TAG;
  const textAt = tagAt + (isLong ? 2 : 1);
  const length = isLong ? bytes[tagAt + 1] : bytes[tagAt] & 0x1f;
  return charactersOf(bytes.subarray(textAt, textAt + length));
}
