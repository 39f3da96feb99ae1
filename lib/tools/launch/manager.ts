/** Runs `trilog manager` until it is to stop. */

import { resolve } from "node:path";
import { Access } from "../../queue/access/access.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { startManager } from "../../server/manager.ts";
import type { Invocation } from "../cli/command.ts";
import type { FlagValues, Member } from "../cli/flags.ts";
import { printError } from "../cli/terminal.ts";
import {
  checkOwnPeer,
  processOptions,
  type ServerFlags,
  sharesWithHttp,
} from "./deno_server_setup.ts";
import {
  type httpAddressFlags,
  httpSettings,
  type managerFlags,
  managerSettings,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

interface OwnManagerFlags
  extends ServerFlags, FlagValues<typeof managerFlags & typeof httpAddressFlags> {
  readonly peers: readonly Member[];
}

export function runManager(
  { flags, terminal, signal }: Invocation<OwnManagerFlags>,
): Promise<number> {
  checkOwnPeer("trilog manager", flags);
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
      managers: [node.address, ...peers.map(({ address }) => address)],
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
