/** This module implements `trilog manager`, which runs a manager until it is stopped. */

import { resolve } from "@std/path";
import { Access } from "../../protocol/access/access.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { startManager } from "../../server/manager.ts";
import type { Context } from "../../terminal/command.ts";
import { nodeFlags } from "../../terminal/common_flags.ts";
import { printError } from "../../terminal/terminal.ts";
import { exitStatus } from "../../terminal/program.ts";
import { prepareStart } from "./deno_default_start.ts";
import { storedPeers } from "./deno_stored_node.ts";
import { includesMember, localHttpAddress, localNodes, planNode } from "./node_defaults.ts";
import { checkPeersIncludeSelf, descriptorBudget, processOptions } from "./deno_server_setup.ts";
import { flagsMetric } from "./reported_flags.ts";
import {
  foundingFlags,
  httpAddressFlags,
  httpSettings,
  managerFlags,
  managerSettings,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

export const managerCommandFlags = {
  id: { type: "name", help: "name of this manager; m1, m2 and m3 need no other flag" },
  listen: {
    type: "address",
    help: "address to listen on for managers, brokers and clients; port 0 picks a free port " +
      "(default: its address in --peers)",
  },
  peers: {
    type: "members",
    help: "all managers of the cluster, including this one (default: m1 to m3 at " +
      "127.0.0.1:9001 to 9003, or those that it last knew if these cannot apply)",
  },
  data: { type: "path", help: "directory for this manager's data (default: trilog-NAME)" },
  ...httpAddressFlags,
  http: {
    type: "address",
    help: "address at which to serve the HTTP API (default: 127.0.0.1:9201 to 9203 for m1 to " +
      "m3 at their default addresses without --peers, and otherwise none)",
  },
  ...managerFlags,
  ...foundingFlags,
  ...nodeFlags,
} as const;

export async function runManager(context: Context<typeof managerCommandFlags>): Promise<number> {
  const { rawFlags, terminal, signal } = context;
  const plan = planNode("manager", context.flags, storedPeers);
  const { id, listen, data, peers } = plan;
  const hasDefaultHttp = context.flags.peers === undefined &&
    includesMember(localNodes("manager"), { name: id, address: listen });
  const http = context.flags.http ?? (hasDefaultHttp ? localHttpAddress(listen) : undefined);
  const flags = { ...context.flags, id, listen, data, peers, http };
  checkPeersIncludeSelf("trilog manager", flags);
  const guards = await prepareStart(plan, http, context);
  if (guards === null) return exitStatus.done;
  const location = { directory: resolve(flags.data), http: flags.http ?? "" };
  const settings = { ...managerSettings("trilog manager", flags), location };
  const descriptorShares = descriptorBudget(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), descriptorShares, [
    flagsMetric(managerCommandFlags, flags, rawFlags),
  ]);
  return await serve(terminal, signal, (onFatal) => {
    const access = new Access(false);
    const nodeOptions = { ...options, ...guards, peers, onFatal };
    const { node, ready, stop } = startManager(nodeOptions, settings, access);
    const api = http === undefined ? null : new ClusterHttp({
      ...httpSettings(flags, descriptorShares, options.tls),
      process: node.process,
      access,
      managers: [node.process.address, ...peers.map(({ address }) => address)],
      ready,
    });
    return {
      address: node.address,
      loopDelay: node.process.loopDelay,
      async stop() {
        await api?.stop();
        await stop();
      },
    };
  });
}
