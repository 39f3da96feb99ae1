/**
 * PURE. This module reads and verifies Amazon's Signature Version 4, in the `Authorization` header
 * or in the query string.
 */

import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { utf8 } from "../../base/encoding/bytes.ts";
import type { HttpRequest } from "../http/message.ts";
import { SqsError } from "./errors.ts";
import { pairsOf } from "./form.ts";

export const ALGORITHM = "AWS4-HMAC-SHA256";
/** The largest difference between the time of a signature and the server's clock. */
const MAX_SKEW_MS = 15 * 60_000;

const HEADER_FIELDS = {
  credential: /[ ,]Credential=([^\s,]*)/,
  signedHeaders: /[ ,]SignedHeaders=([^\s,]*)/,
  digest: /[ ,]Signature=([^\s,]*)/,
};
const CREDENTIAL = /^(.*)\/(\d{8})\/([^/]*)\/([^/]*)\/aws4_request$/;
const TIME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/;
const HTTP_DATE = /^\w{3}, \d\d? \w{3} \d{4} \d\d:\d\d:\d\d (?:GMT|UTC|[+-]\d{4})$/;

/** The parts of a signature as the request states them. A missing part is an empty string. */
export interface Signature {
  /** The access key and the scope, as in `shop/20260131/us-east-1/sqs/aws4_request`. */
  readonly credential: string;
  readonly accessKey: string;
  readonly date: string;
  readonly region: string;
  readonly service: string;
  readonly signedHeaders: string;
  readonly digest: string;
  readonly time: string;
  readonly lifetimeMs: number;
}

/** Returns the signature of a request without checking it, or null if there is none. */
export function signatureOf({ headers, query }: HttpRequest): Signature | null {
  const { authorization = "" } = headers;
  if (authorization.startsWith(ALGORITHM)) {
    const time = headers["x-amz-date"] ?? timeOfDateHeader(headers.date ?? "");
    const field = (pattern: RegExp) => pattern.exec(authorization)?.[1] ?? "";
    const { credential, signedHeaders, digest } = HEADER_FIELDS;
    return signature(field(credential), field(signedHeaders), field(digest), time, MAX_SKEW_MS);
  }
  if (!query.includes(`X-Amz-Algorithm=${ALGORITHM}`)) return null;
  const parameters = new Map(pairsOf(query));
  const field = (name: string) => parameters.get(`X-Amz-${name}`) ?? "";
  const lifetimeMs = Math.min(MAX_SKEW_MS, Number(field("Expires")) * 1_000 || MAX_SKEW_MS);
  const [credential, signedHeaders] = [field("Credential"), field("SignedHeaders")];
  return signature(credential, signedHeaders, field("Signature"), field("Date"), lifetimeMs);
}

/** A `Date` header has either HTTP's format or that of `X-Amz-Date`, in which it is signed. */
function timeOfDateHeader(date: string): string {
  const timeMs = HTTP_DATE.test(date) ? Date.parse(date) : NaN;
  return Number.isNaN(timeMs) ? date : formatTime(timeMs);
}

function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, "");
}

function signature(
  credential: string,
  signedHeaders: string,
  digest: string,
  time: string,
  lifetimeMs: number,
): Signature {
  const [, accessKey = "", date = "", region = "", service = ""] = CREDENTIAL.exec(credential) ??
    [];
  return { credential, accessKey, date, region, service, signedHeaders, digest, time, lifetimeMs };
}

/**
 * Throws unless a signature is complete, recent and meant for SQS. If the request names its action
 * in the `x-amz-target` header, that header must be signed too.
 */
