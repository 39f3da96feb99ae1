/** `trilog server`: a queue in one process, which grows into a cluster. */

import { join as joinPath } from "node:path";
import { TrilogError } from "../lib/base/errors.ts";
import { DenoDisk } from "../lib/consensus/storage/deno_disk.ts";
import { readIdentity } from "../lib/consensus/storage/identity.ts";
import { randomIdentity } from "../lib/base/system_random.ts";
import { prepareBroker } from "../lib/server/broker.ts";
import { ClusterHttp } from "../lib/server/cluster_http.ts";
import { checkPorts, Cores } from "../lib/server/deno_cores.ts";
import { nameOfAddress, startServer } from "../lib/server/server.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { nodeFlags } from "../lib/tools/cli/common_flags.ts";
import { passedOn } from "../lib/tools/cli/flags.ts";
import { printError } from "../lib/tools/cli/terminal.ts";
import { refuseDataOf, SERVER_PARTS } from "../lib/tools/inspect/deno_data_directory.ts";
import {
  brokerFlags,
  brokerSettings,
  httpAddressFlags,
  httpSettings,
  managerFlags,
  managerSettings,
} from "./shared/server_flags.ts";
import { processOptions, serverDisk, sharesWithHttp } from "./shared/server_setup.ts";
import { serve } from "./shared/serving.ts";

/** Files that the manager may have open at a time; the broker has the rest. */
const MANAGER_FILES = 64;
/** Addresses that a server may listen on, and that nobody can dial from elsewhere. */
const ANY = /^(0\.0\.0\.0|\[::\]):/;

const { advertise: _, ...sharedFlags } = nodeFlags;
const rackFlag = {
  type: "string",
  help: "failure domain: replicas are spread over several",
} as const;
/** Flags that the brokers of the other cores get, too. */
const passedFlags = { ...brokerFlags, ...sharedFlags, rack: rackFlag } as const;

export const command = defineCommand({
  name: "server",
  summary: "run a queue in one process, alone or as one of several servers",
  details: "It serves trilog's and Kafka's clients, curl and browsers at one address. Alone it\n" +
    "keeps one copy of everything. A second server that joins it keeps another one; with\n" +
    "the third any of them may fail.",
  examples: [
    "trilog server",
    "trilog server --listen 10.0.0.1:9001 --token-file T",
    "trilog server --listen 10.0.0.2:9001 --token-file T --join 10.0.0.1:9001",
  ],
  interruption: "server",
  flags: {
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
    ...httpAddressFlags,
    http: { type: "address", help: "one more address for HTTP alone (default: none)" },
    ...managerFlags,
    ...brokerFlags,
    ...nodeFlags,
  },
  run({ flags, given, terminal, signal }) {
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
        managers: broker.managers,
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
  },
});

/** Port 0 picks one: nobody knows it before. */
function boundTo(listen: string): string | undefined {
  return listen.endsWith(":0") ? undefined : listen;
}

/** The name under which the data began. */
function storedName(data: Readonly<Record<string, string>>): string | undefined {
  return Object.values(data).map((directory) => readIdentity(new DenoDisk(directory))?.name)
    .find((name) => name !== undefined);
}
