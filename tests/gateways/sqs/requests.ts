/** This module builds and signs SQS requests for tests. */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import type { HttpRequest, HttpResponse } from "../../../lib/gateways/http/message.ts";
import { digestOf, signatureOf, signingKey } from "../../../lib/gateways/sqs/signature.ts";

export const BASE_URL = "http://queue.example:9001";

export function urlOf(queue: string): string {
  return `${BASE_URL}/000000000000/${queue}`;
}

export function httpRequest(
  method: string,
  target: string,
  headers: Readonly<Record<string, string>> = {},
  body = "",
): HttpRequest {
  const [path, query = ""] = target.split("?");
  const all = { host: new URL(BASE_URL).host, ...headers };
  const { signal } = new AbortController();
  return { from: "127.0.0.1:1", method, path, query, headers: all, body: utf8(body), signal };
}

/** Returns a request of the JSON dialect. A string is sent as the body without a change. */
export function jsonRequest(action: string, input: object | string): HttpRequest {
  const body = typeof input === "string" ? input : JSON.stringify(input);
  return httpRequest("POST", "/", { "x-amz-target": `AmazonSQS.${action}` }, body);
}

export function formRequest(form: string, path = "/"): HttpRequest {
  return httpRequest("POST", path, { "content-type": "application/x-www-form-urlencoded" }, form);
}

export function withHeaders(request: HttpRequest, headers: Record<string, string>): HttpRequest {
  return { ...request, headers: { ...request.headers, ...headers } };
}

/** Signs a request with all the headers that it has. */
export function signed(
  request: HttpRequest,
  accessKey: string,
  secretKey: string,
  timeMs: number,
  service = "sqs",
): HttpRequest {
  const time = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, "");
  const names = [...Object.keys(request.headers), "x-amz-date"].sort().join(";");
  const credential = `${accessKey}/${time.slice(0, 8)}/eu-west-1/${service}/aws4_request`;
  const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}`;
  const unsigned = withHeaders(request, { "x-amz-date": time, authorization });
  const signature = signatureOf(unsigned)!;
  const digest = digestOf(signingKey(secretKey, signature), unsigned, signature).toHex();
  return withHeaders(unsigned, { authorization: `${authorization}, Signature=${digest}` });
}

/** Returns `200`, or the status and the error code of a response in either dialect. */
export function outcomeOf({ status, headers, body }: HttpResponse): string {
  const code = headers["x-amzn-query-error"]?.split(";")[0] ?? /<Code>(.*?)</.exec(body)?.[1];
  return status === 200 ? "200" : `${status} ${code}`;
}
