/**
 * This module implements the client of a replicated application. It encodes requests as commands
 * and queries, retries them while that is safe, and reports their outcome. It returns within its
 * timeout regardless of the network, and reports `unavailable` only if it is certain that nothing
 * changed.
 */

import type { Clock } from "../../base/time/clock.ts";
import { type ErrorCode, toTrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { Attempts, firstAttemptMs, interruptible } from "../../consensus/node/attempts.ts";
import type { Backend } from "../../consensus/node/backends.ts";
import type { AnyApplication, QueryOf, RequestOf, ResponseOf } from "./application.ts";
import { type CommonRequest, type CommonResponse, queryNode } from "./common.ts";
import { changeIsolation, type OwnNode } from "./isolation_commands.ts";
import { type Failed, failed, type Language } from "./language.ts";
import { countedRequestId } from "./request_memory.ts";

export interface AppClientOptions<B extends Backend = Backend> {
  readonly backend: B;
  readonly clock: Clock;
  /** Returns a unique string of [a-z0-9], such as 16 random digits. */
  readonly unique: () => string;
  /** The timeout for one request, including all retries. The default is `limits.responseMs`. */
  readonly timeoutMs?: number;
  /** Aborting this signal ends a request as its timeout would, so its outcome is still reported. */
  readonly signal?: AbortSignal | undefined;
  /** This is present only at the prompt of a node. */
  readonly ownNode?: OwnNode | undefined;
}

/** The outcome of a request. */
export type Outcome<App extends AnyApplication> = Failed | {
  readonly ok: true;
  readonly request: RequestOf<App> | CommonRequest;
  readonly answer: ResponseOf<App> | CommonResponse;
};

/** A request of any application. Its fields are type-checked in the command's declaration. */
// deno-lint-ignore no-explicit-any
type AnyRequest = any;
type AnyResponse = AnyRequest;

/** The first attempt of a request. `requestId` is null for a query. */
interface FirstAttempt {
  readonly requestId: string | null;
  readonly response: Promise<Packable>;
}

export class AppClient<App extends AnyApplication, B extends Backend = Backend> {
  protected readonly backend: B;
  /** The random part of this client's request ids, and the number of ids that it has created. */
  private random: string | null = null;
  private idCount = 0;

  constructor(
    private readonly language: Language<App, unknown>,
    protected readonly options: AppClientOptions<B>,
  ) {
    this.backend = options.backend;
  }

  /**
   * Executes a request and never rejects. Nearly all requests succeed at the first attempt, so the
   * retry state, which costs more than the attempt itself, is created only after a failure.
   */
  run(request: RequestOf<App> | CommonRequest): Promise<Outcome<App>> {
    const startMs = this.options.clock.monotonicMs();
    const started = this.firstAttempt(request);
    const continueWithRetries = () => this.runWith(this.newAttempts(startMs), request, started);
    if (started === undefined) return continueWithRetries();
    return started.response.then((packed) => {
      const response: AnyResponse = this.language.application.decodeResponse(packed);
      return isSessionExpired(response) ? continueWithRetries() : this.toOutcome(request, response);
    }, continueWithRetries);
  }

  /**
   * Starts the first attempt of a write command (kind "change") or of a query (kind "question").
   * Returns undefined if the request needs several calls or if there is no time for an attempt.
   */
  private firstAttempt(request: AnyRequest): FirstAttempt | undefined {
    const { backend, language: { application } } = this;
    const command = application.options.commands[request.op];
    const timeoutMs = firstAttemptMs(this.timeoutMs);
    const { signal } = this.options;
    if (timeoutMs === null || signal?.aborted) return undefined;
    if (command?.kind === "question" && command.page === undefined) {
      const response = backend.query(application.queries.pack(request), false, timeoutMs);
      return { requestId: null, response: interruptible(response, signal) };
    }
    if (command?.kind !== "change") return undefined;
    const requestId: string | null = request.requestId ?? this.requestIdFromCachedCount();
    if (requestId === null) return undefined;
    const bytes = application.encodeChange(request, requestId);
    return { requestId, response: interruptible(backend.command(bytes, timeoutMs), signal) };
  }

  private async runWith(
    attempts: Attempts,
    request: RequestOf<App> | CommonRequest,
    started?: FirstAttempt,
  ): Promise<Outcome<App>> {
    switch (request.op) {
      case "help":
        return { ok: true, request, answer: { kind: "help", commands: this.language.help() } };
      case "quit":
        return { ok: true, request, answer: { kind: "done" } };
      case "isolate":
      case "heal":
        try {
          return { ok: true, request, answer: changeIsolation(request, this.options.ownNode) };
        } catch (thrown) {
          const { code, message } = toTrilogError(thrown);
          return failed({ op: request.op, code, message });
        }
      case "members":
      case "member":
      case "status":
      case "explain": {
        const response = await queryNode(request, this.backend, attempts);
        if (response !== null) return { ok: true, request, answer: response };
        const mayTakeEffect = request.op === "member" && !attempts.certainlyHadNoEffect;
        if (!mayTakeEffect) return this.failedWithoutEffect(request, attempts);
        const reason = attempts.error === null ? attempts.reason : errorReason(attempts.error);
        const message = `Cannot determine the outcome of ${this.textOf(request)}: ${reason}`;
        return failed({ op: request.op, code: "outcome_unknown", message });
      }
    }
    const command = this.language.application.options.commands[request.op];
    if (command.kind === "change") return await this.change(request, attempts, started);
    const response = command.page === undefined
      ? await this.query(request as AnyRequest, attempts, false, started)
      : await this.queryPages(request, attempts);
    return response === null
      ? this.failedWithoutEffect(request, attempts)
      : this.toOutcome(request, response);
  }

  protected get timeoutMs(): number {
    return this.options.timeoutMs ?? limits.responseMs;
  }

  /** Creates the retry state for one request. */
  protected newAttempts(startMs: number = this.options.clock.monotonicMs()): Attempts {
    return new Attempts(this.options.clock, startMs + this.timeoutMs, this.options.signal);
  }

  /**
   * Runs a query. Returns null on failure, and `attempts` then holds the error. If `stale` is true,
   * any replica may respond from its current state.
   */
  protected async query(
    query: QueryOf<App>,
    attempts: Attempts,
    stale: boolean = false,
    started?: FirstAttempt,
  ): Promise<ResponseOf<App> | null> {
    const { application } = this.language;
    const bytes = application.queries.pack(query);
    const attempt = (timeoutMs: number) => this.backend.query(bytes, stale, timeoutMs);
    const packed = await attempts.run(attempt, started?.response);
    return packed === null ? null : application.decodeResponse(packed) as AnyResponse;
  }

  /** Fetches all pages and combines them into one response. Each page is consistent in itself. */
  protected async queryPages(request: AnyRequest, attempts: Attempts): Promise<AnyResponse> {
    const { page } = this.language.application.options.commands[request.op];
    const items: unknown[] = [];
    for (;;) {
      const query: AnyRequest = { op: request.op, ...page(request, items.at(-1)) };
      const response: AnyResponse = await this.query(query, attempts);
      if (response === null || !("items" in response)) return response;
      for (const item of response.items) items.push(item);
      if (!response.more) return { ...response, items };
    }
  }

  private async change(
    request: AnyRequest,
    attempts: Attempts,
    started?: FirstAttempt,
  ): Promise<Outcome<App>> {
    const { application } = this.language;
    // If the user supplied the request id, an earlier call with the same id may have taken effect
    // even if this call did not.
    const userRequestId: string | null = request.requestId;
    // A lagging replica may report too low a request count, and the new id is then refused as
    // expired. The second pass therefore reads the count linearizably.
    for (const fresh of [false, true]) {
      const first = fresh ? undefined : started;
      const requestId = first?.requestId ?? userRequestId ??
        await this.newRequestId(attempts, fresh);
      if (requestId === null) break;
      const bytes = application.encodeChange(request, requestId);
      const attempt = (timeoutMs: number) => this.backend.command(bytes, timeoutMs);
      const packed = await attempts.run(attempt, first?.response);
      const certain = attempts.certainlyHadNoEffect && userRequestId === null;
      const response: AnyResponse = packed === null ? null : application.decodeResponse(packed);
      const isExpired = isSessionExpired(response);
      if (response !== null && !isExpired) return this.toOutcome(request, response);
      if (!certain) {
        const { name } = application.options;
        const { error } = attempts;
        const lastReason = error?.code === "outcome_unknown" ? errorReason(error) : attempts.reason;
        const reason = isExpired
          ? `the ${name} no longer remembers that request`
          : lastReason + this.outageAdvice(error);
        const message = `Cannot determine the outcome of ${this.textOf(request)}: ${reason}`;
        return failed({ op: request.op, code: "outcome_unknown", message, requestId });
      }
      if (!isExpired) break;
    }
    return this.failedWithoutEffect(request, attempts);
  }

  /**
   * Creates a request id. The id contains the number of write requests that the application has
   * recorded so far (see request_memory.ts). This count is taken from the last response, or is read
   * from the nearest replica if there has been no response yet. If `fresh` is true, the count is
   * read linearizably.
   */
  private async newRequestId(attempts: Attempts, fresh: boolean): Promise<string | null> {
    const cachedId = fresh ? null : this.requestIdFromCachedCount();
    if (cachedId !== null) return cachedId;
    const query: AnyRequest = { op: "requests" };
    const response: AnyResponse = await this.query(query, attempts, !fresh);
    if (response === null) return null;
    attempts.markReadOnly();
    return this.nextRequestId(response.requests ?? 0);
  }

  /**
   * Returns a new id with the request count from the last response, or null before the first
   * response.
   */
  private requestIdFromCachedCount(): string | null {
    const { requests } = this.backend;
    return requests === null ? null : this.nextRequestId(requests);
  }

  private nextRequestId(requests: number): string {
    this.random ??= this.options.unique();
    this.idCount += 1;
    return countedRequestId(requests, `${this.random}-${this.idCount}`);
  }

  protected toOutcome(request: AnyRequest, response: AnyResponse): Outcome<App> {
    const { responses, commands, reasonOf } = this.language.application.options;
    if (responses[response.kind] === commands[request.op].response) {
      return { ok: true, request, answer: response };
    }
    const isRefusal = response.kind === "refused";
    const code: ErrorCode = isRefusal ? response.code : "unsupported_version";
    const reason = isRefusal
      ? reasonOf(response)
      : "this client does not support the response that the node sent";
    const message = `Cannot ${this.textOf(request)}: ${reason}`;
    return failed({ op: request.op, code, message });
  }

  /** Returns the failure for a request that certainly had no effect and never will. */
  protected failedWithoutEffect(request: AnyRequest, attempts: Attempts): Failed {
    const { op } = request;
    const { error } = attempts;
    const reason = String(attempts.reason);
    const isOutage = error === null || (error.retryable && error.code !== "disk_full");
    const code = isOutage ? "unavailable" : error.code;
    // Errors about membership changes and missing permissions are already complete sentences.
    if (op === "member" || code === "not_authorized") return failed({ op, code, message: reason });
    const { noEffectError } = this.language.application.options;
    const message = `Cannot ${this.textOf(request)}: ${noEffectError?.text ?? ""}${reason}${
      this.outageAdvice(error)
    }`;
    const leader = error?.leader === undefined ? {} : { leader: error.leader };
    return failed({ op, code: noEffectError?.code ?? code, message, ...leader });
  }

  private outageAdvice(error: Attempts["error"]): string {
    if (this.options.signal?.aborted) return "";
    const isOutage = error === null || error.retryable || error.code === "outcome_unknown";
    const advice = isOutage ? this.options.ownNode?.outageAdvice?.() : null;
    return advice ? ` (${advice})` : "";
  }

  private textOf(request: AnyRequest): string {
    return this.language.commands[request.op].text(request);
  }
}

function isSessionExpired(response: AnyResponse): boolean {
  return response?.code === "session_expired";
}
