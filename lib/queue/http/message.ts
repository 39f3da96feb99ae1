/** PURE. Requests and answers of the HTTP API, apart from any server. */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

export interface HttpRequest {
  /** Address (`host:port`) of the client. */
  readonly from: string;
  /** In capitals. */
  readonly method: string;
  /** Before any `?`, as it was sent. */
  readonly path: string;
  /** Behind the `?`; empty where there is none. */
  readonly query: string;
  /** By name in lower case; of a header that may not be repeated, the first. */
  readonly headers: {
    readonly authorization?: string | undefined;
    readonly host?: string | undefined;
    readonly origin?: string | undefined;
    readonly "content-type"?: string | undefined;
    readonly "user-agent"?: string | undefined;
    readonly "sec-fetch-site"?: string | string[] | undefined;
    readonly accept?: string | undefined;
    readonly "accept-language"?: string | undefined;
    readonly cookie?: string | undefined;
    readonly "last-event-id"?: string | string[] | undefined;
  };
  readonly body: Uint8Array;
  /** Aborted when the client does not wait for the answer any more. */
  readonly signal: AbortSignal;
}

export interface HttpAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  /** Sent behind the body, one after the other, until there are no more or the client has gone. */
  readonly parts?: AsyncIterable<string>;
}

/** What an answer of JSON may hold. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [name: string]: Json };
export type JsonFields = { readonly [name: string]: Json };

/** Answers that are not 400 by their code; what may be sent again as it is gets 503. */
const STATUSES: { readonly [Code in ErrorCode]?: number } = {
  no_such_topic: 404,
  no_such_partition: 404,
  no_such_broker: 404,
  no_such_producer: 404,
  no_such_consumer: 404,
  no_such_route: 404,
  topic_exists: 409,
  unauthorized: 401,
  not_authorized: 403,
  refused_origin: 403,
  too_many_attempts: 429,
  message_too_large: 413,
  // Not to be had by asking again, but not the request's fault.
  overloaded: 503,
  internal: 500,
  corrupt: 500,
  disk_failed: 500,
};

export function success(fields: JsonFields): HttpAnswer {
  return json(200, { status: "success", ...fields });
}

/** The last server-sent event of a stream that cannot continue. */
export function failureEvent({ code, message }: TrilogError): string {
  return `event: failure\ndata: ${JSON.stringify({ code, message })}\n\n`;
}

/** The answer that says what went wrong; `fields`: what else is known. */
export function failure(error: TrilogError, fields: JsonFields = {}): HttpAnswer {
  const { code, message } = error;
  const status = STATUSES[code] ?? (error.retryable ? 503 : 400);
  return json(status, { status: "failure", message, code, ...fields }, headersFor(status));
}

/** A route that exists, but not for this method. */
export function wrongMethod(allowed: readonly string[]): HttpAnswer {
  const message = `Cannot serve request: this path takes ${allowed.join(", ")}`;
  const fields = { status: "failure", message, code: "no_such_route" };
  return json(405, fields, { allow: allowed.join(", ") });
}

export function text(body: string, contentType: string): HttpAnswer {
  return { status: 200, headers: { "content-type": contentType }, body };
}

export function unreadable(state: string, code: ErrorCode = "malformed"): TrilogError {
  return new TrilogError(code, `Cannot read request: ${state}`);
}

export function unserved(code: ErrorCode, state: string): TrilogError {
  return new TrilogError(code, `Cannot serve request: ${state}`);
}

function headersFor(status: number): Record<string, string> {
  if (status === 503) return { "retry-after": "1" };
  if (status === 429) return { "retry-after": String(limits.loginAttemptMs / 1_000) };
  return status === 401
    ? { "www-authenticate": 'Bearer, Basic realm="trilog", charset="UTF-8"' }
    : {};
}

function json(status: number, fields: JsonFields, headers: Record<string, string> = {}) {
  const body = `${JSON.stringify(fields)}\n`;
  return { status, headers: { "content-type": "application/json", ...headers }, body };
}
