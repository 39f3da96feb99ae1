/** This module provides the HTTP routes with which a node of `trilog kv` serves its store. */

import { TrilogError } from "../../base/errors.ts";
import { isWildcard, parseAddress } from "../../consensus/net/addresses/address.ts";
import type { Node } from "../../consensus/node/node.ts";
import { storePageRoutes } from "../../monitor/dashboard/store_page.ts";
import { Access } from "../../protocol/access/access.ts";
import { StoreRequests } from "../../client/store/kv.ts";
import { NodeBackend } from "../../client/store/store_client.ts";
import { storeRoutes } from "../../gateways/http/api.ts";
import type { Route } from "../../gateways/http/exchange.ts";
import type { nodeOptions } from "../apps/app_node.ts";
import { isLoopback } from "../server/deno_server_setup.ts";

type NodeOptions = ReturnType<typeof nodeOptions>;

/** Returns the routes of the store, and those from which the node's page loads its keys. */
export function kvRoutes(node: Node, options: NodeOptions): Route[] {
  const { clock, newIdentity: newRequestId } = options;
  // The node is its own client, so that it follows the redirects of reads under a lease.
  const backend = new NodeBackend(node.process.caller, [node.address], clock);
  const environment = { clock, newRequestId };
  const store = { kv: new StoreRequests(backend, environment), clock, access: new Access(true) };
  const exists = () => Promise.resolve(true);
  const routes = [
    ...storeRoutes(store),
    ...storePageRoutes({ access: store.access, backend, environment, exists }),
  ];
  if (!widensAccess(options)) return routes;
  const refuse = () => {
    const reason = "--http reaches further than --listen, and there is no --token-file";
    return Promise.reject(new TrilogError("not_authorized", `Cannot serve the store: ${reason}`));
  };
  return routes.map((route) => ({ ...route, run: refuse }));
}

/**
 * Returns whether HTTP would give the store to machines that cannot use it otherwise. An
 * operator may have opened `--http` to everyone for the sake of its read-only page.
 */
export function widensAccess(
  { http, listen, openToClients }: Pick<NodeOptions, "http" | "listen" | "openToClients">,
): boolean {
  if (http === undefined || !openToClients || isLoopback(http) || isWildcard(listen)) return false;
  return parseAddress(http).hostname !== parseAddress(listen).hostname;
}
