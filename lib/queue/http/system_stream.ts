/**
 * An accepted connection as Node's HTTP server wants it: a stream that knows its other side. Whoever
 * accepted the connection closes it.
 */

import { Duplex } from "node:stream";
import { parseAddress } from "../../consensus/net/address.ts";
import type { Socket } from "../../consensus/net/socket.ts";
import {
  isWord,
  type OtherConnection,
  type OtherProtocol,
} from "../../consensus/net/other_protocols.ts";
import type { HttpServer } from "./system_server.ts";

const CHUNK_BYTES = 16 * 1024;

class AcceptedStream extends Duplex {
  readonly remoteAddress: string;
  readonly remotePort: number;

  /** `firstBytes`: what was read from the socket before. */
  constructor(private readonly accepted: Socket, private firstBytes: Uint8Array | null) {
    super({ allowHalfOpen: true });
    const { hostname, port } = accepted.remote === ""
      ? { hostname: "", port: 0 }
      : parseAddress(accepted.remote);
    this.remoteAddress = hostname;
    this.remotePort = port;
  }

  override _read(): void {
    this.receive().then((bytes) => this.push(bytes), () => this.destroy());
  }

  override _write(bytes: Uint8Array, _: string, done: (error?: Error) => void): void {
    this.send(bytes).then(() => done(), done);
  }

  override _final(done: (error?: Error) => void): void {
    this.accepted.closeWrite().then(() => done(), done);
  }

  private async receive(): Promise<Uint8Array | null> {
    const first = this.firstBytes;
    this.firstBytes = null;
    if (first !== null) return first;
    const chunk = new Uint8Array(CHUNK_BYTES);
    const count = await this.accepted.read(chunk);
    return count === null ? null : chunk.subarray(0, count);
  }

  private async send(bytes: Uint8Array): Promise<void> {
    for (let rest = bytes; rest.length > 0;) {
      rest = rest.subarray(await this.accepted.write(rest));
    }
  }
}

/** HTTP on a port that other protocols share: each connection that begins with a word is its own. */
export class HttpDoor implements OtherProtocol {
  /** `server`: one that does not listen. */
  constructor(private readonly server: HttpServer) {}

  accepts(firstBytes: Uint8Array): boolean {
    return isWord(firstBytes);
  }

  async serve(connection: OtherConnection): Promise<void> {
    // Each request proves by itself who sends it, and must arrive in time.
    connection.admit({ kind: "anonymous" });
    const stream = new AcceptedStream(connection.socket, connection.firstBytes);
    connection.judgeIdle(() => this.server.isIdle(stream));
    await this.server.take(stream);
  }
}
