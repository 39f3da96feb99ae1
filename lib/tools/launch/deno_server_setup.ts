/** What the servers (`atm`, `kv`, `manager`, `broker`) set up alike from their common flags. */

import { TrilogError } from "../../base/errors.ts";
import { createLogger, type Logger } from "../../base/logger.ts";
import { Histogram } from "../../base/metrics.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import type { FlagValues } from "../cli/flags.ts";
import type { nodeFlags } from "../cli/common_flags.ts";
import type { ProcessOptions } from "../../consensus/multiraft/process.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { PooledDisk } from "../../consensus/storage/pooled_disk.ts";
import { TimedDisk } from "../../consensus/storage/timed_disk.ts";
import { parseAddress } from "../../consensus/net/address.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";
import { refuseForeignDirectory, serverSecret } from "../credentials/secrets.ts";
import { ServerTls } from "../credentials/tls_files.ts";
import { descriptorLimit, type DescriptorShares, shareDescriptors } from "./deno_descriptors.ts";
import { defaultGateways } from "./deno_gateways.ts";

export interface ServerFlags extends FlagValues<typeof nodeFlags> {
  readonly id: string;
  readonly listen: string;
  readonly data: string;
}

/** Flags of a server that knows its peers from the beginning. */
type PeerFlags = Pick<ServerFlags, "id" | "listen" | "advertise"> & {
  readonly peers: readonly { readonly name: string; readonly address: string }[];
};

/** What the servers' processes are made with. */
export interface ServerOptions extends Omit<ProcessOptions, "onFatal"> {
  readonly syncTimes: Histogram;
  readonly sockets: Sockets;
  /** Null: the server speaks plain TCP. */
  readonly tls: ServerTls | null;
}

/**
 * Options of a server's process. `writeLog` takes the lines of its log. Throws `usage` for an
 * address beyond loopback without a token, unless `--insecure` says that this is meant.
 */
export function processOptions(
  flags: ServerFlags,
  writeLog: (line: string) => void,
  shares: DescriptorShares,
): ServerOptions {
  refuseUnprotected(flags.listen, flags);
  refuseForeignDirectory(flags.data, flags);
  if (flags.electionTimeout < 2 * flags.raftHeartbeat) {
    const state = "--election-timeout must be at least twice --raft-heartbeat";
    throw new TrilogError("usage", `Cannot start: ${state}`);
  }
  const logger = createLogger({
    level: flags.logLevel,
    format: flags.logFormat,
    clock: systemClock,
    write: writeLog,
  });
  const tls = ServerTls.from(flags);
  if (tls !== null) reloadOnSignal(tls, logger);
  return {
    name: flags.id,
    listen: flags.listen,
    advertise: flags.advertise,
    gateways: defaultGateways,
    ...serverSecret(flags, isLoopback(flags.listen)),
    ...serverDisk(flags.data, shares, logger),
    maxConnections: shares.connections,
    clock: systemClock,
    random: systemRandom,
    logger: logger.with({ node: flags.id }),
    heartbeatMs: flags.raftHeartbeat,
    electionTimeoutMs: flags.electionTimeout,
    ...(flags.maxLevel === undefined ? {} : { maxLevel: flags.maxLevel }),
    newIdentity: randomIdentity,
    sockets: tls?.sockets ?? tcpSockets,
    tls,
  };
}

/** The disk of a data directory, and how long its syncs take. */
export function serverDisk(
  data: string,
  { files: atOnce }: Pick<DescriptorShares, "files">,
  logger: Logger,
): { readonly disk: Disk; readonly syncTimes: Histogram } {
  const syncTimes = new Histogram();
  const warnOfDirectories = (reason: string) => {
    const advice = "keep --data on a local disk: a power failure may lose files here";
    logger.warn("the file system cannot sync directories", { data, reason, advice });
  };
  const timed = new TimedDisk(new DenoDisk(data, warnOfDirectories), systemClock, syncTimes);
  const disk = new PooledDisk(timed, atOnce, () => {
    const advice = "raise its limit of open files (ulimit -n)";
    logger.warn("more files than this process may have open: slower", { atOnce, advice });
  });
  return { disk, syncTimes };
}

/**
 * Throws `usage` where `--peers` leaves this server out, or sends the others to a port of its host
 * where it does not listen: it would start, and never be heard.
 */
export function checkOwnPeer(program: string, flags: PeerFlags): void {
  const { id, listen, peers, advertise } = flags;
  const usage = (state: string) => new TrilogError("usage", `Cannot run ${program}: ${state}`);
  const named = peers.find(({ name }) => name === id)?.address;
  if (named === undefined) throw usage(`--peers does not name ${id}`);
  const own = parseAddress(listen);
  const { hostname, port } = parseAddress(named);
  const elsewhere = hostname === own.hostname && port !== own.port;
  if (!elsewhere || own.port === 0 || advertise !== undefined) return;
  throw usage(
    `--listen is ${listen}, but --peers has ${id} at ${named} ` +
      `(behind a proxy, add --advertise ${named})`,
  );
}

/** Descriptors of a process that may serve HTTP. Throws `usage` for an address open to others. */
export function sharesWithHttp(
  flags: Pick<ServerFlags, "tokenFile" | "insecure"> & { readonly http: string | undefined },
): DescriptorShares {
  if (flags.http !== undefined) refuseUnprotected(flags.http, flags);
  return shareDescriptors(descriptorLimit(), flags.http !== undefined);
}

/** SIGHUP has a server read its certificate again. */
function reloadOnSignal(tls: ServerTls, logger: Logger): void {
  Deno.addSignalListener("SIGHUP", () => {
    tls.reload().then(
      () => logger.info("the certificate was read again"),
      (error) => logger.error("cannot use the new certificate", { reason: error.message }),
    );
  });
}

/** Throws `usage` for an address that others can reach, without a token or leave for it. */
export function refuseUnprotected(
  address: string,
  flags: Pick<ServerFlags, "tokenFile" | "insecure">,
): void {
  if (flags.insecure || flags.tokenFile !== undefined || isLoopback(address)) return;
  const state = "it is open to others and there is no --token-file (--insecure allows it)";
  throw new TrilogError("usage", `Cannot listen on ${address}: ${state}`);
}

/** Whether only processes of this machine can reach `host:port`. */
function isLoopback(address: string): boolean {
  const host = address.slice(0, address.lastIndexOf(":"));
  return host === "localhost" || host === "[::1]" || /^127\.\d+\.\d+\.\d+$/.test(host);
}
