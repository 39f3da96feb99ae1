/**
 * This module implements a client connection to one broker of an external Kafka cluster. Responses
 * arrive in the order of their requests.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { withTimeout } from "../../../base/async/retry.ts";
import type { Socket, Sockets } from "../../../consensus/net/socket.ts";
import { FrameReader } from "../wire/frame_reader.ts";
import { readResponse, writeRequest } from "../wire/frames.ts";
import type { ApiName, DecodedKafkaResponse, KafkaRequestInput } from "../messages/mod.ts";

const CLIENT_ID = "trilog-mirror";
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;

export class RemoteConnection {
  private readonly reader: FrameReader;
  private correlationId = 0;
  /**
   * `written` resolves when the last request has been written, and `answered` resolves when its
   * response has arrived.
   */
  private written: Promise<unknown> = Promise.resolve();
  private answered: Promise<unknown> = Promise.resolve();
  /** Whether a request is written before the previous ones are answered. */
  isPipelined = false;
  /** Whether the connection can still be used. */
  isOpen = true;

  private constructor(
    readonly address: string,
    private readonly socket: Socket,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {
    this.reader = new FrameReader(socket, new Uint8Array(0));
  }

  /**
   * Connects to a broker. Rejects with `unavailable` if that fails or takes longer than
   * `timeoutMs`.
   */
  static async open(
    address: string,
    sockets: Pick<Sockets, "connect">,
    clock: Clock,
    timeoutMs: number,
  ): Promise<RemoteConnection> {
    const attempt = new AbortController();
    const connecting = sockets.connect(address, attempt.signal);
    const timeoutError = () =>
      new TrilogError("unavailable", `Cannot connect to ${address}: the attempt timed out`);
    try {
      const socket = await withTimeout(clock, timeoutMs, connecting, timeoutError);
      return new RemoteConnection(address, socket, clock, timeoutMs);
    } catch (thrown) {
      attempt.abort();
      connecting.then((socket) => socket.close(), ignoreBecause("the first error is thrown"));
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

  /**
   * Sends a request and returns its response. Any failure closes the connection, because responses
   * are matched to requests by their order.
   */
  call<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    const { address, clock, timeoutMs } = this;
    const message = `Cannot get a response from ${address}: none arrived within ${timeoutMs} ms`;
    const timeoutError = () => new TrilogError("deadline_exceeded", message);
    const header = { version, correlationId: ++this.correlationId, clientId: CLIENT_ID };
    const written = (this.isPipelined ? this.written : this.answered)
      .then(() => this.write(writeRequest(name, header, request)));
    this.written = written.catch(ignoreBecause("the response reports it"));
    const response = this.answered.then(async () => {
      try {
        const frame = await withTimeout(
          clock,
          timeoutMs,
          written.then(() => this.read()),
          timeoutError,
        );
        return readResponse(name, header, frame);
      } catch (thrown) {
        this.close();
        throw toTrilogError(thrown);
      }
    });
    this.answered = response.catch(ignoreBecause("its own caller receives the error"));
    return response;
  }

  private async write(request: Uint8Array): Promise<void> {
    if (!this.isOpen) throw this.closedError();
    try {
      for (let unwritten = request; unwritten.length > 0;) {
        unwritten = unwritten.subarray(await this.socket.write(unwritten));
      }
    } catch (thrown) {
      throw thrown instanceof TrilogError ? thrown : this.closedError();
    }
  }

  private async read(): Promise<Uint8Array> {
    let frame: Uint8Array | null = null;
    try {
      if (this.isOpen) frame = await this.reader.next(MAX_RESPONSE_BYTES);
    } catch (thrown) {
      if (thrown instanceof TrilogError) throw thrown;
    }
    if (frame === null) throw this.closedError();
    return frame;
  }

  private closedError(): TrilogError {
    const message = `Cannot get a response from ${this.address}: the connection was closed`;
    return new TrilogError("connection_closed", message);
  }
}
