/** PURE. This module tells the requests of SQS from those of the HTTP API on the same port. */

import { displayText } from "../../base/encoding/bytes.ts";
import type { HttpRequest, RequestHead } from "../http/message.ts";

const QUEUE_PATH = /^\/\d+\/[^/]+\/?$/;
const PRESIGNED = /(?:^|&)X-Amz-Credential=[^&]*(?:\/|%2F)sqs(?:\/|%2F)aws4_request/i;
const ACTION = /(?:^|&)Action=/;
/** It also matches SendMessageBatch. */
const SEND_ACTION = /(?:^|&)Action=SendMessage/;

/** Returns whether a path has the form `/ACCOUNT/NAME`, which no route of the HTTP API has. */
export function isQueuePath(path: string): boolean {
  return QUEUE_PATH.test(path);
}

export function isSqsRequest(request: HttpRequest): boolean {
  if (hasSqsHead(request)) return true;
  return isPostToRoot(request) && ACTION.test(displayText(request.body));
}

/** Returns whether a request whose body has not arrived yet may turn out to be one of SQS. */
export function mayBeSqsRequest(head: RequestHead): boolean {
  return hasSqsHead(head) ||
    (isPostToRoot(head) && (head.headers["content-type"] ?? "").includes("form-urlencoded"));
}

/** Returns whether a request is known to send messages. A form names its action in its `body`. */
export function isSqsSend(head: RequestHead, body?: Uint8Array): boolean {
  if (!mayBeSqsRequest(head)) return false;
  return head.headers["x-amz-target"]?.includes(".SendMessage") ??
    (SEND_ACTION.test(head.query) || (body !== undefined && SEND_ACTION.test(displayText(body))));
}

function hasSqsHead({ method, path, query, headers }: RequestHead): boolean {
  if (method !== "POST" && method !== "GET") return false;
  // A proxy in front of the HTTP API may sign requests too, but for another service.
  return headers["x-amz-target"] !== undefined ||
    (headers.authorization ?? "").includes("/sqs/aws4_request") || PRESIGNED.test(query) ||
    isQueuePath(path) || (path === "/" && ACTION.test(query));
}

function isPostToRoot({ method, path }: RequestHead): boolean {
  return method === "POST" && path === "/";
}
