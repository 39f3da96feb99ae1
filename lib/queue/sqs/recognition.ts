/** PURE. This module tells the requests of SQS from those of the HTTP API on the same port. */

import { displayText } from "../../base/bytes.ts";
import type { HttpRequest, RequestHead } from "../http/message.ts";

const QUEUE_PATH = /^\/\d+\/[^/]+\/?$/;
const PRESIGNED = /(?:^|&)X-Amz-Credential=[^&]*(?:\/|%2F)sqs(?:\/|%2F)aws4_request/i;
const ACTION = /(?:^|&)Action=/;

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
