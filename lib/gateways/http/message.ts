/**
 * PURE. This module defines the requests and responses of the HTTP API, independently of any server
 * implementation.
 */

import { type ErrorCode, isTemporary, TrilogError } from "../../base/errors.ts";
import { type JsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { limits } from "../../base/limits.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import { failurePhrases } from "./failure_phrases.ts";

export interface HttpRequest {
  /** The address (`host:port`) of the client. */
  readonly from: string;
  /** The HTTP method, in upper case. */
  readonly method: string;
  /** The part of the URL before any `?`, not decoded. */
  readonly path: string;
  /** The part of the URL after the `?`, or an empty string. */
  readonly query: string;
  /**
   * The headers, by lower-case name. If a header that must be unique is repeated, the first value
   * is used.
   */
  readonly headers: {
    readonly authorization?: string | undefined;
    readonly host?: string | undefined;
    readonly origin?: string | undefined;
    readonly "content-type"?: string | undefined;
    readonly "user-agent"?: string | undefined;
    readonly "sec-fetch-site"?: string | string[] | undefined;
    readonly accept?: string | undefined;
    readonly "accept-language"?: string | undefined;
    readonly date?: string | undefined;
    readonly cookie?: string | undefined;
    readonly "last-event-id"?: string | string[] | undefined;
    readonly "if-match"?: string | undefined;
    readonly "if-none-match"?: string | undefined;
    readonly "trilog-cluster"?: string | string[] | undefined;
    readonly "trilog-knows-failures"?: string | string[] | undefined;
    readonly "trilog-takes-deaths"?: string | string[] | undefined;
    readonly "trilog-knows-cancelling"?: string | string[] | undefined;
    readonly "trilog-knows-large-values"?: string | string[] | undefined;
    readonly "trilog-knows-library-entries"?: string | string[] | undefined;
    readonly "trilog-knows-list-above"?: string | string[] | undefined;
    readonly "trilog-long-poll"?: string | string[] | undefined;
    readonly "trilog-pin"?: string | string[] | undefined;
    readonly "trilog-partition-id"?: string | string[] | undefined;
    readonly "trilog-allow-stale"?: string | string[] | undefined;
    readonly "trilog-request-id"?: string | string[] | undefined;
    readonly "trilog-retry"?: string | string[] | undefined;
    readonly "trilog-sent-at"?: string | string[] | undefined;
    readonly "x-amz-date"?: string | undefined;
    readonly "x-amz-target"?: string | undefined;
    readonly "x-forwarded-proto"?: string | undefined;
    readonly "x-amzn-trace-id"?: string | undefined;
  };
  /** The names and values of all headers, alternating, as the client has sent them. */
  readonly rawHeaders?: readonly string[];
  readonly body: Uint8Array;
  /** Whether the request arrived over TLS. */
  readonly isEncrypted?: boolean;
  /** Aborted when the client stops waiting for the response. */
  readonly signal: AbortSignal;
  /** Returns whether the server is waiting for its last requests before it stops. */
  readonly isServerStopping?: () => boolean;
  /** Returns a signal that is aborted when the server begins to stop. */
  readonly stopSignal?: (() => AbortSignal) | undefined;
  /** The time that a slow body took to arrive, if its caller is still waiting, and otherwise 0. */
  readonly uploadMs?: number;
}

/** The part of a request that arrives before its body. */
export type RequestHead = Pick<HttpRequest, "method" | "path" | "query" | "headers">;

/** The paths of the routes that send messages, which may be large. */
export const MESSAGES_PATH = /^\/(topics\/[^/]+\/messages|producer\/produce)\/?$/;
const STEP_PATH = /^\/topics\/[^/]+\/groups\/[^/]+\/step\/?$/;

export function knowsLargeValues({ headers }: Pick<RequestHead, "headers">): boolean {
  return headers["trilog-knows-large-values"] === "true";
}

/** Returns whether a request may carry large messages, or the large value of a step. */
export function mayHaveLargeBody(head: RequestHead): boolean {
  return MESSAGES_PATH.test(head.path) || (knowsLargeValues(head) && STEP_PATH.test(head.path));
}

/** How the body of a request is limited, and how a body that cannot be read is refused. */
export interface BodyRules {
  readonly maxBytes: number;
  refuse(error: TrilogError): HttpResponse;
}

/** The refusal of a request that an overloaded server does not parse. */
export interface EntryRefusal {
  readonly response: HttpResponse;
  /** Resolves when the server has time for the next request of the same connection. */
  turn(): Promise<void>;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  /** The body in UTF-8, if many connections receive it and must not each hold a copy. */
  readonly sharedBytes?: Uint8Array;
  /** Chunks that are streamed after the body, until they end or the client disconnects. */
  readonly parts?: AsyncIterable<string>;
}

/** A value in a JSON response. */
export type Json =
  | null
  | boolean
  | number
  | string
  | JsonText
  | readonly Json[]
  | { readonly [name: string]: Json };
export type JsonFields = { readonly [name: string]: Json };

/**
 * The HTTP status for each error code. Other errors get 503 if they are retryable, and 400
 * otherwise.
 */
const STATUSES: { readonly [Code in ErrorCode]?: number } = {
  no_such_topic: 404,
  no_such_partition: 404,
  no_such_broker: 404,
  no_such_producer: 404,
  no_such_consumer: 404,
  no_such_group: 404,
  no_such_job: 404,
  no_such_schedule: 404,
  no_such_step: 404,
  no_such_key: 404,
  no_such_route: 404,
  topic_exists: 409,
  group_not_empty: 409,
  results_not_kept: 409,
  job_finished: 409,
  upload_needed: 409,
  wrong_cluster: 409,
  request_expired: 409,
  changes_forgotten: 410,
  forgotten: 410,
  value_lost: 410,
  revision_differs: 412,
  unauthorized: 401,
  not_authorized: 403,
  refused_origin: 403,
  too_many_attempts: 429,
  message_too_large: 413,
  value_too_large: 413,
  // These errors are not retryable, but they are not the request's fault either.
  overloaded: 503,
  unavailable: 503,
  internal: 500,
  corrupt: 500,
  disk_failed: 500,
};

export function success(fields: JsonFields): HttpResponse {
  return json(200, { status: "success", ...fields });
}

/** Returns the last server-sent event of a stream that cannot continue. */
export function failureEvent({ code, message }: TrilogError): string {
  return `event: failure\ndata: ${JSON.stringify({ code, message })}\n\n`;
}

/**
 * Returns the field `cause` for a late signal, and if a full disk has refused a write until its time
 * ran out. The code of that failure is `unavailable`, on which programs retry.
 */
export function causeField(error: TrilogError): JsonFields {
  const { subcode, outcomeUnknown } = error;
  const isLate = subcode === "late_signal" || subcode === "undecided_signal";
  if (isLate && !outcomeUnknown) return { cause: subcode };
  const { code } = unwrapDiskFull(error);
  return code === error.code ? {} : { cause: code };
}

/** Returns the response for an error. `fields` are added to its body. */
export function failure(
  error: TrilogError,
  fields: JsonFields = {},
  status: number = STATUSES[error.code] ?? (isTemporary(error) ? 503 : 400),
): HttpResponse {
  const { code, message } = error;
  const phrases = failurePhrases(error);
  const body = { status: "failure", message, code, ...causeField(error), ...fields };
  return json(status, phrases.length === 0 ? body : { ...body, phrases }, headersFor(status));
}

/** Returns the response for a path that exists but does not support the method. */
export function wrongMethod(allowed: readonly string[]): HttpResponse {
  const message = `Cannot serve request: the HTTP method for this path must be ${
    allowed.join(" or ")
  }`;
  const fields = { status: "failure", message, code: "no_such_route" };
  return json(405, fields, { allow: allowed.join(", ") });
}

export function text(body: string, contentType: string): HttpResponse {
  return { status: 200, headers: { "content-type": contentType }, body };
}

export function unreadableRequestError(reason: string, code: ErrorCode = "malformed"): TrilogError {
  return new TrilogError(code, `Cannot read request: ${reason}`);
}

export function requestError(code: ErrorCode, reason: string): TrilogError {
  return new TrilogError(code, `Cannot serve request: ${reason}`);
}

function headersFor(status: number): Record<string, string> {
  if (status === 503) return { "retry-after": "1" };
  if (status === 429) return { "retry-after": String(limits.loginAttemptMs / 1_000) };
  return status === 401
    ? { "www-authenticate": 'Bearer, Basic realm="trilog", charset="UTF-8"' }
    : {};
}

function json(status: number, fields: JsonFields, headers: Record<string, string> = {}) {
  const body = `${serializeJson(fields)}\n`;
  return { status, headers: { "content-type": "application/json", ...headers }, body };
}
