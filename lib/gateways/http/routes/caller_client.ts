/**
 * This module lets routes use the client library on behalf of their caller. The API's own client
 * has all permissions, so every request that it sends for a route names the HTTP caller. The server
 * that receives the request checks that caller's permission.
 */

import { delegatedPartitions } from "../../../protocol/access/delegation.ts";
import type { ApiClient, Exchange } from "../exchange.ts";
import { requestError } from "../message.ts";

/**
 * Returns a client that has the caller's permissions and observes the deadline
 * of the HTTP request. Once the caller has disconnected or lost its login, it sends no more
 * requests, which ends a long bulk action.
 */
export function callerClient(client: ApiClient, exchange: Exchange): ApiClient {
  const signal = exchange.signal();
  const partitions = delegatedPartitions(client, exchange.principal, exchange.from);
  const boundedMs = (deadlineMs: number) => {
    if (signal.aborted) throw requestError("cancelled", "the client has disconnected");
    exchange.reauthorize();
    return Math.min(deadlineMs, exchange.remainingMs());
  };
  return {
    clock: client.clock,
    newRequestId: () => client.newRequestId(),
    topic: (name) => client.topic(name),
    recentTopic: (name) => client.recentTopic(name),
    refresh: (deadlineMs) => client.refresh(deadlineMs),
    latestMetadata: () => client.latestMetadata(),
    managers: {
      request: async (method, request, deadlineMs) =>
        await exchange.managers.request(method, request, boundedMs(deadlineMs)),
    },
    async partitionRequest(topic, partition, method, request, options) {
      const bounds = {
        ...options,
        deadlineMs: boundedMs(options.deadlineMs),
        signal,
        origin: exchange.received,
      };
      return await partitions.partitionRequest(topic, partition, method, request, bounds);
    },
  };
}
