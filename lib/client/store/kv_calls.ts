/**
 * This module sends encoded requests to the key-value store and retries them. A write keeps its
 * request id in all attempts, so the store applies it at most once.
 */

import type { Clock } from "../../base/time/clock.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { HOW_TO_RAISE_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { MAX_OVERDUE_MS, Retry, withTimeout } from "../../base/async/retry.ts";
import { formatSize } from "../../base/text/units.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import {
  type StoreCommand,
  storeCommands,
  storeQueries,
  type StoreQuery,
  storeRequestId,
  type StoreResponse,
  storeResponses,
} from "../../protocol/store_format.ts";

/**
 * A transport to the store. Each call makes one attempt and resolves with the state machine's
 * response. An error's `outcomeUnknown` is false only if the attempt certainly has no effect.
 */
export interface StoreBackend {
  /** The store's number of write requests as of the last response, or null before the first. */
  readonly requests: number | null;
  command(command: Uint8Array, timeoutMs: number): Promise<Packable>;
  query(query: Uint8Array, stale: boolean, timeoutMs: number): Promise<Packable>;
  /**
   * Waits up to `waitMs` for changes after a revision. With `exact`, the caller needs only the
   * changes to the key that equals the prefix, but the response may contain others. The caller gives
   * up at the monotonic time `latestMs`.
   */
  watch(
    prefix: Uint8Array,
    after: number,
    waitMs: number,
    exact: boolean,
    latestMs?: number,
  ): Promise<Packable>;
}

export interface StoreEnvironment {
  readonly clock: Clock;
  /** Returns a random id of letters and digits. */
  readonly newRequestId: () => string;
  /** The option of the client, which shortens the default timeout. */
  readonly timeoutMs?: number | undefined;
}

/** One call of the application. */
export interface StoreOperation {
  /** Describes the operation in words that can follow "Cannot". */
  readonly action: () => string;
  /** The monotonic time after which no attempt starts. */
  readonly endMs: number;
  /** Whether the user has set the timeout, which then ends even an attempt whose bytes are moving. */
  readonly isStrict?: boolean;
}

type Attempt = (timeoutMs: number) => Promise<Packable>;
type ResponseOfKind<Kind> = Extract<StoreResponse, { readonly kind: Kind }>;

/** A server that has not answered after this long is assumed to hang. */
const ATTEMPT_MS = 3_000;
const FIRST_DELAY_MS = 5;
const MAX_DELAY_MS = 200;

export class StoreCalls {
  /** The random part of this client's request ids, and the number of ids that it has created. */
  private unique: string | null = null;
  private idCount = 0;

  constructor(
    private readonly backend: StoreBackend,
    private readonly environment: StoreEnvironment,
  ) {}

  query(query: StoreQuery, operation: StoreOperation): Promise<StoreResponse> {
    const bytes = storeQueries.pack(query);
    return this.read(operation, (timeoutMs) => this.backend.query(bytes, false, timeoutMs));
  }

  /** Retries a request that changes nothing. */
  async read(
    operation: StoreOperation,
    attempt: Attempt,
  ): Promise<StoreResponse> {
    const retry = new Retry(this.environment.clock, operation.endMs);
    const result = await attempts(retry, this.limited(operation, attempt));
    if (result.kind === "answered") return decodeResponse(result.response);
    throw failure(operation.action(), result.error!);
  }

  /** Runs the command that `build` returns for a request id. */
  async write(
    build: (requestId: string) => StoreCommand,
    givenId: string | undefined,
    operation: StoreOperation,
  ): Promise<StoreResponse> {
    const { backend, environment: { clock } } = this;
    for (let requests = backend.requests;; requests = null) {
      const requestId = givenId ?? this.idFor(requests ?? await this.requestCount(operation));
      const bytes = storeCommands.pack(build(requestId));
      const retry = new Retry(clock, operation.endMs);
      const attempt = this.limited(operation, (timeoutMs) => backend.command(bytes, timeoutMs));
      const result = await attempts(retry, attempt);
      if (result.kind !== "answered") {
        if (!retry.mayHaveHappened) throw failure(operation.action(), result.error!);
        throw unknownOutcome(operation, errorReason(result.error!), result.error);
      }
      const response = decodeResponse(result.response);
      if (response.kind !== "refused" || response.code !== "session_expired") return response;
      if (retry.mayHaveHappened || givenId !== undefined) {
        const cause = retry.mayHaveHappened ? FORGOTTEN : FORGOTTEN_BEFORE_CALL;
        throw unknownOutcome(operation, errorReason(cause), cause);
      }
      // This client had been idle, so the count in the id was too old from the start.
      if (retry.remainingMs <= 0) throw failure(operation.action(), TOO_MANY_WRITES);
    }
  }

