/**
 * This module turns a job into a request that is signed as the Standard Webhooks specification says
 * (https://www.standardwebhooks.com). Everything about the job is in the body, because the signature
 * does not cover other headers, and because a job must not be able to set one.
 */

import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { displayText, textOf, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { VERSION } from "../../base/version.ts";
import type { Job } from "../../client/workers/job.ts";

/** The specification's bounds for the size of a key. */
const MIN_KEY_BYTES = 24;
const MAX_KEY_BYTES = 64;
const SECRET = /^whsec_((?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?)$/;

export interface WebhookRequest {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** Returns the key of each line of a secret file. Throws `usage`, without showing the line. */
export function signingKeysOf(text: string, path: string): Uint8Array[] {
  return text.split("\n").flatMap((line, at) => {
    if (line.trim() === "") return [];
    const key = Buffer.from(SECRET.exec(line.trim())?.[1] ?? "", "base64");
    if (key.length >= MIN_KEY_BYTES && key.length <= MAX_KEY_BYTES) return [key];
    const reason =
      `line ${at + 1} is not whsec_ followed by ${MIN_KEY_BYTES} to ${MAX_KEY_BYTES} ` +
      "bytes in base64";
    throw new TrilogError("usage", `Cannot use secret file ${path}: ${reason}`);
  });
}

/** The request has one signature for each key, so that a secret can be replaced without failures. */
export function webhookRequestOf(
  job: Job,
  keys: readonly Uint8Array[],
  nowMs: number,
): WebhookRequest {
  const body = utf8(payloadOf(job));
  const id = job.idempotencyKey;
  const timestamp = String(Math.floor(nowMs / 1_000));
  const signatures = keys.map((key) =>
    `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64")}`
  );
  const headers = {
    "content-type": "application/json",
    "user-agent": `trilog/${VERSION}`,
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    "webhook-signature": signatures.join(" "),
  };
  return { headers, body };
}

function payloadOf(job: Job): string {
  const { encoding, json } = dataOf(job.value);
  const text = (bytes: Uint8Array | null) => bytes && displayText(bytes);
  const description = JSON.stringify({
    type: "trilog.job",
    timestamp: new Date(job.timestampMs).toJSON(),
    topic: job.topic,
    address: job.address,
    id: job.id,
    key: text(job.key),
    headers: Object.fromEntries(job.headers.map(({ key, value }) => [key, text(value)])),
    attempt: job.attempt,
    last_attempt: job.isLastAttempt,
    encoding,
  });
  return `${description.slice(0, -1)},"data":${json}}`;
}

/** A value that is JSON is inserted as it is, so that large integers keep their digits. */
function dataOf(value: Uint8Array | null): { encoding: "json" | "text" | "base64"; json: string } {
  if (value === null || value.length === 0) return { encoding: "json", json: "null" };
  let text: string;
  try {
    text = textOf(value);
  } catch {
    return { encoding: "base64", json: `"${Buffer.from(value).toString("base64")}"` };
  }
  try {
    const json = text.replace(/^\uFEFF/, "");
    JSON.parse(json);
    return { encoding: "json", json };
  } catch {
    return { encoding: "text", json: JSON.stringify(text) };
  }
}
