/**
 * Remote calls, asking side: one kept connection per address, any number of calls on it at a time.
 * The code of a failure says whether the call may have taken effect: `unavailable` means that the
 * request never left this process; `connection_closed` and `deadline_exceeded` leave it unknown.
 *
 * `overloaded` is as certain as `unavailable`, `cancelled` as unknown as `deadline_exceeded`. After
 * a failed dial, calls fail until a pause is over (20 ms, doubling to 1 s, half of it random).
 */

import type { Timer } from "../../base/clock.ts";
import { ClientClosedError, errorFromWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { asCount, Channel, checkFrame, malformedFrame } from "./channels.ts";
import type { Connection } from "./connection.ts";
import { readWireError, type RemoteIdentity } from "./handshake.ts";
import { Link, type LinkOptions } from "./link.ts";

export interface CallOptions {
  /** Milliseconds after which the caller gives up; a whole number above 0. */
  readonly deadlineMs: number;
  /** Gives the call up early: it fails with `cancelled`. */
  readonly signal?: AbortSignal | undefined;
  /** Gets the server's level, and throws where it does not know what is asked: nothing is sent. */
  readonly judge?: ((level: number) => void) | undefined;
}

/** What callers need of {@link RpcClient}; tests put their own in its place. */
export interface Caller {
  /** The method's answer, or rejects with a `TrilogError` of either side. */
  call(address: string, method: string, params: Packable, options: CallOptions): Promise<Packable>;
}

/**
 * A call that waited this long in vain, while the connection brought nothing else either, ends the
 * connection: after a cut of the network a fresh one is there sooner than TCP's next attempt.
 */
const SILENCE_MS = 1_000;
/** Deadlines that are looked at so much too late are given as much again to read what waits. */
const LATE_MS = 30;

export class RpcClient implements Caller {
  private readonly lines = new Map<string, Line>();
  private closed = false;

  constructor(private readonly options: LinkOptions) {}

  call(address: string, method: string, params: Packable, options: CallOptions): Promise<Packable> {
    if (this.closed) return Promise.reject(new ClientClosedError(address));
    return this.lineTo(address).call(method, params, options);
  }

  /** Connects without a call; resolves with the server's identity, or rejects as a call would. */
  connect(address: string): Promise<RemoteIdentity> {
    if (this.closed) return Promise.reject(new ClientClosedError(address));
    return this.lineTo(address).connect();
  }

  /** The server at the other end of the connection to an address; null while there is none. */
  serverAt(address: string): RemoteIdentity | null {
    return this.lines.get(address)?.server ?? null;
  }

  /** A handshake has ended. The calls that waited for it are sent next. */
  protected connected(_address: string, _server: RemoteIdentity): void {}

  private lineTo(address: string): Line {
    let line = this.lines.get(address);
    if (line === undefined) {
      line = new Line(address, this.options, (server) => this.connected(address, server));
      this.lines.set(address, line);
    }
    return line;
  }

  /** Ends all calls and connections, so that the process may exit. */
  close(): void {
    this.closed = true;
    for (const [address, line] of this.lines) line.close(new ClientClosedError(address));
    this.lines.clear();
  }
}

/** A call that is not answered yet. */
interface Pending {
  readonly id: number;
  readonly method: string;
  readonly params: Packable;
  readonly deadlineAt: number;
  /** When it was called, in monotonic milliseconds. */
  readonly calledAt: number;
  /** Where its frame begins in the connection's stream; -1: not even queued there. */
  position: number;
  readonly judge: CallOptions["judge"];
  resolve(result: Packable): void;
  reject(error: TrilogError): void;
  /** Stops listening to the caller's signal. */
  release(): void;
}

/** All calls to one address, and the connection to it while there is one. */
class Line extends Link {
  private readonly pending = new Map<number, Pending>();
  /** The server of the present or last connection. */
  private identity: RemoteIdentity | null = null;
  /** Settles when the present dial ends; null where nobody waits for that. */
  private connecting: PromiseWithResolvers<RemoteIdentity> | null = null;
  private lastId = 0;
  /** After the last dial that failed. */
  private pause: { readonly untilMs: number; readonly error: TrilogError } | null = null;
  /** When the connection last brought a frame, in monotonic milliseconds. */
  private heardAt = 0;
  private sweepTimer: Timer | null = null;
  private sweepAt = Infinity;
  /** The sweep came late, and is made a moment later. */
  private postponed = false;

  constructor(
    private readonly address: string,
    options: LinkOptions,
    private readonly onConnected: (server: RemoteIdentity) => void,
  ) {
    super(options, null, limits.handshakeMs);
  }

  get server(): RemoteIdentity | null {
    return this.connection === null ? null : this.identity;
  }

  connect(): Promise<RemoteIdentity> {
    if (this.server !== null) return Promise.resolve(this.server);
    const now = this.options.clock.monotonicMs();
    if (this.pause !== null && now < this.pause.untilMs) return Promise.reject(this.pause.error);
    const { promise } = this.connecting ??= Promise.withResolvers();
    if (this.isDown) this.dial(this.address);
    return promise;
  }

  call(method: string, params: Packable, options: CallOptions): Promise<Packable> {
    const { signal } = options;
    if (signal?.aborted) return Promise.reject(this.cancelled(method));
    const now = this.options.clock.monotonicMs();
    if (this.pause !== null && now < this.pause.untilMs) return Promise.reject(this.pause.error);
    return new Promise((resolve, reject) => {
      const id = ++this.lastId;
      const cancel = () => this.giveUp(id, this.cancelled(method));
      signal?.addEventListener("abort", cancel, { once: true });
      const release = () => signal?.removeEventListener("abort", cancel);
      const deadlineAt = now + options.deadlineMs;
      this.pending.set(id, {
        id,
        method,
        params,
        deadlineAt,
        calledAt: now,
        position: -1,
        judge: options.judge,
        resolve,
        reject,
        release,
      });
      this.sweepBy(deadlineAt);
      if (this.connection !== null) this.transmit(this.connection, this.pending.get(id)!);
      else if (this.isDown) this.dial(this.address);
    });
  }

  close(reason: TrilogError): void {
    this.sweepTimer?.cancel();
    if (this.connection !== null) return this.connection.close(reason);
    this.hangUp(reason);
    this.failAll(reason);
  }

  protected opened(connection: Connection, identity: RemoteIdentity): void {
    this.pauses.reset();
    this.identity = identity;
    connection.unref();
    this.onConnected(identity);
    this.connecting?.resolve(identity);
    this.connecting = null;
    for (const call of [...this.pending.values()]) this.transmit(connection, call);
  }

  protected failed(error: TrilogError): void {
    this.pause = { untilMs: this.options.clock.monotonicMs() + this.pauses.next(), error };
    this.failAll(error);
  }

  protected take(frame: readonly Packable[]): void {
    this.heardAt = this.options.clock.monotonicMs();
    if (frame[0] === Channel.farewell) throw errorFromWire(readWireError(checkFrame(frame, 2)[1]));
    if (frame[0] !== Channel.response) throw malformedFrame("it is not an answer");
    checkFrame(frame, 4);
    const call = this.settle(asCount(frame[1]));
    if (call === null) return;
    if (frame[2] === null) call.resolve(frame[3]);
    else call.reject(errorFromWire(readWireError(frame[2])));
  }

  protected lost(reason: TrilogError, connection: Connection): void {
    this.failAll(unavailable(this.address, stateOf(reason), reason), connection.handedOverPosition);
  }

  /** Calls fail with `reason`; the outcome of those that begin before position `left` is unknown. */
  private failAll(reason: TrilogError, left = 0): void {
    this.connecting?.reject(reason);
    this.connecting = null;
    for (const call of [...this.pending.values()]) {
      const hasLeft = call.position >= 0 && call.position < left;
      this.refuse(call, hasLeft ? this.unknown(call, reason) : reason);
    }
  }

  private unknown(call: Pending, reason: TrilogError): TrilogError {
    const text =
      `Cannot determine the outcome of ${call.method} at ${this.address}: ${reason.message}`;
    return new TrilogError("connection_closed", text, { cause: reason });
  }

  private transmit(connection: Connection, call: Pending): void {
    const remainingMs = Math.max(1, Math.ceil(call.deadlineAt - this.options.clock.monotonicMs()));
    const position = connection.sentPosition;
    try {
      call.judge?.(levelOf(this.identity!));
      const frame = [Channel.request, call.id, call.method, remainingMs, call.params];
      if (connection.send(frame)) call.position = position;
      else {
        const text = `Cannot call ${this.address}: too many bytes wait for it already`;
        this.refuse(call, new TrilogError("overloaded", text));
      }
    } catch (thrown) {
      this.refuse(call, toTrilogError(thrown));
    }
  }

  private refuse(call: Pending, error: TrilogError): void {
    this.settle(call.id);
    call.reject(error);
  }

  /** The caller no longer waits; the server need not go on either. */
  private giveUp(id: number, error: TrilogError): void {
    const call = this.settle(id);
    if (call === null) return;
    if (call.position >= 0) this.connection?.send([Channel.cancel, id]);
    call.reject(error);
  }

  private settle(id: number): Pending | null {
    const call = this.pending.get(id);
    if (call === undefined) return null;
    this.pending.delete(id);
    call.release();
    return call;
  }

  /**
   * One timer serves all deadlines. It is set for the earliest one, and stays set when that call is
   * answered, so that a call costs no timer of its own.
   */
  private sweepBy(deadlineAt: number): void {
    if (deadlineAt >= this.sweepAt) return;
    this.sweepTimer?.cancel();
    this.sweepAt = deadlineAt;
    const { clock } = this.options;
    const delayMs = Math.max(0, deadlineAt - clock.monotonicMs());
    this.sweepTimer = clock.after(delayMs, () => this.sweep());
  }

  private sweep(): void {
    const { clock } = this.options;
    const now = clock.monotonicMs();
    // This process did not run for a while: the answers may wait unread.
    const late = now - this.sweepAt > LATE_MS;
    if (late && !this.postponed) {
      this.postponed = true;
      this.sweepTimer = clock.after(LATE_MS, () => this.sweep());
      return;
    }
    this.postponed = false;
    this.sweepAt = Infinity;
    let earliest = Infinity;
    let silent = false;
    for (const call of [...this.pending.values()]) {
      if (call.deadlineAt > now) {
        earliest = Math.min(earliest, call.deadlineAt);
        continue;
      }
      silent ||= this.heardAt < call.calledAt && now - call.calledAt >= SILENCE_MS;
      this.giveUp(call.id, this.tooLate(call));
    }
    if (silent) this.connection?.abort(unavailable(this.address, "it has fallen silent"));
    if (earliest < Infinity) this.sweepBy(earliest);
  }

  private tooLate(call: Pending): TrilogError {
    if (call.position < 0) return unavailable(this.address, "it did not answer in time");
    const text = `Cannot call ${call.method} at ${this.address}: no answer in time`;
    return new TrilogError("deadline_exceeded", text);
  }

  private cancelled(method: string): TrilogError {
    const text = `Cannot call ${method} at ${this.address}: the caller gave up`;
    return new TrilogError("cancelled", text);
  }
}

function unavailable(address: string, state: string, cause?: unknown): TrilogError {
  return new TrilogError("unavailable", `Cannot reach ${address}: ${state}`, { cause });
}
