/**
 * This module simulates one end of a TCP stream, with its unread input and its output in flight.
 */

import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Socket } from "../../../consensus/net/socket.ts";
import { linkOf, type Links } from "./links.ts";
import type { SimProcess } from "../process.ts";

/** The delay before the first retransmission of a segment. */
const RETRANSMIT_MS = 200;

/**
 * Returns a socket error with the name that the runtime would give it. `isRefusal` in
 * `lib/consensus/net/tcp.ts` recognises these names.
 */
export function socketError(kind: "refused" | "reset" | "broken"): Error {
  const names = { refused: "ConnectionRefused", reset: "ConnectionReset", broken: "BrokenPipe" };
  const error = new Error(`connection ${kind}`);
  error.name = names[kind];
  return error;
}

interface Segment {
  readonly parts: Uint8Array[];
  bytes: number;
  /** Whether this segment ends the stream. */
  last: boolean;
  readonly writtenMs: number;
}

export class SimSocket implements Socket {
  readonly encrypted = false;
  private other: SimSocket | null = null;
  private readonly inbox: Uint8Array[] = [];
  private inboxBytes = 0;
  private ended = false;
  private failure: Error | null = null;
  /**
   * The socket is `closed` if its process closed it or exited, and `dead` if its machine lost
   * power.
   */
  private state: "open" | "closed" | "dead" = "open";
  private pendingRead: { into: Uint8Array; result: PromiseWithResolvers<number | null> } | null =
    null;
  private pendingWrite: { bytes: Uint8Array; result: PromiseWithResolvers<number> } | null = null;
  /** The segments in flight to the other side, in order. */
  private readonly inFlight: Segment[] = [];
  private inFlightBytes = 0;
  private lastArrivalMs = 0;
  /**
   * The delay before the next retransmission while the link is cut, or 0 if the link is not
   * blocking any data.
   */
  private retransmitMs = 0;
  /** Whether this side's output is held back. See {@link hold}. */
  private isHeld = false;
  /** See {@link resetOwnEnd}. */
  private isDetached = false;
  /** Whether this side has opened the connection. */
  hasDialed = false;
  /** The processor time that the input costs which is in flight or unread. Reading it blocks. */
  unreadCostMs = 0;
  /** Called once, after the next write. */
  onNextWrite: (() => void) | null = null;

  constructor(
    readonly process: SimProcess,
    private readonly links: Links,
    private readonly random: Prng,
    private readonly onClosed: () => void,
    private readonly onWritten: (bytes: Uint8Array) => void,
  ) {}

  get remote(): string {
    return this.other === null ? "" : `${this.other.process.name}:0`;
  }

  /** Sets the other end of the stream. */
  join(other: SimSocket): void {
    this.other = other;
  }

  /** The other end of the stream. */
  get peer(): SimSocket {
    return this.other!;
  }

  /**
   * Holds back this side's segments, both those in flight and those that it sends later, until the
   * returned function is called. The segments that were in flight then arrive first. The later
   * segments, such as the end of the stream, arrive one retransmission delay after them.
   */
  hold(): () => void {
    this.isHeld = true;
    const first = this.inFlight.length;
    return () => {
      if (!this.isHeld) return;
      this.isHeld = false;
      if (this.retransmitMs > 0) return;
      for (const [at, segment] of this.inFlight.entries()) {
        if (at === first) this.lastArrivalMs += RETRANSMIT_MS;
        this.sendSegment(segment);
      }
    };
  }

  /** Breaks the connection at both ends and drops its data in flight, as a load balancer may. */
  reset(): void {
    this.fail();
    this.other!.fail();
  }

  /**
   * Breaks the connection only at this end, as a proxy may. The segments in flight still arrive, and
   * the other end notices nothing until the end of the stream follows them.
   */
  resetOwnEnd(): void {
    this.isDetached = true;
    this.failReadsAndWrites();
  }

