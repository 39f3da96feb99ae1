/**
 * This module turns the flags that all servers share (`atm`, `kv`, `manager`, `broker` and
 * `server`) into process options, and validates them.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { type MetricFamily } from "../../base/metrics.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import { queueStderr } from "../../terminal/deno_stderr.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import type { nodeFlags } from "../../terminal/common_flags.ts";
import type { ProcessOptions } from "../../consensus/multiraft/process.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import { PooledDisk } from "../../consensus/storage/disks/pooled_disk.ts";
import { SyncTimes, TimedDisk } from "../../consensus/storage/disks/timed_disk.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { tcpSockets } from "../../consensus/net/tcp.ts";
import { SigningKeyFile } from "../credentials/deno_signing_key_file.ts";
import { refuseForeignDirectory, serverSecret, TOKEN_ADVICE } from "../credentials/secrets.ts";
import { ServerTls } from "../credentials/server_tls.ts";
import {
  descriptorLimit,
  type DescriptorShares,
  shareDescriptors,
  warnOfLowLimit,
} from "./deno_descriptors.ts";
import { defaultGateways } from "./deno_gateways.ts";
import { superviseTls, tlsMetrics } from "./deno_tls_reports.ts";
import { serverLog } from "./server_log.ts";

export interface ServerFlags extends FlagValues<typeof nodeFlags> {
  readonly id: string;
  readonly listen: string;
  readonly data: string;
  /** Whether the flags name no other process with which this one must share a secret. */
  readonly isAlone?: boolean;
}

/** The flags of a server whose peers are listed at startup. */
type PeerFlags = Pick<ServerFlags, "id" | "listen" | "advertise"> & {
  readonly peers: readonly { readonly name: string; readonly address: string }[];
};

/** The options with which a server process starts. */
export interface ServerOptions extends Omit<ProcessOptions, "onFatal"> {
  readonly syncTimes: SyncTimes;
  readonly sockets: Sockets;
  /** The TLS configuration, or null if the server uses plain TCP. */
  readonly tls: ServerTls | null;
}

/**
 * Returns the options of a server process. `writeLog` receives its log lines. Throws `usage` if the
 * server would listen on a non-loopback address without a token, unless `--insecure` is given.
 */
export function processOptions(
  flags: ServerFlags,
  writeLog: (line: string) => void,
  descriptorShares: DescriptorShares,
  constantMetrics: readonly MetricFamily[] = [],
): ServerOptions {
  refuseUnprotected(flags.listen, flags);
  refuseForeignDirectory(flags.data, flags);
  if (flags.electionTimeout < 2 * flags.raftHeartbeat) {
    const reason = "--election-timeout must be at least twice --raft-heartbeat";
    throw new TrilogError("usage", `Cannot start: ${reason}`);
  }
  const log = serverLog({
    level: flags.logLevel,
    format: flags.logFormat,
    clock: systemClock,
    write: writeLog,
  }, queueStderr());
  const { logger } = log;
  warnOfLowLimit(descriptorLimit(), descriptorShares, logger);
  const tls = ServerTls.from(flags);
  if (tls !== null) superviseTls(tls, logger.with({ node: flags.id }));
  const warnOfOwnSecret = (reason: string) =>
    logger.warn("no other server can connect to this one", { reason });
  const secret = serverSecret(
    flags,
    isLoopback(flags.listen),
    flags.isAlone ? warnOfOwnSecret : undefined,
  );
  return {
    name: flags.id,
    listen: flags.listen,
    advertise: flags.advertise,
    gateways: defaultGateways,
    ...secret,
    admitsAnyServer: secret.token === "",
    storedSigningKey: flags.tokenFile === undefined ? new SigningKeyFile(flags.data) : undefined,
    ...serverDisk(flags.data, descriptorShares, logger),
    maxConnections: descriptorShares.connections,
    clock: systemClock,
    random: systemRandom,
    logger: logger.with({ node: flags.id }),
    heartbeatMs: flags.raftHeartbeat,
    electionTimeoutMs: flags.electionTimeout,
    ...(flags.maxLevel === undefined ? {} : { maxLevel: flags.maxLevel }),
    newIdentity: randomIdentity,
    sockets: tls?.sockets ?? tcpSockets,
    tls,
    programMetrics:
      () => [...constantMetrics, ...log.metrics(), ...tls === null ? [] : tlsMetrics(tls)],
  };
}

