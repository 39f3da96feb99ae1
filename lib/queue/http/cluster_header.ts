/**
 * PURE. This module lets an HTTP client notice that another cluster has replaced its own. A response
 * names its cluster in a header, and a request that names another cluster has no effect.
 */

import { type HttpRequest, type HttpResponse, requestError } from "./message.ts";

const HEADER = "trilog-cluster";

/** Throws unless the request names no cluster or this one. `clusterId` is null before a join. */
export function checkCluster(headers: HttpRequest["headers"], clusterId: string | null): void {
  const expected = headers[HEADER];
  if (expected === undefined || expected === clusterId) return;
  if (clusterId === null) {
    throw requestError("unavailable", "this server has not joined a cluster yet");
  }
  throw requestError(
    "wrong_cluster",
    `this server belongs to another cluster than the header ${HEADER} names. Restart the client ` +
      "to use this cluster",
  );
}

export function withCluster(response: HttpResponse, clusterId: string): HttpResponse {
  return { ...response, headers: { ...response.headers, [HEADER]: clusterId } };
}
