/** This module wraps a socket in the stream interface that Node's HTTP and TLS servers expect. */

import { Duplex } from "node:stream";
import { concatBytes } from "../../base/encoding/bytes.ts";
import { parseAddress } from "./addresses/address.ts";
import type { Socket } from "./socket.ts";

const CHUNK_BYTES = 16 * 1024;
/** Most connections carry only short requests, and a server may have thousands of them. */
const FIRST_CHUNK_BYTES = 2 * 1024;

/** The stream does not close the socket. */
export class SocketStream extends Duplex {
  readonly remoteAddress: string;
  readonly remotePort: number;
  /** The buffer for the next read. */
  private chunk: Uint8Array | null = new Uint8Array(FIRST_CHUNK_BYTES);

  /** `firstBytes` holds the bytes that were already read from the socket. */
  constructor(private readonly accepted: Socket, private firstBytes: Uint8Array | null) {
    super({ allowHalfOpen: true });
    const { hostname, port } = accepted.remote === ""
      ? { hostname: "", port: 0 }
      : parseAddress(accepted.remote);
    this.remoteAddress = hostname;
    this.remotePort = port;
  }

  get encrypted(): boolean {
    return this.accepted.encrypted;
  }

  override _read(): void {
    this.receive().then((bytes) => this.push(bytes), () => this.destroy());
  }

  override _write(bytes: Uint8Array, _: string, done: (error?: Error) => void): void {
    this.send([bytes]).then(() => done(), done);
  }

  /** The head and the body of a short response share one system call. */
  override _writev(writes: { chunk: Uint8Array }[], done: (error?: Error) => void): void {
    const chunks = writes.map(({ chunk }) => chunk);
    const isShort = chunks.reduce((sum, { length }) => sum + length, 0) <= CHUNK_BYTES;
    this.send(isShort ? [concatBytes(chunks)] : chunks).then(() => done(), done);
  }

  override _final(done: (error?: Error) => void): void {
    this.accepted.closeWrite().then(() => done(), done);
  }

  private async receive(): Promise<Uint8Array | null> {
    const first = this.firstBytes;
    this.firstBytes = null;
    if (first !== null) return first;
    const chunk = this.chunk ??= new Uint8Array(CHUNK_BYTES);
    const count = await this.accepted.read(chunk);
    if (count === null) return null;
    // Copying a short request costs less than allocating and collecting another buffer.
    if (count < Math.min(chunk.length, CHUNK_BYTES / 2)) return chunk.slice(0, count);
    this.chunk = null;
    return chunk.subarray(0, count);
  }

  private async send(chunks: readonly Uint8Array[]): Promise<void> {
    for (let remaining of chunks) {
      while (remaining.length > 0) {
        remaining = remaining.subarray(await this.accepted.write(remaining));
      }
    }
  }
}
