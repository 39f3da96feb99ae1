/**
 * This module declares what the functions that route and send requests need from a client. They
 * read its members anew after each wait, because a restore replaces them, and they call its
 * methods, because a view of the client may override them.
 */

import type { Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import type { OffsetRequests } from "../consumer/offset_requests.ts";
import type { PartitionAccess } from "./access.ts";
import type { LeaderWatch } from "./leader_watch.ts";
import type { Managers } from "./managers.ts";
import type { MetadataCache } from "./metadata_cache.ts";
import type { PartitionErrors } from "./partition_errors.ts";
import type { Routing } from "./routing.ts";
import type { Succession } from "./succession.ts";

/** The timeout of an interactive request, in milliseconds. */
export const REQUEST_TIMEOUT_MS = 5_000;

/** A client's connections to one cluster, and what it knows about that cluster's partitions. */
export interface ClusterLink {
  /** The connections that the client owns, or null if it uses those of a server. */
  readonly connections: RpcClient | null;
  readonly succession: Succession | null;
  readonly routing: Routing;
  readonly partitionErrors: PartitionErrors;
  readonly metadata: MetadataCache;
  readonly leaders: LeaderWatch;
  readonly offsetRequests: OffsetRequests;
}

export interface LinkedClient extends PartitionAccess {
  readonly link: ClusterLink;
  readonly managers: Managers;
  readonly rpc: Caller;
  /** The view of the client that stays with its present cluster. */
  readonly pinned: LinkedClient;
  readonly newRequestId: () => string;
}
