/** Runs `trilog manager` until it is to stop. */

import { resolve } from "node:path";
import { Access } from "../../queue/access/access.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { startManager } from "../../server/manager.ts";
import type { Context } from "../cli/command.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { printError } from "../cli/terminal.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import { checkOwnPeer, processOptions, sharesWithHttp } from "./deno_server_setup.ts";
import { httpAddressFlags, httpSettings, managerFlags, managerSettings } from "./server_flags.ts";
import { serve } from "./serving.ts";

export const managerCommandFlags = {
  id: { type: "name", required: true, help: "name of this manager, such as m1" },
  listen: {
    type: "address",
    required: true,
    help: "address for managers, brokers and clients alike; port 0 picks one",
  },
  peers: { type: "members", required: true, help: "every manager, this one included" },
  data: { type: "path", required: true, help: "directory of this manager's own data" },
  ...httpAddressFlags,
  ...managerFlags,
  ...nodeFlags,
} as const;

export function runManager(
  { flags, terminal, signal }: Context<typeof managerCommandFlags>,
): Promise<number> {
  checkOwnPeer("trilog manager", flags);
  refuseOtherKind("manager", flags.data);
  const place = { directory: resolve(flags.data), http: flags.http ?? "" };
  const settings = { ...managerSettings("trilog manager", flags), place };
  const shares = sharesWithHttp(flags);
  const options = processOptions(flags, (line) => printError(terminal, line), shares);
  const { peers } = flags;
  return serve(terminal, signal, (onFatal) => {
    const access = new Access(false);
    const { node, ready, stop } = startManager({ ...options, peers, onFatal }, settings, access);
    const http = flags.http === undefined ? null : new ClusterHttp({
      ...httpSettings(flags, shares, options.tls),
      process: node.process,
      access,
      managers: [node.process.address, ...peers.map(({ address }) => address)],
      ready,
    });
    return {
      address: node.address,
      async stop() {
        await http?.stop();
        await stop();
      },
    };
  });
}
