/**
 * This module relays TCP connections through a link with a limited rate and a delay. It needs no
 * privileges. It accepts bytes at once, so a client cannot learn anything from its own writes.
 */

import { ignoreBecause } from "../../../lib/base/async/ignored_failures.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { nowMs, sleep } from "../../harness/harness.ts";

const PACKET_BYTES = 8_192;

interface Direction {
  bytes: number;
  freeAtMs: number;
}

export class Relay {
  bytesPerMs = Infinity;
  readonly up: Direction = { bytes: 0, freeAtMs: 0 };
  private readonly down: Direction = { bytes: 0, freeAtMs: 0 };
  private readonly listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly address = `127.0.0.1:${this.listener.addr.port}`;

  constructor(private readonly server: string, private readonly roundTripMs: number) {
    void this.acceptAll();
  }

  close(): void {
    this.listener.close();
  }

  private async acceptAll(): Promise<void> {
    for await (const near of this.listener) void this.relay(near);
  }

  private async relay(near: Deno.TcpConn): Promise<void> {
    // The relay has accepted the connection at once, so TCP's handshake is added here.
    await sleep(this.roundTripMs);
    const far = await Deno.connect(parseAddress(this.server));
    for (const socket of [near, far]) socket.setNoDelay();
    // A failure means that one side has closed its connection.
    await Promise.allSettled([this.copy(near, far, this.up), this.copy(far, near, this.down)]);
  }

  private async copy(from: Deno.Conn, to: Deno.Conn, direction: Direction): Promise<void> {
    const writer = to.writable.getWriter();
    const unlimited = new TransformStream<Uint8Array>({}, { highWaterMark: Infinity });
    let delivered = Promise.resolve();
    for await (const chunk of from.readable.pipeThrough(unlimited)) {
      for (let at = 0; at < chunk.length; at += PACKET_BYTES) {
        const packet = chunk.subarray(at, at + PACKET_BYTES);
        const startMs = Math.max(direction.freeAtMs, nowMs() - PACKET_BYTES / this.bytesPerMs);
        const leavesAtMs = direction.freeAtMs = startMs + packet.length / this.bytesPerMs;
        if (leavesAtMs > nowMs()) await sleep(leavesAtMs - nowMs());
        direction.bytes += packet.length;
        const arrival = sleep(this.roundTripMs / 2);
        delivered = delivered.then(() => arrival).then(() => writer.write(packet))
          .catch(ignoreBecause("the receiver has closed its connection"));
      }
    }
    await delivered;
    await writer.close();
  }
}