  read(into: Uint8Array): Promise<number | null> {
    if (this.failure !== null) return Promise.reject(this.failure);
    if (this.state !== "open") return Promise.reject(socketError("broken"));
    if (this.inboxBytes > 0) return Promise.resolve(this.take(into));
    if (this.ended) return Promise.resolve(null);
    this.pendingRead = { into, result: Promise.withResolvers() };
    return this.pendingRead.result.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    if (this.failure !== null || this.state !== "open") {
      return Promise.reject(socketError("broken"));
    }
    if (this.windowBytes() > 0) return Promise.resolve(this.transmitPart(bytes));
    this.pendingWrite = { bytes, result: Promise.withResolvers() };
    return this.pendingWrite.result.promise;
  }

  closeWrite(): Promise<void> {
    if (this.state === "open" && this.failure === null) this.transmit(EMPTY_BYTES, true);
    return Promise.resolve();
  }

  close(): void {
    if (this.state !== "open") return;
    this.state = "closed";
    this.onClosed();
    this.rejectWaiting(socketError("broken"));
    this.transmit(EMPTY_BYTES, true);
  }

  unref(): void {}

  /**
   * Handles the death of the process. If the machine has power, its kernel closes the stream.
   * Otherwise the peer is not notified.
   */
  abandon(powered: boolean): void {
    this.pendingRead = null;
    this.pendingWrite = null;
    if (this.state !== "open") return;
    if (powered) {
      this.state = "closed";
      this.transmit(EMPTY_BYTES, true);
      return;
    }
    this.state = "dead";
    // Only some of the segments in flight had already left the machine.
    const departedCount = this.random.between(0, this.inFlight.length);
    for (const segment of this.inFlight.splice(departedCount)) this.inFlightBytes -= segment.bytes;
  }

  /** Returns the number of additional bytes that may be in flight or unread at the other side. */
  private windowBytes(): number {
    return 512 * 1024 - this.inFlightBytes - (this.other?.inboxBytes ?? 0);
  }

  /** The two machines of the link that this side sends on. */
  private get link(): [from: string, to: string] {
    return [this.process.name, this.other!.process.name];
  }

  /** Sends as many bytes as the window allows, and returns their number. */
  private transmitPart(bytes: Uint8Array): number {
    const part = bytes.subarray(0, this.windowBytes());
    this.transmit(part, false);
    // The rest begins within a frame, so its requests can be recognised only now.
    this.onWritten(bytes);
    const { onNextWrite } = this;
    this.onNextWrite = null;
    onNextWrite?.();
    return part.length;
  }

  private transmit(bytes: Uint8Array, last: boolean): void {
    const { process, inFlight } = this;
    process.scheduler.trace.bytes(bytes);
    this.inFlightBytes += bytes.length;
    const nowMs = process.nowMs;
    const newest = inFlight[inFlight.length - 1];
    // All bytes that are written in one event-loop turn leave in one segment.
    if (newest !== undefined && newest.writtenMs === nowMs && !newest.last) {
      newest.parts.push(bytes.slice());
      newest.bytes += bytes.length;
      newest.last = last;
      return;
    }
    const segment = { parts: [bytes.slice()], bytes: bytes.length, last, writtenMs: nowMs };
    inFlight.push(segment);
    if (this.retransmitMs === 0) this.sendSegment(segment);
  }

  /** Schedules the arrival of a segment after the preceding segments. */
  private sendSegment(segment: Segment): void {
    const { process, links, link } = this;
    const { scheduler } = process;
    let delayMs = process.nowMs - scheduler.nowMs + links.delayMs(...link);
    const losses = links.losses();
    for (let lost = 0; lost < losses; lost += 1) delayMs += RETRANSMIT_MS * 2 ** lost;
    const atMs = Math.max(this.lastArrivalMs, scheduler.nowMs + delayMs);
    this.lastArrivalMs = atMs;
    scheduler.at(atMs, `bytes ${linkOf(...link)}`, () => this.arrive(segment));
  }

  /**
   * Delivers a segment to the other machine. If the link is cut or the output is held back, this
   * segment and all later segments wait.
   */
  private arrive(segment: Segment): void {
    if (this.isHeld || this.retransmitMs > 0 || this.inFlight[0] !== segment) return;
    if (!this.links.isPassable(...this.link)) return this.retransmitLater();
    this.inFlight.shift();
    this.deliver(segment);
  }