/**
 * Opens a data directory, and returns its disk together with a histogram of sync durations.
 * `atOnce` is the maximum number of files that may be open at the same time.
 */
export function serverDisk(
  data: string,
  { files: atOnce }: Pick<DescriptorShares, "files">,
  logger: Logger,
): { readonly disk: Disk; readonly syncTimes: SyncTimes } {
  const syncTimes = new SyncTimes();
  const warnOfDirectories = (reason: string) => {
    const advice = "keep --data on a local disk: a power failure may lose files here";
    logger.warn("the file system cannot sync directories", { data, reason, advice });
  };
  const timed = new TimedDisk(new DenoDisk(data, warnOfDirectories), systemClock, syncTimes);
  const disk = new PooledDisk(timed, atOnce, () => {
    const advice = "raise the limit on open files (ulimit -n)";
    logger.warn(
      "the data directory has more files than this process may keep open, which slows it down",
      { atOnce, advice },
    );
  });
  return { disk, syncTimes };
}

/**
 * Throws `usage` if `--peers` omits this server, or lists this server with the right host but the
 * wrong port. The server would otherwise start, but its peers could never reach it.
 */
export function checkPeersIncludeSelf(program: string, flags: PeerFlags): void {
  const { id, listen, peers, advertise } = flags;
  const usage = (reason: string) => new TrilogError("usage", `Cannot run ${program}: ${reason}`);
  const peerAddress = peers.find(({ name }) => name === id)?.address;
  if (peerAddress === undefined) throw usage(`--peers does not include ${id}`);
  const listenAddress = parseAddress(listen);
  const { hostname, port } = parseAddress(peerAddress);
  const isWrongPort = hostname === listenAddress.hostname && port !== listenAddress.port;
  if (!isWrongPort || listenAddress.port === 0 || advertise !== undefined) return;
  throw usage(
    `--listen is ${listen}, but --peers has ${id} at ${peerAddress} ` +
      `(behind a proxy, add --advertise ${peerAddress})`,
  );
}

/**
 * Revokes a broker's permission to load libraries, and that to run programs unless its process
 * starts other brokers. The gateways are read first, because a compiled binary needs a program for that.
 */
export function restrictBroker({ startsBrokers }: { readonly startsBrokers: boolean }): void {
  defaultGateways();
  keepOnlyPermissions(startsBrokers ? ["run"] : []);
}

/**
 * Returns the descriptor budget of a process that may serve HTTP. Throws `usage` if the HTTP
 * address is reachable from other machines without a token.
 */
export function descriptorBudget(
  flags: Pick<ServerFlags, "tokenFile" | "insecure"> & { readonly http: string | undefined },
): DescriptorShares {
  if (flags.http !== undefined) refuseUnprotected(flags.http, flags);
  return shareDescriptors(descriptorLimit(), flags.http !== undefined);
}

/**
 * Throws `usage` if other machines can reach the address and neither `--token-file` nor
 * `--insecure` is given.
 */
export function refuseUnprotected(
  address: string,
  flags: Pick<ServerFlags, "tokenFile" | "insecure">,
): void {
  if (flags.insecure || flags.tokenFile !== undefined || isLoopback(address)) return;
  const reason = "other machines can reach it and there is no --token-file (--insecure allows it)";
  throw new TrilogError("usage", `Cannot listen on ${address}: ${reason}. ${TOKEN_ADVICE}`);
}

/** Returns whether only processes on this machine can reach `host:port`. */
export function isLoopback(address: string): boolean {
  const host = address.slice(0, address.lastIndexOf(":"));
  return host === "localhost" || host === "[::1]" || /^127\.\d+\.\d+\.\d+$/.test(host);
}
