/** Runs `trilog server`: a manager and a broker on one port, and a broker for each further core. */

import { join as joinPath } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { readIdentity } from "../../consensus/storage/identity.ts";
import { prepareBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import { checkPorts, Cores } from "../../server/deno_cores.ts";
import { nameOfAddress, startServer } from "../../server/server.ts";
import type { Invocation } from "../cli/command.ts";
import { nodeFlags } from "../cli/common_flags.ts";
import { type FlagValues, passedOn } from "../cli/flags.ts";
import { printError } from "../cli/terminal.ts";
import { refuseDataOf, SERVER_PARTS } from "../inspect/deno_data_directory.ts";
import { processOptions, serverDisk, sharesWithHttp } from "./deno_server_setup.ts";
import {
  brokerFlags,
  brokerSettings,
  type httpAddressFlags,
  httpSettings,
  type managerFlags,
  managerSettings,
  rackFlag,
} from "./server_flags.ts";
import { serve } from "./serving.ts";

/** Files that the manager may have open at a time; the broker has the rest. */
const MANAGER_FILES = 64;
/** Wildcard addresses: a server can listen on them, but other hosts cannot dial them. */
const ANY = /^(0\.0\.0\.0|\[::\]):/;

const { advertise: _, ...sharedFlags } = nodeFlags;
/** Flags that are passed on to the brokers of the further cores. */
const passedFlags = { ...brokerFlags, ...sharedFlags, rack: rackFlag } as const;

interface OwnServerFlags extends
  FlagValues<
    typeof httpAddressFlags & typeof managerFlags & typeof brokerFlags & typeof nodeFlags
  > {
  readonly listen: string;
  readonly join: readonly string[] | undefined;
  readonly data: string;
  readonly id: string | undefined;
  readonly rack: string | undefined;
  readonly cores: number;
}

export function runServer(
  { flags, given, terminal, signal }: Invocation<OwnServerFlags>,
): Promise<number> {
  const { listen, advertise, join = [], rack = "", cores: count } = flags;
  checkPorts(listen, count);
  if (advertise === undefined && ANY.test(listen)) {
    const state = `nobody can dial ${listen}: --advertise has to name an address of this machine`;
    throw new TrilogError("usage", `Cannot run trilog server: ${state}`);
  }
  refuseDataOf("trilog up", flags.data, ["m1"], SERVER_PARTS);
  const manager = managerSettings("trilog server", flags);
  const data = {
    manager: joinPath(flags.data, "manager"),
    broker: joinPath(flags.data, "broker"),
  };
  const id = flags.id ?? storedName(data) ?? nameOfAddress(advertise ?? listen);
  const shares = sharesWithHttp({ ...flags, http: flags.http ?? listen });
  const own = { ...flags, id, data: data.manager, advertise: advertise ?? boundTo(listen) };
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
    const { address, broker, stop } = startServer({
      ...options,
      onFatal,
      disks: { manager: { disk, syncTimes }, broker: ofBroker },
      join,
      manager,
      broker: { ...brokerSettings(flags, data.broker), rack },
      openHttp: (host) =>
        new ClusterHttp({ ...httpSettings(flags, shares, options.tls), ...host, isShared: true }),
    });
    const cores = new Cores({
      ...options,
      count,
      data: flags.data,
      listen: listen.endsWith(":0") ? address : listen,
      advertise: address,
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

/** With port 0 the system picks the port, so the address is unknown before the bind. */
function boundTo(listen: string): string | undefined {
  return listen.endsWith(":0") ? undefined : listen;
}

/** The server's name as its data directories store it. */
function storedName(data: Readonly<Record<string, string>>): string | undefined {
  return Object.values(data).map((directory) => readIdentity(new DenoDisk(directory))?.name)
    .find((name) => name !== undefined);
}
