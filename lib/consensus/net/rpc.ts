/**
 * This module implements the server side of RPC. Many calls can run on one connection at a time,
 * and responses may be sent in any order. A handler that responds synchronously needs no promise,
 * timer or table entry.
 */

import { AssertionError } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import {
  errorAnnex,
  type ErrorCode,
  errorToWire,
  sentenceOf,
  toTrilogError,
  TrilogError,
} from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { asCount, asText, Channel, checkFrame, malformedFrame, PHRASES_ID } from "./channels.ts";
import { closeError } from "./clients.ts";
import type { Connection } from "./connection.ts";
import type { AuthenticatedLogin, Principal } from "./handshake/credentials.ts";
import type { RemoteIdentity } from "./handshake/handshake.ts";
import type { ErrorSubcode } from "../../base/error_subcodes.ts";
import {
  type Attempt,
  ReceivedRequest,
  UNIDENTIFIED,
} from "../../base/requests/received_request.ts";
import { StallMonitor } from "../../base/requests/stall_monitor.ts";
import type { Effect } from "../../base/requests/effects.ts";

/** The context that a handler receives with the parameters of a call. */
export interface Call {
  readonly method: string;
  /** The identity that the caller stated. Only `principal` is authenticated. */
  readonly caller: RemoteIdentity;
  /** The authenticated principal, which alone determines the caller's permissions. */
  readonly principal: Principal;
  /**
   * The connection's login, which may become invalid while a call waits. A call that a server makes
   * to a broker on behalf of a client has no login.
   */
  readonly login: Pick<AuthenticatedLogin, "isValid"> | undefined;
  /** The `host:port` that the call came from, for audit logs. */
  readonly from: string;
  /** The milliseconds left until the caller's deadline, or 0 if it has passed. */
  readonly deadlineMs: number;
  /** Aborted when the caller cancels, its deadline passes or the connection ends. */
  readonly signal: AbortSignal;
  /** Equals `signal.aborted`, but saves the creation of the signal and its timer. */
  readonly isAborted?: boolean;
  /** The caller's connection, so that handlers with large responses can watch its queue. */
  readonly connection: Connection;
  readonly received: ReceivedRequest;
}

/**
 * Handles a call, synchronously or asynchronously. A thrown `TrilogError` reaches the caller
 * unchanged, an `AssertionError` stops the process, and any other error is reported as `internal`.
 * Binary values in `params` keep their whole read buffer alive.
 */
export type Handler = (params: Packable, call: Call) => Packable | Promise<Packable>;

/** The method prefixes that only one kind of server serves. */
const SERVER_KINDS = ["manager", "broker"];

/** Who may call a method: only peers, or clients as well. */
export type AllowedCallers = "peers" | "clients";

/** A request for which memory has been reserved. */
export interface LargeRequest {
  /** The response of a method that does not accept large requests, or null if any method may run. */
  readonly refusal: TrilogError | null;
  /** Called when the handler has finished, even if the call was cancelled earlier. */
  readonly onHandled: () => void;
}

export class RpcServer {
  private readonly largeMethods = new Set<string>();
  private readonly methods = new Map<string, { handler: Handler; reach: AllowedCallers }>();
  /** A method keeps its effect when its handler is wrapped. A test requires one for each method. */
  readonly effects = new Map<string, Effect>();
  /** The number of running calls on all connections. */
  running = 0;
  /**
   * The server that handles the methods unknown to this one, if two kinds of server share a port.
   */
  neighbour: RpcServer | null = null;
  /**
   * Whether the process is shutting down. A call that fails with `unavailable` may then succeed on
   * another server.
   */
  isStopping = false;
  readonly stalls: StallMonitor;

  constructor(
    readonly options: {
      readonly clock: Clock;
      readonly logger: Logger;
      readonly stalls?: StallMonitor;
    },
  ) {
    this.stalls = options.stalls ?? new StallMonitor(options.clock);
  }

  /**
   * Registers or replaces the handler of a method. Callers that `reach` excludes get
   * `unauthorized`.
   */
  handle(method: string, handler: Handler, reach: AllowedCallers = "clients"): void {
    this.methods.set(method, { handler, reach });
  }

  /** Lets the requests of a method have up to `limits.largeFrameBytes`. */
  acceptLargeRequests(method: string): void {
    this.largeMethods.add(method);
  }

  acceptsLargeRequests(method: string): boolean {
    return this.largeMethods.has(method) || this.neighbour?.largeMethods.has(method) === true;
  }

  /** Whether any method accepts large requests. Only such a server sends large responses. */
  get hasLargeRequests(): boolean {
    return this.largeMethods.size + (this.neighbour?.largeMethods.size ?? 0) > 0;
  }

