/**
 * This module lets an HTTP client notice that another cluster has replaced its own. A response names
 * its cluster in a header, and a request that names another cluster has no effect.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { ManagerRequests } from "../../../protocol/access/delegation.ts";
import { originMethod } from "../../../protocol/mod.ts";
import { failure, type HttpRequest, type HttpResponse, requestError } from "../message.ts";

const HEADER = "trilog-cluster";
const REQUEST_MS = 3_000;
/** The check precedes the login, so its callers must not be able to keep the managers busy. */
const REUSE_MS = 1_000;

export function namesOtherCluster({ headers }: HttpRequest, clusterId: string | null): boolean {
  return headers[HEADER] !== undefined && headers[HEADER] !== clusterId;
}

/** Names the cluster and the server from which a response comes. */
export function withOrigin(
  response: HttpResponse,
  clusterId: string,
  server: string | null,
): HttpResponse {
  const headers: Record<string, string> = Object.assign({}, response.headers);
  headers[HEADER] = clusterId;
  if (server !== null) headers["trilog-server"] = server;
  return { ...response, headers };
}

export class OtherClusterRefusals {
  private last: { restoredFrom: Promise<string | null>; untilMs: number } | null = null;

  constructor(private readonly clock: Clock, private readonly managers: ManagerRequests) {}

  /**
   * Returns the refusal of a request that names another cluster. It has the field `successor` if this
   * cluster was restored from that one. `clusterId` is null before a join.
   */
  async of({ headers }: HttpRequest, clusterId: string | null): Promise<HttpResponse> {
    if (clusterId === null) {
      return failure(requestError("unavailable", "this server has not joined a cluster yet"));
    }
    const isSuccessor = await this.restoredFrom() === headers[HEADER];
    const reason = isSuccessor
      ? `this cluster was restored from a backup of the one that the header ${HEADER} names`
      : `this server belongs to another cluster than the header ${HEADER} names. Restart the ` +
        "client to use this cluster";
    const fields = isSuccessor ? { successor: clusterId } : {};
    return failure(requestError("wrong_cluster", reason), fields);
  }

  /** Rejects while the managers are unavailable, because `wrong_cluster` would end a worker. */
  private restoredFrom(): Promise<string | null> {
    const { clock, managers } = this;
    if (this.last !== null && clock.monotonicMs() < this.last.untilMs) {
      return this.last.restoredFrom;
    }
    const restoredFrom: Promise<string | null> = managers.request(
      originMethod,
      { topic: null },
      REQUEST_MS,
    )
      .then((origin) => origin.restoredFrom, (thrown) => {
        const { retryable, code } = toTrilogError(thrown);
        if (!retryable && code !== "unavailable") return null;
        throw requestError(
          "unavailable",
          "this server's cluster awaits a restore, or its managers do not respond",
        );
      })
      .finally(() => last.untilMs = clock.monotonicMs() + REUSE_MS);
    const last = this.last = { restoredFrom, untilMs: Infinity };
    return restoredFrom;
  }
}
