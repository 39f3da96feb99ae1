/**
 * This module implements `trilog server`. It runs a manager and a broker on one port, and one more
 * broker process for each additional core.
 */

import { join as joinPath } from "@std/path";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { privateFiles } from "../../base/platform/deno_private_files.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { isWildcard } from "../../consensus/net/addresses/address.ts";
import { errorInDirectory, inDirectory } from "../../consensus/storage/recovery/corrupt_file.ts";
import {
  createDataDirectories,
  DenoDisk,
  deviceOf,
} from "../../consensus/storage/disks/deno_disk.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";
import { prepareBroker } from "../../server/broker.ts";
import { ClusterHttp } from "../../server/cluster_http.ts";
import {
  checkPorts,
  coreAddresses,
  coreDirectories,
  Cores,
  hasOtherCores,
} from "../../server/deno_cores.ts";
import { systemCopySigns } from "../../server/copies/deno_copy_signs.ts";
import { ServerRun, type ServerRunOptions } from "../../server/copies/server_run.ts";
import { nameOfAddress, startServer } from "../../server/server.ts";
import { parentExited } from "../../terminal/children.ts";
import type { Context } from "../../terminal/command.ts";
import { nodeFlags } from "../../terminal/common_flags.ts";
import { forwardedFlags } from "../../terminal/flags.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { refuseOtherKind } from "./deno_directory_kind.ts";
import {
  descriptorBudget,
  processOptions,
  restrictBroker,
  serverDisk,
  type ServerFlags,
} from "./deno_server_setup.ts";
import { flagsMetric } from "./reported_flags.ts";
import {
  brokerFlags,
  brokerSettings,
  foundingFlags,
  httpAddressFlags,
  httpSettings,
  managerFlags,
  managerSettings,
  publicFlags,
  publicSettings,
  rackFlag,
} from "./server_flags.ts";
import { serve } from "./serving.ts";
import { processMemory } from "./deno_memory.ts";

/** The maximum number of open files for the manager. The broker gets the rest. */
const MANAGER_FILES = 64;
const REGISTRATION_WAIT_MS = 5_000;
const PARENT_EXITED = "Cannot continue: the test that started this server has exited";

const { advertise: _, ...sharedFlags } = nodeFlags;
const { memory: __, ...coreFlags } = brokerFlags;
/** The flags that are forwarded to the additional broker processes. */
const forwardableFlags = { ...coreFlags, ...sharedFlags, rack: rackFlag } as const;

export const serverCommandFlags = {
  listen: {
    type: "address",
    default: "127.0.0.1:9001",
    help: "address to listen on for other servers and all kinds of clients",
  },
  join: {
    type: "addresses",
    help: "servers of the cluster to join; if the list includes this server, the listed servers " +
      "form a new cluster together",
  },
  data: { type: "path", default: "./trilog-data", help: "directory for this server's data" },
  id: {
    type: "name",
    help: "name of this server (default: derived from its address at the first start)",
  },
  rack: rackFlag,
  cores: {
    type: "integer",
    min: 1,
    max: 64,
    default: "1",
    help: "number of processes to run; each additional process is a broker, whose port is 100 " +
      "higher than that of the previous process",
  },
  ...publicFlags,
  ...httpAddressFlags,
  http: { type: "address", help: "an additional address that serves only HTTP (default: none)" },
  ...managerFlags,
  ...foundingFlags,
  ...brokerFlags,
  ...nodeFlags,
} as const;

export function runServer(
  { flags, rawFlags, json, terminal, signal }: Context<typeof serverCommandFlags>,
): Promise<number> {
  const { listen, advertise, join = [], rack = "", cores: count } = flags;
  const { publicAddress, publicListen } = publicSettings("trilog server", flags);
  checkAddresses(flags);
  refuseOtherKind("server", flags.data);
  const manager = managerSettings("trilog server", flags);
  const data = { manager: joinPath(flags.data, "manager"), broker: joinPath(flags.data, "broker") };
  createDataDirectories(Object.values(data));
  const id = flags.id ?? storedName(data) ?? nameOfAddress(advertise ?? listen);
  const descriptorShares = descriptorBudget({ ...flags, http: flags.http ?? listen });
  const managerFiles = Math.min(MANAGER_FILES, Math.floor(descriptorShares.files / 4));
  const { disk, syncTimes, ...options } = processOptions(
    { ...flags, ...derivedFlags(flags), id, data: data.manager },
    (line) => printError(terminal, line),
    { ...descriptorShares, files: managerFiles },
    [flagsMetric(serverCommandFlags, flags, rawFlags)],
  );
  if (!flags.insecure) warnOfForeignDirectories([flags.data, data.broker], options.logger);
  const files = descriptorShares.files - managerFiles;
  const { memory, ...clientLimits } = processMemory(flags.memory, count, options.logger);
  const run = newRun(flags, data, { ...options, manager: disk });
  return serve(terminal, signal, async (onFatal) => {
    const brokerDisk = serverDisk(data.broker, { files }, options.logger);
    await prepareBroker({ ...options, disk: brokerDisk.disk }).catch((thrown) => {
      throw errorInDirectory("broker", thrown);
    });
    const { siblings, diskSharing } = prepareFirstCore(count, flags.data, data.broker);
    const { address, broker, stop } = startServer({
      ...options,
      maxClientBufferBytes: clientLimits.maxClientBufferBytes,
      publicListen,
      siblings,
      onFatal,
      disks: { manager: { disk, syncTimes }, broker: brokerDisk },
      ...{ join, run, manager },
      broker: { ...brokerSettings(flags, data.broker), rack, publicAddress, memory, diskSharing },
      openHttp: (host) =>
        new ClusterHttp({
          ...httpSettings(flags, descriptorShares, options.tls),
          ...host,
          isShared: true,
          makeRoomForBody: clientLimits.makeRoomForBody,
        }),
    });
    // The addresses of the additional brokers are derived from the address that the server has
    // bound, so they cannot be computed earlier.
    const layout = { count, data: flags.data, listen: address, advertise: broker.address };
    for (const pair of coreAddresses(layout)) siblings.set(...pair);
    const cores = new Cores({
      ...options,
      ...layout,
      publicAddress,
      publicListen,
      extraArguments: [
        ...forwardedFlags(rawFlags, forwardableFlags),
        `--memory=${memory.budget.bytes}`,
      ],
      managers: broker.client.managers,
      newRequestId: randomIdentity,
    });
    cores.start();
    parentExited(terminal).then(() => onFatal(new TrilogError("cancelled", PARENT_EXITED)));
    options.tls?.onRenewal(() => cores.reload());
    if (json) void printAddress(terminal, address, join.length > 0 ? null : broker.registering);
    return { address, loopDelay: broker.process.loopDelay, stop: () => cores.stop().then(stop) };
  }).catch((thrown) => Promise.reject(run.withRemedy(thrown)));
}

