/**
 * This module declares the flags of managers and brokers, and converts them into settings for
 * `lib/server`.
 */

import { resolve } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { formatSize } from "../../base/text/units.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { isWildcard, parseAddress } from "../../consensus/net/addresses/address.ts";
import type { BrokerOptions } from "../../broker/options.ts";
import type { HttpSettings } from "../../server/cluster_http.ts";
import type { ManagerSettings } from "../../server/manager.ts";
import { memberFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import type { DescriptorShares } from "./deno_descriptors.ts";
import { refuseUnprotected, type ServerFlags } from "./deno_server_setup.ts";
import type { ServerTls } from "../credentials/server_tls.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import { MIN_BUDGET_BYTES } from "../../base/load/memory_budget.ts";

const dashboardOperations = {
  type: "boolean",
  help: "allow the dashboard to drain brokers, move partitions and reset groups",
} as const;

export const rackFlag = {
  type: "string",
  help: "rack or zone of this server; replicas and voters are spread across racks",
} as const;

/**
 * The flags of a server or broker that clients reach through a port mapping, such as a container's
 * published port.
 */
export const publicFlags = {
  public: {
    type: "address",
    help: "address that clients outside a port mapping use to reach this server, such as " +
      "localhost:19001",
  },
  publicListen: {
    type: "address",
    help: "second address to listen on, to which the port mapping forwards --public (default: " +
      "recognise clients outside the mapping by their source address)",
  },
} as const;

/**
 * Validates the flags for a port mapping, and throws `usage` if they cannot work. `program`, such
 * as `trilog server`, appears in the message.
 */
export function publicSettings(
  program: string,
  flags: FlagValues<typeof publicFlags> & Pick<ServerFlags, "tokenFile" | "insecure">,
): Pick<BrokerOptions, "publicAddress" | "publicListen"> {
  const { public: publicAddress, publicListen } = flags;
  const usage = (reason: string) => new TrilogError("usage", `Cannot run ${program}: ${reason}`);
  if (publicAddress === undefined) {
    if (publicListen === undefined) return {};
    throw usage("--public-listen needs --public, the address that is mapped to it");
  }
  if (isWildcard(publicAddress) || parseAddress(publicAddress).port === 0) {
    throw usage(
      `clients cannot connect to --public ${publicAddress}. Give the external host and port`,
    );
  }
  if (publicListen !== undefined) refuseUnprotected(publicListen, flags);
  return { publicAddress, publicListen };
}

/** The flags that apply only to managers. `trilog up` forwards them. */
export const managerFlags = {
  ...memberFlags,
  heartbeatInterval: {
    type: "duration",
    default: "1s",
    help: "interval between broker heartbeats",
  },
  timeToDead: {
    type: "duration",
    default: "10s",
    help: "how long a broker may miss heartbeats before it is declared dead",
  },
  replaceAfter: {
    type: "duration",
    default: "10m",
    help: "how long a broker may be dead before its replicas are rebuilt on other brokers",
  },
  groupRetention: {
    type: "duration",
    help: "how long a group may have no members before it and its offsets are deleted; 0 means " +
      "never (default: 7d for the groups of Kafka's clients, and never for others)",
  },
  defaultRetentionTime: {
    type: "duration",
    default: "0",
    help: "how long a new topic keeps messages if its creator does not say (Kafka's default is " +
      "7d); 0 means no limit",
  },
  maxPartitions: {
    type: "integer",
    min: 1,
    max: limits.partitions,
    default: String(limits.defaultPartitions),
    help: "maximum total number of partitions across all topics",
  },
  rebalance: {
    type: "choice",
    choices: ["auto", "off"],
    default: "auto",
    help: `"auto" spreads replicas and leaders evenly across brokers, a few partitions at a ` +
      `time; "off" disables automatic rebalancing`,
  },
  dashboardOperations,
} as const;

/** The flags that matter only when managers found a cluster. */
export const foundingFlags = {
  startClosed: {
    type: "boolean",
    negatable: true,
    help: "if the cluster is new, refuse applications until `cluster restore` or `cluster open` " +
      "has run (default: only with a token)",
  },
} as const;

/** A smaller limit could not hold the largest record of one job below three quarters of it. */
const MIN_JOB_RECORDS_BYTES = 1024 * 1024;

/** The flags that apply only to brokers. `trilog up` forwards them. */
export const brokerFlags = {
  segmentBytes: {
    type: "size",
    min: limits.minSegmentBytes,
    max: limits.segmentBytes,
    default: "64MiB",
    help: "maximum size of a log segment; because retention deletes whole segments, smaller " +
      "segments are used with small retention limits and on small disks",
  },
  journalBytes: {
    type: "size",
    min: 0,
    max: limits.journalBytes * 64,
    default: "128MiB",
    help: "maximum size of the journal, which makes small writes to many partitions durable with " +
      "one sync; the journal never exceeds an eighth of the disk; 0 disables it",
  },
  diskMargin: {
    type: "size",
    min: 0,
    help: "free disk space that streams must leave for jobs and keys, if the cluster has any; 0 " +
      "disables it (default: 5% of trilog's data plus the free space, between 32MiB and 2GiB)",
  },
  memory: {
    type: "size",
    min: MIN_BUDGET_BYTES,
    help: "memory that a server or broker may use; near it, old results are evicted and new work " +
      "is refused (default: the limit of its container or cgroup, or else the machine's memory)",
  },
  maxJobRecords: {
    type: "size",
    min: MIN_JOB_RECORDS_BYTES,
    default: formatSize(limits.jobRecordsBytes),
    help: "limit of the stored steps and signals of jobs in each of the 16 internal partitions, " +
      "which are kept in memory; give every broker the same value",
  },
  autoCreate: {
    type: "choice",
    choices: ["on", "off"],
    default: "on",
    help: "whether a topic is created when a Kafka client first uses it; a topic that was " +
      "deleted in the last 10 minutes is not recreated",
  },
} as const;

/** The flags that apply only to a server that serves HTTP. */
export const httpFlags = {
  httpNames: {
    type: "names",
    default: "localhost",
    help: "host names that browsers may use to reach this server, in addition to the managers' " +
      "host names",
  },
} as const;

/** The flags for serving the HTTP API at a separate address. */
export const httpAddressFlags = {
  http: { type: "address", help: "address at which to serve the HTTP API (default: none)" },
  ...httpFlags,
  dashboardOperations,
} as const;

/** Returns a manager's settings. Throws `usage` if the flags conflict. */
export function managerSettings(
  program: string,
  flags: FlagValues<typeof managerFlags & typeof foundingFlags> & Pick<ServerFlags, "tokenFile">,
): ManagerSettings {
  if (flags.heartbeatInterval === 0 || flags.timeToDead <= flags.heartbeatInterval) {
    const reason = "--time-to-dead must be longer than --heartbeat-interval, which must be above 0";
    throw new TrilogError("usage", `Cannot run ${program}: ${reason}`);
  }
  return {
    liveness: {
      intervalMs: flags.heartbeatInterval,
      timeToDeadMs: flags.timeToDead,
      takeoverMs: flags.takeoverAfter,
    },
    maintenance: { replaceAfterMs: flags.replaceAfter, rebalancing: flags.rebalance },
    maxPartitions: flags.maxPartitions,
    groupRetentionMs: flags.groupRetention ?? null,
    defaultRetentionMs: flags.defaultRetentionTime,
    // A token marks a server that is no experiment, so an empty directory may mean a lost disk.
    startsClosed: flags.startClosed ?? flags.tokenFile !== undefined,
    recordsHistory: true,
  };
}

/** Returns a broker's settings. `data` is its data directory. */
export function brokerSettings(flags: FlagValues<typeof brokerFlags>, data: string) {
  return {
    segmentBytes: flags.segmentBytes,
    journalBytes: flags.journalBytes,
    diskMarginBytes: flags.diskMargin,
    limits: { ...DEFAULT_LIMITS, jobRecordsBytes: flags.maxJobRecords },
    logDirectory: resolve(data),
    autoCreatesTopics: flags.autoCreate === "on",
    newRequestId: randomIdentity,
  };
}

/** Returns the settings for serving the HTTP API only at its own address. */
export function httpSettings(
  flags: FlagValues<typeof httpAddressFlags> & { readonly public?: string | undefined },
  { httpConnections }: Pick<DescriptorShares, "httpConnections">,
  tls: ServerTls | null,
): HttpSettings {
  return {
    listen: flags.http,
    isShared: false,
    hostNames: [...flags.httpNames, ...flags.public ? [parseAddress(flags.public).hostname] : []],
    operations: flags.dashboardOperations,
    maxConnections: httpConnections,
    tls,
  };
}
