/** PURE. This module reads the headers with which a caller identifies the attempts of a request. */

import { sha256 } from "../../../base/encoding/sha256.ts";
import { type Attempt, MAX_AGE_MS, UNIDENTIFIED } from "../../../base/requests/received_request.ts";
import type { Effect } from "../../../base/requests/effects.ts";
import { type HttpRequest, requestError } from "../message.ts";
import { RequestHash } from "../routes/identities.ts";

/** A request that passes this limit on arrival does not expire while it is being served. */
export const MAX_ARRIVAL_AGE_MS = MAX_AGE_MS - 10_000;

type Headers = HttpRequest["headers"];

function header(
  headers: Headers,
  name: keyof Headers,
  form: RegExp,
  expected: string,
): string | undefined {
  const value = headers[name]?.toString();
  if (value === undefined || form.test(value)) return value;
  throw requestError("invalid_argument", `the header ${name} must be ${expected}`);
}

export function requestIdOf(headers: Headers): string | undefined {
  return header(
    headers,
    "trilog-request-id",
    /^[!-~]{1,128}$/,
    "1 to 128 ASCII characters without spaces",
  );
}

/** `caller` names the authenticated principal, and `nowMs` returns the cluster's time. */
export function attemptOf(
  { headers, method, path, query, body, uploadMs = 0 }: HttpRequest,
  effect: Effect,
  caller: string,
  nowMs: () => number,
): Attempt {
  if (!effect.expires) return UNIDENTIFIED;
  const given = effect.isAdministrative ? requestIdOf(headers) : undefined;
  const sentAt = header(
    headers,
    "trilog-sent-at",
    /^\d{1,15}$/,
    "a number of milliseconds since 1970",
  );
  // A script repeats its request unchanged, so any attempt may be a retry unless it denies that.
  const isRetry = header(headers, "trilog-retry", /^(true|false)$/, "true or false") !== "false";
  return {
    // Programs that share a token may use the same ids, so the whole request is hashed.
    id: given === undefined
      ? ""
      : new RequestHash(caller, given, method, path, query, sha256(body).toHex()).id,
    isRetry,
    // A first attempt that its caller still awaits has no other copy, however long it took to arrive.
    ageMs: sentAt === undefined ? null : nowMs() - Number(sentAt) - (isRetry ? 0 : uploadMs),
  };
}
