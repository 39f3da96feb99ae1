/**
 * This module calls SQS's API as Amazon's SDKs do in their standard retry mode: it signs each
 * request, and makes up to three attempts after a failed connection, a timeout or a status of 5xx.
 */

import { utf8 } from "../../../../../base/encoding/bytes.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import { type Permission, userKeyMethod } from "../../../../../protocol/mod.ts";
import type { ActionName, Input, Output } from "../../../../../gateways/sqs/action.ts";
import {
  ALGORITHM,
  digestOf,
  signatureOf,
  signingKey,
} from "../../../../../gateways/sqs/signature.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";

const ATTEMPTS = 3;
const BACKOFF_MS = 100;
const KEY_TIMEOUT_MS = 5_000;

/** The codes of the exceptions. Any other one with a status of 4xx is a plain refusal. */
const CODES: Readonly<Record<string, ErrorCode>> = {
  AccessDeniedException: "not_authorized",
  InvalidSignatureException: "unauthorized",
  OverLimit: "storage_full",
  QueueDoesNotExist: "no_such_topic",
  ServiceUnavailable: "outcome_unknown",
  InternalFailure: "internal",
};

const SECRET_KEYS = new WeakMap<Session, string>();

export interface SqsOptions {
  readonly kind: string;
  readonly queue: string;
  /** The permission for the queue, or null if several would do. */
  readonly permission: Permission | null;
  /** The timeout of each attempt. */
  readonly timeoutMs: number;
  readonly details?: Call["details"];
}

/** One call of an SDK. Its outcome is unknown if that of any attempt was and none succeeded. */
export interface SdkCall<Value> extends Call<Value> {
  readonly attempts: readonly Call<Value>[];
}

export const urlOf = (queue: string) => `http://sqs/000000000000/${queue}`;
export const arnOf = (queue: string) => `arn:aws:sqs:us-east-1:000000000000:${queue}`;

/** `inputOf` gets the record of the whole call, which is updated when the call ends. */
export async function callSqs<Name extends ActionName>(
  session: Session,
  action: Name,
  { kind, queue, permission, timeoutMs, details = {} }: SqsOptions,
  inputOf: (call: SdkCall<Output<Name>>) => Input<Name>,
): Promise<SdkCall<Output<Name>>> {
  const needs = permission === null ? [] : [[permission, queue] as const];
  const description = { kind, subject: queue, via: "sqs", needs, details } as const;
  const attempts: Call<Output<Name>>[] = [];
  const whole: SdkCall<Output<Name>> = {
    ...description,
    attempts,
    user: session.user,
    password: session.login.password ?? "",
    startMs: session.deployment.scheduler.nowMs,
    endMs: Infinity,
    outcome: "unknown",
    get effectUntilMs() {
      return Math.max(...attempts.map(({ effectUntilMs }) => effectUntilMs));
    },
  };
  const body = JSON.stringify(inputOf(whole));
  for (;;) {
    const { error, value, endMs } = await session.call(description, (attempt) => {
      attempts.push(attempt as Call<Output<Name>>);
      return attemptSqs<Output<Name>>(session, action, body, timeoutMs);
    });
    if (error?.retryable && attempts.length < ATTEMPTS) {
      await session.sleep(session.random.below(BACKOFF_MS * 2 ** attempts.length));
      continue;
    }
    const isRefused = attempts.every(({ outcome }) => outcome === "refused");
    const outcome = error === undefined ? "done" : isRefused ? "refused" : "unknown";
    return Object.assign(whole, { outcome, value, error, endMs });
  }
}

async function attemptSqs<Value>(
  session: Session,
  action: ActionName,
  body: string,
  timeoutMs: number,
): Promise<Value> {
  const address = session.random.pick(session.addresses);
  const unsigned = { host: address, "x-amz-target": `AmazonSQS.${action}` };
  const headers = session.user === ""
    ? unsigned
    : signed(session, await secretKeyOf(session), unsigned, body);
  const { status, text } = await session.rawHttp("POST /", body, { address, timeoutMs, headers });
  const fields = JSON.parse(text || "{}");
  if (status === 200) return fields;
  const exception = String(fields.__type).split("#")[1];
  const message = `${exception}: ${fields.Message ?? fields.message}`;
  if (exception === "InvalidSignatureException") SECRET_KEYS.delete(session);
  throw new TrilogError(CODES[exception] ?? "invalid_argument", message);
}

/** A failure to get the key is a refusal, because no SQS request has been sent. */
async function secretKeyOf(session: Session): Promise<string> {
  const { user, client } = session;
  try {
    const secretKey = SECRET_KEYS.get(session) ??
      (await client.managers.request(userKeyMethod, { user }, KEY_TIMEOUT_MS)).secretKey;
    SECRET_KEYS.set(session, secretKey);
    return secretKey;
  } catch (thrown) {
    throw new TrilogError("unavailable", toTrilogError(thrown).message);
  }
}

function signed(
  { user, clock }: Session,
  secretKey: string,
  unsigned: Readonly<Record<string, string>>,
  body: string,
): Record<string, string> {
  const time = new Date(clock.wallMs()).toISOString().replace(/[-:]|\.\d+/g, "");
  const scope = `Credential=${user}/${time.slice(0, 8)}/us-east-1/sqs/aws4_request`;
  const authorization = `${ALGORITHM} ${scope}, SignedHeaders=host;x-amz-date;x-amz-target`;
  const headers = { ...unsigned, "x-amz-date": time, authorization };
  const { signal } = new AbortController();
  const target = { from: "", method: "POST", path: "/", query: "" };
  const request = { ...target, headers, body: utf8(body), signal };
  const signature = signatureOf(request)!;
  const digest = digestOf(signingKey(secretKey, signature), request, signature).toHex();
  return { ...headers, authorization: `${authorization}, Signature=${digest}` };
}
