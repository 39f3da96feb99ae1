/** This module implements `trilog manager`, which runs a manager until it is stopped. */

import { resolve } from "@std/path";
import { Access } from "../../queue/access/access.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { startManager } from "../../server/manager.ts";
import type { Context } from "../../terminal/command.ts";
import { nodeFlags } from "../../terminal/common_flags.ts";
import { printError } from "../../terminal/terminal.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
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
  id: { type: "name", required: true, help: "name of this manager, such as m1" },
  listen: {
    type: "address",
    required: true,
    help: "address to listen on for managers, brokers and clients; port 0 picks a free port",
  },
  peers: {
    type: "members",
    required: true,
    help: "all managers of the cluster, including this one",
  },
  data: { type: "path", required: true, help: "directory for this manager's data" },
  ...httpAddressFlags,
  ...managerFlags,
  ...foundingFlags,
  ...nodeFlags,
} as const;

export function runManager(
  { flags, rawFlags, terminal, signal }: Context<typeof managerCommandFlags>,
): Promise<number> {
  checkPeersIncludeSelf("trilog manager", flags);
  refuseOtherKind("manager", flags.data);
  const location = { directory: resolve(flags.data), http: flags.http ?? "" };
  const settings = { ...managerSettings("trilog manager", flags), location };
  const descriptorShares = descriptorBudget(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), descriptorShares, [
    flagsMetric(managerCommandFlags, flags, rawFlags),
  ]);
  const { peers } = flags;
  return serve(terminal, signal, (onFatal) => {
    const access = new Access(false);
    const { node, ready, stop } = startManager({ ...options, peers, onFatal }, settings, access);
    const http = flags.http === undefined ? null : new ClusterHttp({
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
        await http?.stop();
        await stop();
      },
    };
  });
}