function newRun(
  { data: directory, join = [], listen, advertise = listen }: Context<
    typeof serverCommandFlags
  >["flags"],
  data: { readonly manager: string; readonly broker: string },
  options: Pick<ServerRunOptions, "manager" | "clock" | "logger">,
): ServerRun {
  const brokers = [data.broker, ...coreDirectories(directory)];
  return new ServerRun({
    ...options,
    directory,
    brokers: brokers.map((path) => new DenoDisk(path)),
    signs: systemCopySigns(data.manager, brokers),
    joinsOthers: join.some((address) => address !== advertise),
  });
}

/**
 * Restricts this process, and returns what its broker needs to know of the other cores. The caller
 * fills `siblings` once the server listens, beginning with this process.
 */
function prepareFirstCore(count: number, data: string, brokerData: string) {
  const startsBrokers = hasOtherCores(count, data);
  restrictBroker({ startsBrokers });
  const siblings = new Map<string, string>();
  const otherCores = () => [...siblings.keys()].slice(1);
  const diskSharing = startsBrokers ? { device: deviceOf(brokerData), otherCores } : undefined;
  return { siblings, diskSharing };
}

/**
 * A refusal, as for the manager's directory, would stop servers that released versions have started
 * on directories such as a container's volume.
 */
function warnOfForeignDirectories(paths: readonly string[], logger: Logger): void {
  for (const path of paths) {
    const reason = privateFiles().whyWritable(path);
    if (reason !== null) logger.warn("another user could replace the data", { path, reason });
  }
}

function derivedFlags(
  flags: Context<typeof serverCommandFlags>["flags"],
): Pick<ServerFlags, "advertise" | "isAlone"> {
  const { listen, advertise = knownAddress(listen), join = [], cores, data } = flags;
  const isAlone = join.every((address) => address === advertise) && !hasOtherCores(cores, data);
  return { advertise, isAlone };
}

/** With port 0 the system picks the port, so the address is unknown before the bind. */
function knownAddress(listen: string): string | undefined {
  return listen.endsWith(":0") ? undefined : listen;
}

/**
 * Prints the address for the program that started this server, after the broker has registered. The
 * wait for the registration is limited, because the registration may require other servers, which
 * the program may start only after it has read this address.
 */
async function printAddress(
  terminal: Terminal,
  address: string,
  registering: Promise<void> | null,
): Promise<void> {
  try {
    if (registering !== null) {
      await resolvesWithin(
        systemClock,
        REGISTRATION_WAIT_MS,
        registering.catch(ignoreBecause("the broker logs it")),
      );
    }
    await terminal.print(JSON.stringify({ address }));
    await terminal.flush();
  } catch {
    // A server keeps running when nobody reads its output.
  }
}

/**
 * Throws `usage` if an address leaves no valid ports for the additional brokers. Also throws if the
 * advertised address is a wildcard although other servers must connect to it or a certificate must
 * match it.
 */
function checkAddresses(flags: Context<typeof serverCommandFlags>["flags"]): void {
  const { listen, advertise = listen, join = [], cores } = flags;
  for (const address of [listen, advertise, flags.public, flags.publicListen]) {
    if (address !== undefined) checkPorts(address, cores);
  }
  if (!isWildcard(advertise) || (join.length === 0 && flags.tlsCert === undefined)) return;
  const reason = join.length > 0
    ? `other servers cannot connect to ${advertise}: set --advertise to an address of this ` +
      "machine"
    : `no certificate can match ${advertise}: set --advertise to a host name in --tls-cert`;
  throw new TrilogError("usage", `Cannot run trilog server: ${reason}`);
}

/** Returns the server's name as stored in its data directories, if any. */
function storedName(data: Readonly<Record<string, string>>): string | undefined {
  return Object.entries(data)
    .map(([part, directory]) =>
      inDirectory(part, () => readIdentity(new DenoDisk(directory)))?.name
    )
    .find((name) => name !== undefined);
}