  async newRequestId(operation: StoreOperation): Promise<string> {
    return this.idFor(await this.requestCount(operation));
  }

  /** Operations share calls, so the user's timeout ends only the wait. A call's own error comes first. */
  private limited({ isStrict, endMs }: StoreOperation, attempt: Attempt): Attempt {
    if (!isStrict) return attempt;
    const { clock } = this.environment;
    return (timeoutMs) => {
      const waitMs = Math.max(timeoutMs, endMs - clock.monotonicMs()) + MAX_OVERDUE_MS;
      return withTimeout(clock, waitMs, attempt(timeoutMs), stillInTransit);
    };
  }

  async requestCount(operation: StoreOperation): Promise<number> {
    return expected("requests", await this.query({ op: "requests" }, operation), operation)
      .requests;
  }

  private idFor(requests: number): string {
    this.unique ??= this.environment.newRequestId();
    return storeRequestId(requests, `${this.unique}-${this.idCount += 1}`);
  }
}

const FORGOTTEN = new TrilogError(
  "session_expired",
  "Cannot repeat a write: the store no longer remembers the request. Read the key to see " +
    "whether the write took effect",
);
/** The cause of an unknown outcome if only an earlier call with the same id can have had an effect. */
export const FORGOTTEN_BEFORE_CALL: TrilogError = new TrilogError(
  FORGOTTEN.code,
  FORGOTTEN.message,
);
const TOO_MANY_WRITES = new TrilogError("overloaded", "Cannot write: the store is overloaded");

function stillInTransit(): TrilogError {
  return new TrilogError("deadline_exceeded", "Cannot call the store: no answer in time");
}

function attempts(retry: Retry, attempt: Attempt) {
  let delayMs = FIRST_DELAY_MS / 2;
  return retry.run(
    (remainingMs) => attempt(Math.max(1, Math.min(Math.ceil(remainingMs), ATTEMPT_MS))),
    (error) => error.retryable ? delayMs = Math.min(2 * delayMs, MAX_DELAY_MS) : null,
  );
}

function decodeResponse(packed: Packable): StoreResponse {
  return storeResponses.decode(packed) ?? { kind: "refused", code: "unsupported_version" };
}

/** Returns the error of an operation that certainly had no effect. */
function failure(action: string, cause: TrilogError): TrilogError {
  const { retryable, outcomeUnknown, answered } = cause;
  if (!retryable && !outcomeUnknown) return cause;
  const code = cause.code === "disk_full" ? cause.code : "unavailable";
  const message = sentence`Cannot ${action}: ${errorReason(cause)}`;
  return new TrilogError(code, message, { retryable, answered, cause });
}

function unknownOutcome({ action }: StoreOperation, reason: Text, cause?: unknown): TrilogError {
  const message = sentence`Cannot determine the outcome of ${action()}: ${reason}`;
  return new TrilogError("outcome_unknown", message, { cause });
}

const REFUSALS: Partial<Record<ErrorCode, string>> = {
  no_such_key: "there is no such key",
  revision_differs: "the key does not have the expected revision",
  fenced: "the lock is no longer held",
  invalid_argument: "the request id was already used for another write",
  changes_forgotten: `the store keeps only the last ${limits.watchedChanges} changes, up to ` +
    `${formatSize(limits.watchedBytes)}, and none from before a restore or a recovery. List the ` +
    "keys and watch again",
  storage_full: "the store is full. Delete keys or write smaller values",
  unsupported_version: `the nodes do not support this request. ${HOW_TO_RAISE_LEVEL}`,
};

/** Returns a response of the given kind, and throws the store's refusal otherwise. */
export function expected<Kind extends StoreResponse["kind"]>(
  kind: Kind,
  response: StoreResponse,
  { action }: StoreOperation,
): ResponseOfKind<Kind> {
  if (response.kind === kind) return response as ResponseOfKind<Kind>;
  // The library sends only valid requests, so a store that cannot decode one does not know it yet.
  const isKnown = response.kind === "refused" && response.code !== "malformed";
  const code = isKnown ? response.code : "unsupported_version";
  const reason = REFUSALS[code] ?? `the store refused the request (${code})`;
  throw new TrilogError(code, `Cannot ${action()}: ${reason}`, { answered: true });
}
