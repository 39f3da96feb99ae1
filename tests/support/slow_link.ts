/**
 * This module puts a link with a limited rate and a delay in front of a client's sockets, on any clock.
 * Like a kernel with large buffers, it accepts every write at once. All connections share the rate.
 */

import { type Clock, sleep } from "../../lib/base/time/clock.ts";
import { type Socket, type Sockets, wrappedSocket } from "../../lib/consensus/net/socket.ts";

const PACKET_BYTES = 4_000;

export class Direction {
  bytesPerMs = Infinity;
  delayMs = 0;
  /** The bytes that have crossed the link. */
  bytes = 0;
  private freeAtMs = 0;

  constructor(private readonly clock: Clock) {}

  /** Returns a function that queues the bytes of one connection, or null for its end. */
  lane(deliver: (packet: Uint8Array | null) => void): (bytes: Uint8Array | null) => void {
    let last = Promise.resolve();
    return (bytes) => void (last = last.then(() => this.carry(bytes, deliver)));
  }

  private async carry(
    bytes: Uint8Array | null,
    deliver: (packet: Uint8Array | null) => void,
  ): Promise<void> {
    const { clock } = this;
    if (bytes === null) return void clock.after(this.delayMs + 1, () => deliver(null));
    for (let at = 0; at < bytes.length; at += PACKET_BYTES) {
      const packet = bytes.subarray(at, at + PACKET_BYTES);
      const nowMs = clock.monotonicMs();
      // Packets never leave at the same instant, which keeps them in order.
      const takesMs = Math.max(0.001, packet.length / this.bytesPerMs);
      this.freeAtMs = Math.max(this.freeAtMs, nowMs) + takesMs;
      await sleep(clock, this.freeAtMs - nowMs);
      this.bytes += packet.length;
      clock.after(this.delayMs, () => deliver(packet));
    }
  }
}

export class SlowLink implements Sockets {
  readonly up: Direction;
  readonly down: Direction;
  /** The round trips before a new connection carries bytes: one for TCP, and one more for TLS. */
  handshakeRoundTrips = 1;
  connections = 0;
  /** The connections whose numbers, counted from 1, are at most this lose all further packets. */
  private lastSilent = 0;

  constructor(private readonly clock: Clock, private readonly sockets: Sockets) {
    this.up = new Direction(clock);
    this.down = new Direction(clock);
  }

  /** Drops the packets of the open connections, or of later ones too, without closing any. */
  silence(which: "open" | "all"): void {
    this.lastSilent = which === "all" ? Infinity : this.connections;
  }

  listen(address: string): ReturnType<Sockets["listen"]> {
    return this.sockets.listen(address);
  }

  async connect(address: string, signal?: AbortSignal): Promise<Socket> {
    const number = this.connections += 1;
    await sleep(this.clock, this.handshakeRoundTrips * (this.up.delayMs + this.down.delayMs));
    if (number <= this.lastSilent) await new Promise(() => {});
    const far = await this.sockets.connect(address, signal);
    const isSilent = () => number <= this.lastSilent;
    const inbox = new Inbox();
    let writing = Promise.resolve();
    const send = this.up.lane((packet) => {
      if (!isSilent()) writing = writing.then(() => forward(far, packet)).catch(() => {});
    });
    void pump(far, this.down.lane((packet) => isSilent() || inbox.push(packet)));
    return wrappedSocket(far, {
      read: (into) => inbox.read(into),
      write: (bytes) => {
        send(bytes.slice());
        return Promise.resolve(bytes.length);
      },
      closeWrite: () => Promise.resolve(send(null)),
      close: () => {
        send(null);
        inbox.push(null);
      },
    });
  }
}

async function forward(far: Socket, packet: Uint8Array | null): Promise<void> {
  if (packet === null) return far.close();
  for (let at = 0; at < packet.length;) at += await far.write(packet.subarray(at));
}

async function pump(far: Socket, send: (bytes: Uint8Array | null) => void): Promise<void> {
  const buffer = new Uint8Array(65_536);
  for (;;) {
    const count = await far.read(buffer).catch(() => null);
    if (count === null) return send(null);
    send(buffer.slice(0, count));
  }
}

/** The packets that have arrived at the client. Null stands for the end of the stream. */
class Inbox {
  private readonly packets: (Uint8Array | null)[] = [];
  private wake = () => {};

  push(packet: Uint8Array | null): void {
    this.packets.push(packet);
    this.wake();
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.packets.length === 0) await new Promise<void>((wake) => this.wake = wake);
    const [packet] = this.packets;
    if (packet === null) return null;
    const count = Math.min(into.length, packet.length);
    into.set(packet.subarray(0, count));
    if (count === packet.length) this.packets.shift();
    else this.packets[0] = packet.subarray(count);
    return count;
  }
}
