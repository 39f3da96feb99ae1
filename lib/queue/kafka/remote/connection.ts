/** A connection to a broker of a Kafka cluster elsewhere. Responses arrive in the order of requests. */

import type { Clock } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { within } from "../../../base/retry.ts";
import type { Socket, Sockets } from "../../../consensus/net/socket.ts";
import { FrameReader } from "../frame_reader.ts";
import { readResponse, writeRequest } from "../frames.ts";
import type { ApiName, Asked, KafkaResponseRead } from "../messages/mod.ts";

const CLIENT_ID = "trilog-mirror";
const LARGEST_RESPONSE_BYTES = 64 * 1024 * 1024;

export class RemoteConnection {
  private readonly reader: FrameReader;
  private correlationId = 0;
  /** Resolve when the last request is written, and when it is answered. */
  private written: Promise<unknown> = Promise.resolve();
  private answered: Promise<unknown> = Promise.resolve();
  /** Whether a request is written before the previous ones are answered. */
  isPipelined = false;
  /** Whether it can still be used. */
  isOpen = true;

  private constructor(
    readonly address: string,
    private readonly socket: Socket,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {
    this.reader = new FrameReader(socket, new Uint8Array(0));
  }

  /** Rejects with `unavailable` where no server answers within `timeoutMs`. */
  static async open(
    address: string,
    sockets: Pick<Sockets, "connect">,
    clock: Clock,
    timeoutMs: number,
  ): Promise<RemoteConnection> {
    const attempt = new AbortController();
    const connecting = sockets.connect(address, attempt.signal);
    const late = () => new TrilogError("unavailable", `Cannot connect to ${address}: no answer`);
    try {
      const socket = await within(clock, timeoutMs, connecting, late);
      return new RemoteConnection(address, socket, clock, timeoutMs);
    } catch (thrown) {
      attempt.abort();
      connecting.then((socket) => socket.close(), () => {});
      if (thrown instanceof TrilogError) throw thrown;
      const reason = thrown instanceof Error ? thrown.message : String(thrown);
      const message = `Cannot connect to ${address}: ${reason}`;
      throw new TrilogError("unavailable", message, { cause: thrown });
    }
  }

  close(): void {
    if (this.isOpen) this.socket.close();
    this.isOpen = false;
  }

  /** The response to a request. Any failure ends the connection, since answers come in order. */
  ask<Name extends ApiName>(
    name: Name,
    version: number,
    request: Asked<Name>,
  ): Promise<KafkaResponseRead<Name>> {
    const { address, clock, timeoutMs } = this;
    const message = `Cannot ask ${address}: no answer within ${timeoutMs} ms`;
    const late = () => new TrilogError("deadline_exceeded", message);
    const header = { version, correlationId: ++this.correlationId, clientId: CLIENT_ID };
    const written = (this.isPipelined ? this.written : this.answered)
      .then(() => this.write(writeRequest(name, header, request)));
    this.written = written.catch(() => {});
    const answer = this.answered.then(async () => {
      try {
        const frame = await within(clock, timeoutMs, written.then(() => this.read()), late);
        return readResponse(name, header, frame);
      } catch (thrown) {
        this.close();
        throw toTrilogError(thrown);
      }
    });
    this.answered = answer.catch(() => {});
    return answer;
  }

  private async write(request: Uint8Array): Promise<void> {
    if (!this.isOpen) throw this.closed();
    try {
      for (let rest = request; rest.length > 0;) {
        rest = rest.subarray(await this.socket.write(rest));
      }
    } catch (thrown) {
      throw thrown instanceof TrilogError ? thrown : this.closed();
    }
  }

  private async read(): Promise<Uint8Array> {
    let frame: Uint8Array | null = null;
    try {
      if (this.isOpen) frame = await this.reader.next(LARGEST_RESPONSE_BYTES);
    } catch (thrown) {
      if (thrown instanceof TrilogError) throw thrown;
    }
    if (frame === null) throw this.closed();
    return frame;
  }

  private closed(): TrilogError {
    const message = `Cannot ask ${this.address}: the connection was closed`;
    return new TrilogError("connection_closed", message);
  }
}