  private unknownMethodError(method: string): TrilogError {
    const kinds = [...this.methods.keys()].map((method) => method.split(".")[0]);
    const serverKind = SERVER_KINDS.find((kind) => kinds.includes(kind));
    const reason = serverKind === undefined ? "there is no such method" : `it is a ${serverKind}`;
    const subcode = serverKind === "broker" ? "server_is_broker" : undefined;
    return refusal("unknown_method", method, reason, subcode);
  }

  /**
   * Returns a method's handler. Throws `unknown_method`, or `unauthorized` if a client calls a
   * method for peers.
   */
  handler(method: string, principal: Principal): Handler {
    const registration = this.methods.get(method) ?? this.neighbour?.methods.get(method);
    if (registration === undefined) throw this.unknownMethodError(method);
    if (registration.reach === "peers" && principal.kind !== "peer") {
      throw refusal("unauthorized", method, "it is for servers of the cluster only");
    }
    return registration.handler;
  }
}

/** The calls of one connection. */
export class RpcSession {
  private readonly calls = new Map<number, RunningCall>();
  private readonly openedAtMs: number;

  constructor(
    private readonly server: RpcServer,
    private readonly connection: Connection,
    private readonly caller: RemoteIdentity,
    private readonly login: AuthenticatedLogin,
  ) {
    this.openedAtMs = server.stalls.elapsedMs();
  }

  /** Send times count from the handshake, so that no two wall clocks have to agree. */
  get connectionTimeMs(): number {
    return Math.round(this.server.stalls.elapsedMs() - this.openedAtMs);
  }

  /** Whether the connection has no running calls. */
  get isIdle(): boolean {
    return this.calls.size === 0;
  }

  /** Handles the request frame `[1, id, method, deadlineMs, params, attempt?]`. Throws `malformed`. */
  request(frame: readonly Packable[], large?: LargeRequest): void {
    let handling: Promise<void> | void = undefined;
    try {
      handling = this.start(frame, large);
    } finally {
      if (large !== undefined) void Promise.resolve(handling).finally(large.onHandled);
    }
  }

  private start(frame: readonly Packable[], large?: LargeRequest): Promise<void> | void {
    if (frame.length !== 6) checkFrame(frame, 5);
    const attempt = frame.length === 6 ? this.attemptFrom(frame[5]) : UNIDENTIFIED;
    const id = asCount(frame[1]);
    const method = asText(frame[2]);
    const deadlineMs = asCount(frame[3]);
    if (this.calls.has(id)) throw malformedFrame("a call reuses the id of a running call");
    if (this.calls.size >= limits.connectionCalls) {
      return this.respond(id, refusal("overloaded", method, "too many calls on one connection"));
    }
    if (large?.refusal && !this.server.acceptsLargeRequests(method)) {
      return this.respond(id, large.refusal);
    }
    const { clock } = this.server.options;
    const deadlineAt = clock.monotonicMs() + deadlineMs;
    const { caller, login, connection } = this;
    const call = new RunningCall(
      method,
      caller,
      login,
      connection,
      clock,
      deadlineAt,
      this.server.stalls,
      attempt,
    );
    return this.run(id, frame[4], call);
  }

  private attemptFrom(packed: Packable): Attempt {
    const [id, isRetry, sentAtMs] = Array.isArray(packed) ? packed : [];
    if (typeof isRetry !== "boolean" || !Number.isSafeInteger(sentAtMs)) {
      throw malformedFrame("the attempt of a call is invalid");
    }
    return { id: asText(id), isRetry, ageMs: this.connectionTimeMs - sentAtMs };
  }

  /** Handles the cancel frame `[3, id]`. It has no effect if the call has finished. */
  cancel(frame: readonly Packable[]): void {
    const id = asCount(checkFrame(frame, 2)[1]);
    const call = this.calls.get(id);
    if (call === undefined) return;
    this.finish(id);
    call.abort(refusal("cancelled", call.method, "the caller cancelled the call"));
  }

  /** Aborts all running calls because the connection has ended. */
  closed(reason: TrilogError): void {
    for (const [id, call] of [...this.calls]) {
      this.finish(id);
      call.abort(reason);
    }
  }

  private run(id: number, params: Packable, call: RunningCall): Promise<void> | void {
    let response: Packable | Promise<Packable>;
    try {
      response = this.server.handler(call.method, call.principal)(params, call);
    } catch (thrown) {
      call.finished();
      return this.respondWithError(id, call.method, thrown);
    }
    if (!(response instanceof Promise)) {
      call.finished();
      return this.respond(id, null, response);
    }
    this.calls.set(id, call);
    this.server.running += 1;
    return response.then(
      (result) => {
        if (this.finish(id, call)) this.respond(id, null, result);
      },
      (thrown) => {
        if (this.finish(id, call)) this.respondWithError(id, call.method, thrown);
      },
    );
  }

