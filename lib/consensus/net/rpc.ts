/**
 * Remote calls, serving side. Many calls run on one connection at a time and are answered in any
 * order. A handler that answers at once costs no promise, no timer and no entry in a table.
 */

import { InvariantError } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { type ErrorCode, errorToWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import { asCount, asText, Channel, checkFrame, malformedFrame } from "./channels.ts";
import { endReason } from "./clients.ts";
import type { Connection } from "./connection.ts";
import type { Principal, ProvenLogin } from "./credentials.ts";
import type { RemoteIdentity } from "./handshake.ts";

/** What a handler gets beside the parameters of a call. */
export interface Call {
  readonly method: string;
  /** Identity that the other side of the connection gave; `principal` says what it has proved. */
  readonly caller: RemoteIdentity;
  /** What the caller may be trusted with: rights are judged by it alone. */
  readonly principal: Principal;
  /** The login of the connection, which may end while a call waits. A delegated call has none. */
  readonly login?: Pick<ProvenLogin, "isValid">;
  /** Address (`host:port`) that the call came from, for audit logs. */
  readonly from: string;
  /** Milliseconds until the caller gives up; 0 when it has. */
  readonly deadlineMs: number;
  /** Aborted when the caller cancels, its deadline passes or the connection ends. */
  readonly signal: AbortSignal;
  /** The caller's connection, for bulk answers that watch its queue. */
  readonly connection: Connection;
}

/**
 * Answers a call, at once or later. A `TrilogError` thrown reaches the caller as it is, anything
 * else as `internal`; an `InvariantError` stops the process. Binary parts of `params` keep the
 * chunk they arrived in alive.
 */
export type Handler = (params: Packable, call: Call) => Packable | Promise<Packable>;

/** First words of methods that only one kind of server has. */
const SERVER_KINDS = ["manager", "broker"];

/** Which connections reach a method: those of peers only, or those of clients too. */
export type Reach = "peers" | "clients";

export class RpcServer {
  private readonly methods = new Map<string, { handler: Handler; reach: Reach }>();
  /** Calls that run now, on all connections. */
  running = 0;
  /** Serves what this one does not, where two kinds of server share a port. */
  neighbour: RpcServer | null = null;
  /** Its process is ending: whatever is unavailable here now may be had of another server. */
  isStopping = false;

  constructor(readonly options: { readonly clock: Clock; readonly logger: Logger }) {}

  /**
   * Names the handler of a method; one that is there already is replaced. Callers that `reach`
   * leaves out get `unauthorized`.
   */
  handle(method: string, handler: Handler, reach: Reach = "clients"): void {
    this.methods.set(method, { handler, reach });
  }

  /** What a caller of an unknown method has reached, such as `it is a broker`. */
  get kind(): string {
    const kinds = [...this.methods.keys()].map((method) => method.split(".")[0]);
    const known = SERVER_KINDS.find((kind) => kinds.includes(kind));
    return known === undefined ? "there is no such method" : `it is a ${known}`;
  }

  /** Throws `unknown_method`, or `unauthorized` for a method of peers and another principal. */
  handler(method: string, principal: Principal): Handler {
    const served = this.methods.get(method) ?? this.neighbour?.methods.get(method);
    if (served === undefined) throw refusal("unknown_method", method, this.kind);
    if (served.reach === "peers" && principal.kind !== "peer") {
      throw refusal("unauthorized", method, "it is for servers of the cluster only");
    }
    return served.handler;
  }
}

/** The calls of one connection. */
export class RpcSession {
  private readonly calls = new Map<number, RunningCall>();

  constructor(
    private readonly server: RpcServer,
    private readonly connection: Connection,
    private readonly caller: RemoteIdentity,
    private readonly login: ProvenLogin,
  ) {}

  /** Whether no call of the connection runs. */
  get isIdle(): boolean {
    return this.calls.size === 0;
  }

  /** Takes `[1, id, method, deadlineMs, params]`; throws `malformed`. */
  request(frame: readonly Packable[]): void {
    checkFrame(frame, 5);
    const id = asCount(frame[1]);
    const method = asText(frame[2]);
    const deadlineMs = asCount(frame[3]);
    if (this.calls.has(id)) throw malformedFrame("a call has the id of one that still runs");
    if (this.calls.size >= limits.connectionCalls) {
      return this.answer(id, refusal("overloaded", method, "too many calls on one connection"));
    }
    const { clock } = this.server.options;
    const deadlineAt = clock.monotonicMs() + deadlineMs;
    const { caller, login, connection } = this;
    const call = new RunningCall(method, caller, login, connection, clock, deadlineAt);
    this.run(id, frame[4], call);
  }

  /** Takes `[3, id]`; a call that is answered already is nothing to cancel. */
  cancel(frame: readonly Packable[]): void {
    const id = asCount(checkFrame(frame, 2)[1]);
    const call = this.calls.get(id);
    if (call === undefined) return;
    this.finish(id);
    call.abort(refusal("cancelled", call.method, "the caller no longer waits"));
  }

  /** The connection has ended: its calls need no answers any more. */
  closed(reason: TrilogError): void {
    for (const [id, call] of [...this.calls]) {
      this.finish(id);
      call.abort(reason);
    }
  }

  private run(id: number, params: Packable, call: RunningCall): void {
    let answer: Packable | Promise<Packable>;
    try {
      answer = this.server.handler(call.method, call.principal)(params, call);
    } catch (thrown) {
      call.finished();
      return this.failThrown(id, call.method, thrown);
    }
    if (!(answer instanceof Promise)) {
      call.finished();
      return this.answer(id, null, answer);
    }
    this.calls.set(id, call);
    this.server.running += 1;
    answer.then(
      (result) => {
        if (this.finish(id, call)) this.answer(id, null, result);
      },
      (thrown) => {
        if (this.finish(id, call)) this.failThrown(id, call.method, thrown);
      },
    );
  }

  /** Whether the call was still running, and still the one of that id. */
  private finish(id: number, expected?: RunningCall): boolean {
    const call = this.calls.get(id);
    if (call === undefined || (expected !== undefined && call !== expected)) return false;
    this.calls.delete(id);
    this.server.running -= 1;
    call.finished();
    return true;
  }

  private failThrown(id: number, method: string, thrown: unknown): void {
    if (thrown instanceof InvariantError) throw thrown;
    if (!(thrown instanceof TrilogError)) {
      this.server.options.logger.error("a call failed unexpectedly", {
        method,
        error: thrown instanceof Error ? thrown.stack ?? thrown.message : String(thrown),
      });
    }
    const error = toTrilogError(thrown);
    const { isStopping, neighbour } = this.server;
    // The server's own clients give up when they are closed; those that it serves must not.
    const mayPass = error.code === "unavailable" && (isStopping || neighbour?.isStopping);
    const { code, message, leader } = error;
    this.answer(id, mayPass ? new TrilogError(code, message, { leader }) : error);
  }

  private answer(id: number, error: TrilogError | null, result: Packable = null): void {
    const wire = error === null ? null : errorToWire(error);
    try {
      if (this.connection.send([Channel.response, id, wire, result])) return;
    } catch (thrown) {
      if (error !== null) throw thrown;
      return this.answer(id, toTrilogError(thrown));
    }
    if (this.connection.closeReason !== null) return;
    this.connection.close(endReason("overloaded", "the caller does not read its answers"));
  }
}

class RunningCall implements Call {
  private controller: AbortController | null = null;
  private timer: Timer | null = null;
  /** Why the caller no longer waits; null: it does. */
  private ended: TrilogError | null = null;

  constructor(
    readonly method: string,
    readonly caller: RemoteIdentity,
    readonly login: ProvenLogin,
    readonly connection: Connection,
    private readonly clock: Clock,
    private readonly deadlineAt: number,
  ) {}

  get principal(): Principal {
    return this.caller.principal;
  }

  get from(): string {
    return this.connection.remote;
  }

  get deadlineMs(): number {
    return Math.max(0, this.deadlineAt - this.clock.monotonicMs());
  }

  /** Created only when a handler reads it: most calls are answered long before they time out. */
  get signal(): AbortSignal {
    if (this.controller === null) {
      this.controller = new AbortController();
      if (this.ended !== null) this.controller.abort(this.ended);
      else this.timer = this.clock.after(this.deadlineMs, () => this.abort(this.tooLate()));
    }
    return this.controller.signal;
  }

  abort(reason: TrilogError): void {
    this.ended = reason;
    this.controller?.abort(reason);
  }

  private tooLate(): TrilogError {
    return refusal("deadline_exceeded", this.method, "the caller no longer waits");
  }

  finished(): void {
    this.timer?.cancel();
  }
}

function refusal(code: ErrorCode, method: string, state: string): TrilogError {
  return new TrilogError(code, `Cannot call ${JSON.stringify(method.slice(0, 100))}: ${state}`);
}
