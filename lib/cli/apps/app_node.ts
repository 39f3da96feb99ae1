/**
 * This module holds the setup that the nodes of `trilog atm` and `trilog kv` share. A process that
 * runs only a client never loads this module.
 */

import type { AnyApplication } from "../../apps/replicated_app/application.ts";
import { clientToken } from "../../consensus/net/handshake/keys.ts";
import { LocalBackend } from "../../consensus/node/backends.ts";
import type { Node } from "../../consensus/node/node.ts";
import { serveRaftView } from "../../consensus/node/raft_view.ts";
import type { Route } from "../../gateways/http/exchange.ts";
import { sessionKeyOf } from "../../gateways/http/server/sessions.ts";
import { hostOf } from "../../server/cluster_api.ts";
import { HttpService } from "../../server/http_service.ts";
import { describeEntry } from "../../server/stored_commands.ts";
import type { Context } from "../../terminal/command.ts";
import { prepareStart, type StartGuards } from "../server/deno_default_start.ts";
import { storedPeers } from "../server/deno_stored_node.ts";
import { type NodePlan, planNode } from "../server/node_defaults.ts";
import {
  checkPeersIncludeSelf,
  descriptorBudget,
  processOptions,
} from "../server/deno_server_setup.ts";
import { serverCaller } from "../shared/managers_client.ts";
import type { AppCommand, AppContext } from "./app_command.ts";
import { groupRouter } from "./group_router.ts";

export type PreparedNode = NodePlan & StartGuards;

/**
 * Completes and checks the flags of a node, and prints the defaults that it has chosen. Resolves with
 * null if the user interrupted the start.
 */
export async function prepareNode(
  { program }: AppCommand,
  context: AppContext & Pick<Context, "terminal">,
): Promise<PreparedNode | null> {
  const plan = planNode(program, context.flags, storedPeers);
  checkPeersIncludeSelf(`trilog ${program}`, { ...context.flags, ...plan });
  const guards = await prepareStart(plan, context.flags.http, context);
  return guards && { ...plan, ...guards };
}

/** Returns the options for starting a node. */
export function nodeOptions(
  { program, id, listen, data, peers, takeoverError }: PreparedNode,
  { flags }: AppContext,
  { describeCommand, describeQuery }: AnyApplication,
  logLevel: AppContext["flags"]["logLevel"],
  writeLog: (line: string) => void,
) {
  const { segmentBytes, takeoverAfter } = flags;
  const serverFlags = { ...flags, id, listen, data, logLevel, isAlone: peers.length === 1 };
  const descriptorShares = descriptorBudget(flags);
  return {
    ...processOptions(serverFlags, writeLog, descriptorShares),
    /** The address of the web page, or undefined if there is no page. */
    http: flags.http,
    httpConnections: descriptorShares.httpConnections,
    group: program,
    peers,
    segmentBytes,
    takeoverMs: takeoverAfter,
    takeoverError,
    events: { command: describeCommand, query: describeQuery },
  };
}

/**
 * Makes this node's view of the Raft group available to the other nodes, which show it on their web
 * pages. If `--http` was given, this node also serves its own web page and `routes`.
 */
export function serveGroup(
  node: Node,
  options: ReturnType<typeof nodeOptions> & { readonly onFatal: (error: unknown) => void },
  routes: readonly Route[] = [],
): HttpService | null {
  // Every client may see the log entries, because clients can read all of the group's data anyway.
  serveRaftView(node.process, describeEntry, () => true);
  const { http: listen, logger, group, openToClients, token } = options;
  if (listen === undefined) return null;
  const backend = new LocalBackend(node);
  const router = groupRouter({
    stalls: node.process.stalls,
    sessionKey: () => sessionKeyOf(token, node.process.directory.cluster),
    logger,
    token: openToClients ? "" : clientToken(token),
    hostNames: new Set([listen, node.address].map(hostOf)),
    routes,
    page: {
      group,
      status: () => node.status(),
      statusAt: backend.statusAt.bind(backend),
      callServer: serverCaller(node.process.caller),
    },
  });
  const service = { ...options, listen, maxConnections: options.httpConnections };
  return new HttpService(service, router.handle.bind(router));
}