export function checkScope(request: HttpRequest, signature: Signature, nowMs: number): void {
  const { date, time, service, digest, lifetimeMs } = signature;
  if (date === "") throw incomplete("a Credential of the form KEY/DATE/REGION/sqs/aws4_request");
  if (!/^[0-9a-f]{64}$/.test(digest)) throw incomplete("a Signature of 64 hexadecimal digits");
  const signedMs = TIME.test(time) ? Date.parse(time.replace(TIME, "$1-$2-$3T$4:$5:$6Z")) : NaN;
  if (Number.isNaN(signedMs)) throw incomplete("an X-Amz-Date or a Date such as 20260131T235959Z");
  const names = signature.signedHeaders.split(";");
  if (!names.includes("host")) throw incomplete("host among its SignedHeaders");
  // Otherwise a captured ReceiveMessage could be sent again as a DeleteQueue.
  if (request.headers["x-amz-target"] !== undefined && !names.includes("x-amz-target")) {
    throw incomplete("x-amz-target among its SignedHeaders");
  }
  if (service !== "sqs") throw mismatch("Credential should be scoped to correct service: 'sqs'.");
  if (!time.startsWith(date)) throw mismatch("Date in Credential scope does not match X-Amz-Date.");
  if (nowMs - signedMs <= lifetimeMs && signedMs - nowMs <= MAX_SKEW_MS) return;
  const problem = signedMs < nowMs ? "Signature expired" : "Signature not yet current";
  const now = formatTime(nowMs);
  throw mismatch(`${problem}: it was made at ${time}, and the server's time is ${now}.`);
}

/** Derives the key that signs all requests of one day and region. */
export function signingKey(secret: string, { date, region, service }: Signature): Uint8Array {
  return [date, region, service, "aws4_request"].reduce<Uint8Array>(
    (key, part) => createHmac("sha256", key).update(part).digest(),
    utf8(`AWS4${secret}`),
  );
}

/** Returns whether a signature that passed {@link checkScope} was made with `key`. */
export function isSignedWith(key: Uint8Array, request: HttpRequest, signature: Signature): boolean {
  return timingSafeEqual(digestOf(key, request, signature), Uint8Array.fromHex(signature.digest));
}

export function digestOf(key: Uint8Array, request: HttpRequest, signature: Signature): Uint8Array {
  const { time, date, region, service, signedHeaders } = signature;
  const scope = `${date}/${region}/${service}/aws4_request`;
  // The HTTP parser decodes each byte of a header as one character.
  const hash = createHash("sha256").update(canonicalRequest(request, signedHeaders), "latin1");
  const text = `${ALGORITHM}\n${time}\n${scope}\n${hash.digest("hex")}`;
  return createHmac("sha256", key).update(text).digest();
}

function canonicalRequest(request: HttpRequest, signedHeaders: string): string {
  const path = request.path.split(/\/+/).map(encoded).join("/");
  const query = pairsOf(request.query).filter(([name]) => name !== "X-Amz-Signature")
    // A space sorts before every encoded character, so the order is by name and then by value.
    .map(([name, value]) => `${encoded(name)} ${encoded(value)}`).sort()
    .join("&").replaceAll(" ", "=");
  const headers = headerValues(request);
  let lines = "";
  for (const name of signedHeaders.split(";")) {
    const values = (headers.get(name) ?? []).map((value) => value.trim().replace(/[ \t]+/g, " "));
    lines += `${name}:${values.join(",")}\n`;
  }
  // The body is always hashed, whatever `x-amz-content-sha256` claims.
  const body = createHash("sha256").update(request.body).digest("hex");
  return `${request.method}\n${path}\n${query}\n${lines}\n${signedHeaders}\n${body}`;
}

/**
 * Returns the values of each header. Those of a repeated header come from the raw list, because the
 * HTTP parser joins them in another way than a signature does, or keeps only the first.
 */
function headerValues({ headers, rawHeaders = [] }: HttpRequest): Map<string, string[]> {
  const values = new Map<string, string[]>();
  for (let at = 0; at < rawHeaders.length; at += 2) {
    values.getOrInsertComputed(rawHeaders[at].toLowerCase(), () => []).push(rawHeaders[at + 1]);
  }
  for (const [name, value] of Object.entries(headers)) {
    if ((values.get(name)?.length ?? 0) < 2) values.set(name, [String(value ?? "")]);
  }
  return values;
}

/** Escapes all but the unreserved characters of RFC 3986. */
function encoded(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (found) => `%${found.charCodeAt(0).toString(16).toUpperCase()}`);
}

function incomplete(what: string): SqsError {
  return new SqsError("IncompleteSignature", `Cannot check signature: it needs ${what}`);
}

function mismatch(message: string): SqsError {
  return new SqsError("SignatureDoesNotMatch", message);
}
