/** Runs `trilog server`: a manager and a broker on one port, and a broker for each further core. */

import { join as joinPath } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { isWildcard } from "../../consensus/net/address.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { readIdentity } from "../../consensus/storage/identity.ts";
import { prepareBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { checkPorts, coreAddresses, Cores } from "../../server/deno_cores.ts";
import { nameOfAddress, startServer } from "../../server/server.ts";
import type { Context } from "../cli/command.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { passedOn } from "../cli/flags.ts";
import { printError } from "../cli/terminal.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import { processOptions, serverDisk, sharesWithHttp } from "./deno_server_setup.ts";
import {
  brokerFlags,
  brokerSettings,
  httpAddressFlags,
  httpSettings,
  managerFlags,
  managerSettings,
  publicFlags,
  publicSettings,
  rackFlag,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

/** Files that the manager may have open at a time; the broker has the rest. */
const MANAGER_FILES = 64;

const { advertise: _, ...sharedFlags } = nodeFlags;
/** Flags that are passed on to the brokers of the further cores. */
const passedFlags = { ...brokerFlags, ...sharedFlags, rack: rackFlag } as const;

export const serverCommandFlags = {
  listen: {
    type: "address",
    default: "127.0.0.1:9001",
    help: "address for servers and clients of every kind",
  },
  join: {
    type: "addresses",
    help: "other servers of the cluster; with this one among them, all found it together",
  },
  data: { type: "path", default: "./trilog-data", help: "directory of this server's own data" },
  id: { type: "name", help: "name of this server (default: its first address)" },
  rack: rackFlag,
  cores: {
    type: "integer",
    min: 1,
    max: 64,
    default: "1",
    help: "processes to share the load; each further one is a broker at a port 100 higher",
  },
  ...publicFlags,
  ...httpAddressFlags,
  http: { type: "address", help: "one more address for HTTP alone (default: none)" },
  ...managerFlags,
  ...brokerFlags,
  ...nodeFlags,
} as const;

export function runServer(
  { flags, given, terminal, signal }: Context<typeof serverCommandFlags>,
): Promise<number> {
  const { listen, advertise, join = [], rack = "", cores: count } = flags;
  const { publicAddress, publicListen } = publicSettings("trilog server", flags);
  checkAddresses(flags);
  refuseOtherKind("server", flags.data);
  const manager = managerSettings("trilog server", flags);
  const data = { manager: joinPath(flags.data, "manager"), broker: joinPath(flags.data, "broker") };
  const id = flags.id ?? storedName(data) ?? nameOfAddress(advertise ?? listen);
  const shares = sharesWithHttp({ ...flags, http: flags.http ?? listen });
  // With port 0 the system picks the port, so the address is unknown before the bind.
  const bound = listen.endsWith(":0") ? undefined : listen;
  const own = { ...flags, id, data: data.manager, advertise: advertise ?? bound };
  const ofManager = Math.min(MANAGER_FILES, Math.floor(shares.files / 4));
  const { disk, syncTimes, ...options } = processOptions(
    own,
    (line) => printError(terminal, line),
    { ...shares, files: ofManager },
  );
  const files = shares.files - ofManager;
  return serve(terminal, signal, async (onFatal) => {
    const ofBroker = serverDisk(data.broker, { files }, options.logger);
    await prepareBroker({ ...options, disk: ofBroker.disk });
    const siblings = new Map<string, string>();
    const { address, broker, stop } = startServer({
      ...options,
      publicListen,
      siblings,
      onFatal,
      disks: { manager: { disk, syncTimes }, broker: ofBroker },
      join,
      manager,
      broker: { ...brokerSettings(flags, data.broker), rack, publicAddress },
      openHttp: (host) =>
        new ClusterHttp({ ...httpSettings(flags, shares, options.tls), ...host, isShared: true }),
    });
    // The addresses of the cores follow from the bound one, which is known only now.
    const layout = { count, data: flags.data, listen: address, advertise: broker.address };
    for (const pair of coreAddresses(layout)) siblings.set(...pair);
    const cores = new Cores({
      ...options,
      ...layout,
      publicAddress,
      publicListen,
      words: passedOn(given, passedFlags),
      managers: broker.queue.managers,
      newRequestId: randomIdentity,
    });
    cores.start();
    options.tls?.onRenewal(() => cores.reload());
    return {
      address,
      async stop() {
        await cores.stop();
        await stop();
      },
    };
  });
}

/** Throws `usage` for addresses that the cores, the other servers or a certificate cannot use. */
function checkAddresses(flags: Context<typeof serverCommandFlags>["flags"]): void {
  const { listen, advertise = listen, join = [], cores } = flags;
  for (const address of [listen, advertise, flags.public, flags.publicListen]) {
    if (address !== undefined) checkPorts(address, cores);
  }
  if (!isWildcard(advertise) || (join.length === 0 && flags.tlsCert === undefined)) return;
  const state = join.length > 0
    ? `nobody can dial ${advertise}: --advertise has to name an address of this machine`
    : `no certificate names ${advertise}: --advertise has to name a host in --tls-cert`;
  throw new TrilogError("usage", `Cannot run trilog server: ${state}`);
}

/** The server's name as its data directories store it. */
function storedName(data: Readonly<Record<string, string>>): string | undefined {
  return Object.values(data).map((directory) => readIdentity(new DenoDisk(directory))?.name)
    .find((name) => name !== undefined);
}