  private deliver(segment: Segment): void {
    this.inFlightBytes -= segment.bytes;
    this.other!.receive(segment);
    this.resumeWrite();
  }

  /**
   * Retransmits with exponential backoff until the link is restored. All blocked segments then
   * arrive at once.
   */
  private retransmitLater(): void {
    if (this.state === "dead") return this.drop();
    this.retransmitMs = Math.min(10_000, Math.max(RETRANSMIT_MS, 2 * this.retransmitMs));
    this.process.scheduler.after(this.retransmitMs, `repeat ${linkOf(...this.link)}`, () => {
      if (this.inFlight.length === 0 || this.failure !== null) return;
      if (this.isHeld || !this.links.isPassable(...this.link)) return this.retransmitLater();
      this.retransmitMs = 0;
      for (const segment of this.inFlight.splice(0)) this.deliver(segment);
    });
  }

  private drop(): void {
    this.inFlight.splice(0);
    this.inFlightBytes = 0;
  }

  /** Receives a segment in the kernel. The process may be paused or dead. */
  private receive(segment: Segment): void {
    if (this.isDetached) return;
    if (this.state !== "open") {
      // A closed socket responds to data with a reset, but ignores the end of the stream.
      if (segment.bytes > 0) this.sendReset();
      return;
    }
    for (const part of segment.parts) {
      if (part.length === 0) continue;
      this.inbox.push(part);
      this.inboxBytes += part.length;
    }
    this.ended ||= segment.last;
    if (this.pendingRead !== null) this.process.deliver("read", () => this.resumeRead());
  }

  sendReset(): void {
    const { process, links, link } = this;
    const other = this.other!;
    process.scheduler.after(links.delayMs(...link), `reset ${linkOf(...link)}`, () => {
      if (other.state !== "open" || other.failure !== null || !links.isPassable(...link)) return;
      other.fail();
    });
  }

  private fail(): void {
    this.drop();
    this.failReadsAndWrites();
  }

  private failReadsAndWrites(): void {
    if (this.state !== "open" || this.failure !== null) return;
    const failure = this.failure = socketError("reset");
    this.process.deliver("reset", () => this.rejectWaiting(failure));
  }

  private resumeRead(): void {
    const { pendingRead } = this;
    if (pendingRead === null || (this.inboxBytes === 0 && !this.ended)) return;
    this.pendingRead = null;
    pendingRead.result.resolve(this.inboxBytes === 0 ? null : this.take(pendingRead.into));
  }

  private resumeWrite(): void {
    if (this.pendingWrite === null || this.state !== "open" || this.windowBytes() <= 0) return;
    this.process.deliver("writable", () => {
      const { pendingWrite } = this;
      if (pendingWrite === null || this.windowBytes() <= 0) return;
      this.pendingWrite = null;
      pendingWrite.result.resolve(this.transmitPart(pendingWrite.bytes));
    });
  }

  private rejectWaiting(error: Error): void {
    const { pendingRead, pendingWrite } = this;
    this.pendingRead = this.pendingWrite = null;
    pendingRead?.result.reject(error);
    pendingWrite?.result.reject(error);
  }

  /** Moves received bytes into a reader's buffer. */
  private take(into: Uint8Array): number {
    const available = Math.min(into.length, this.inboxBytes);
    const length = this.links.isShortRead() ? this.random.between(1, available) : available;
    let count = 0;
    while (count < length) {
      const part = this.inbox[0];
      const chunk = part.subarray(0, length - count);
      into.set(chunk, count);
      count += chunk.length;
      if (chunk.length === part.length) this.inbox.shift();
      else this.inbox[0] = part.subarray(chunk.length);
    }
    const costMs = this.unreadCostMs * (count / (this.inboxBytes + this.peer.inFlightBytes));
    if (costMs > 0) this.process.block(costMs);
    this.unreadCostMs -= costMs;
    this.inboxBytes -= count;
    this.other?.resumeWrite();
    return count;
  }
}
