/**
 * This module finds the route to a partition's leader, and fetches metadata if the cache has none.
 */

import { withTimeout } from "../../base/async/retry.ts";
import { TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";
import type { PartitionPin } from "./access.ts";
import { type LinkedClient, REQUEST_TIMEOUT_MS } from "./cluster_link.ts";
import { noSuchPartition, type Route } from "./routing.ts";

export async function findRoute(
  client: LinkedClient,
  topic: string,
  partition: number,
): Promise<Route> {
  const cached = client.link.metadata.cached(topic);
  const route = cached === undefined ? null : client.link.routing.route(topic, partition);
  if (route !== null) return route;
  let { partitions } = await client.topic(topic);
  if (partitions[partition] === undefined) {
    await client.link.metadata.latest(REQUEST_TIMEOUT_MS);
    ({ partitions } = await client.topic(topic));
  }
  const fresh = client.link.routing.route(topic, partition);
  if (fresh !== null) return fresh;
  if (partitions[partition] === undefined) {
    throw noSuchPartition(topic, partition, partitions.length);
  }
  client.link.metadata.requestRefresh();
  const reason = "none of its brokers is in the cluster at the moment. Run trilog explain";
  const label = partitionNoun(`${topic}/${partition}`);
  throw new TrilogError("unavailable", sentence`Cannot use ${label}: ${reason}`);
}

/**
 * Returns the route for a request. A request may carry a pin, which binds it to one Raft group.
 * Rejects with `topic_replaced` if the pinned topic was deleted and created again.
 */
export async function pinnedRoute(
  client: LinkedClient,
  topic: string,
  partition: number,
  pin: PartitionPin | undefined,
): Promise<Route> {
  const cached = await client.route(topic, partition);
  if (matchesPin(cached, pin)) return cached;
  // The cached topic may be a deleted predecessor of the pinned one.
  await client.link.metadata.latest(REQUEST_TIMEOUT_MS);
  const latest = await client.route(topic, partition);
  if (matchesPin(latest, pin)) return latest;
  const reason = "its topic was deleted and created again";
  const label = partitionNoun(`${topic}/${partition}`);
  throw new TrilogError("topic_replaced", sentence`Cannot keep using ${label}: ${reason}`);
}

/** Like {@link pinnedRoute}, but with a timeout. A cached route needs no timer. */
export function routeWithin(
  client: LinkedClient,
  timeoutMs: number,
  topic: string,
  partition: number,
  pin: PartitionPin | undefined,
): Route | Promise<Route> {
  const cached = client.link.metadata.cached(topic) && client.link.routing.route(topic, partition);
  if (cached && matchesPin(cached, pin)) return cached;
  return withTimeout(client.clock, timeoutMs, pinnedRoute(client, topic, partition, pin), () => {
    const reason = client.managers.silence ??
      `the managers did not report the leader of ${topic}/${partition} in time`;
    return new TrilogError("unavailable", sentence`Cannot use partition: ${reason}`);
  });
}

/** Returns whether a route leads to the pinned partition. Without a pin, every route matches. */
function matchesPin({ raftGroupId }: Route, pin: PartitionPin | undefined): boolean {
  return (pin?.raftGroupId ?? raftGroupId) === raftGroupId;
}