  /**
   * Removes a running call. Returns false if it has already finished or its id now belongs to
   * another call.
   */
  private finish(id: number, expected?: RunningCall): boolean {
    const call = this.calls.get(id);
    if (call === undefined || (expected !== undefined && call !== expected)) return false;
    this.calls.delete(id);
    this.server.running -= 1;
    call.finished();
    return true;
  }

  private respondWithError(id: number, method: string, thrown: unknown): void {
    if (thrown instanceof AssertionError) throw thrown;
    if (!(thrown instanceof TrilogError)) {
      this.server.options.logger.error("a call failed unexpectedly", {
        method,
        error: thrown instanceof Error ? thrown.stack ?? thrown.message : String(thrown),
      });
    }
    const error = toTrilogError(thrown);
    if (error.code === "request_expired") return this.respond(id, error, this.connectionTimeMs);
    const { isStopping, neighbour } = this.server;
    // During shutdown, the clients that this server itself uses are closed and throw a
    // non-retryable `unavailable`. That error is made retryable here, so that the caller can try
    // another server.
    const isTemporary = error.code === "unavailable" && (isStopping || neighbour?.isStopping);
    if (!isTemporary) return this.respond(id, error);
    const { code, leader, subcode } = error;
    this.respond(id, new TrilogError(code, sentenceOf(error), { leader, subcode }));
  }

  /** Returns the result of the failed response, and first sends the phrases if it has no room. */
  private sendAnnex(error: TrilogError): Packable {
    const { subcode, phrases } = errorAnnex(error);
    if (subcode === null) return phrases;
    if (phrases.length > 0) this.connection.send([Channel.response, PHRASES_ID, null, phrases]);
    return subcode;
  }

  private respond(id: number, error: TrilogError | null, result: Packable = null): void {
    const wire = error === null ? null : errorToWire(error);
    const content = error === null ? result : result ?? this.sendAnnex(error);
    try {
      if (this.connection.send([Channel.response, id, wire, content])) return;
    } catch (thrown) {
      if (error !== null) throw thrown;
      return this.respond(id, toTrilogError(thrown));
    }
    if (this.connection.closeReason !== null) return;
    // Two large responses fill the queue even if the caller reads quickly.
    if (error === null && this.connection.lastFrameBytes > limits.peerFrameBytes) {
      const message = "Cannot send response: the connection is busy with other large responses";
      return this.respond(id, new TrilogError("overloaded", message));
    }
    this.connection.close(closeError("overloaded", "the caller is not reading its responses"));
  }
}

class RunningCall implements Call {
  readonly received: ReceivedRequest;
  private controller: AbortController | null = null;
  private timer: Timer | null = null;
  /** The reason why the caller stopped waiting, or null while it still waits. */
  private abortReason: TrilogError | null = null;

  constructor(
    readonly method: string,
    readonly caller: RemoteIdentity,
    readonly login: AuthenticatedLogin,
    readonly connection: Connection,
    private readonly clock: Clock,
    private readonly deadlineAt: number,
    stalls: StallMonitor,
    attempt: Attempt,
  ) {
    this.received = new ReceivedRequest(stalls, attempt, () => this.isAborted);
  }

  get principal(): Principal {
    return this.caller.principal;
  }

  get from(): string {
    return this.connection.remote;
  }

  get deadlineMs(): number {
    return Math.max(0, this.deadlineAt - this.clock.monotonicMs());
  }

  /**
   * The abort signal. It is created lazily, because most calls finish long before their deadline.
   */
  get signal(): AbortSignal {
    if (this.controller === null) {
      this.controller = new AbortController();
      if (this.abortReason !== null) this.controller.abort(this.abortReason);
      else this.timer = this.clock.after(this.deadlineMs, () => this.abort(this.deadlineError()));
    }
    return this.controller.signal;
  }

  get isAborted(): boolean {
    return this.abortReason !== null || this.clock.monotonicMs() >= this.deadlineAt;
  }

  abort(reason: TrilogError): void {
    this.abortReason = reason;
    this.controller?.abort(reason);
  }

  private deadlineError(): TrilogError {
    return refusal("deadline_exceeded", this.method, "the caller's deadline has passed");
  }

  finished(): void {
    this.timer?.cancel();
  }
}

function refusal(
  code: ErrorCode,
  method: string,
  reason: string,
  subcode?: ErrorSubcode,
): TrilogError {
  const message = `Cannot call ${JSON.stringify(method.slice(0, 100))}: ${reason}`;
  return new TrilogError(code, message, { subcode });
}
