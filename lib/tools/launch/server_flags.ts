/** Flags of managers and brokers, and what they say to `lib/server`. */

import { resolve } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { isWildcard, parseAddress } from "../../consensus/net/address.ts";
import type { BrokerOptions } from "../../queue/broker/broker.ts";
import type { HttpSettings } from "../../server/cluster_http.ts";
import type { ManagerSettings } from "../../server/manager.ts";
import { memberFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import type { DescriptorShares } from "./deno_descriptors.ts";
import { refuseUnprotected, type ServerFlags } from "./deno_server_setup.ts";
import type { ServerTls } from "../credentials/tls_files.ts";

const dashboardOperations = {
  type: "boolean",
  help: "let the dashboard drain brokers, move partitions and reset groups",
} as const;

export const rackFlag = {
  type: "string",
  help: "failure domain: replicas are spread over several",
} as const;

/** Flags of a server or broker behind a port mapping. */
export const publicFlags = {
  public: {
    type: "address",
    help: "address at which clients outside a port mapping reach it, such as localhost:19001",
  },
  publicListen: {
    type: "address",
    help: "second port, to which --public is mapped (default: tell clients apart by their source)",
  },
} as const;

/** Throws `usage` where the flags cannot work. `program`: such as `trilog server`. */
export function publicSettings(
  program: string,
  flags: FlagValues<typeof publicFlags> & Pick<ServerFlags, "tokenFile" | "insecure">,
): Pick<BrokerOptions, "publicAddress" | "publicListen"> {
  const { public: publicAddress, publicListen } = flags;
  const usage = (state: string) => new TrilogError("usage", `Cannot run ${program}: ${state}`);
  if (publicAddress === undefined) {
    if (publicListen === undefined) return {};
    throw usage("--public-listen needs --public, the address that is mapped to it");
  }
  if (isWildcard(publicAddress) || parseAddress(publicAddress).port === 0) {
    throw usage(`no client can dial --public ${publicAddress}. Name the outer host and port`);
  }
  if (publicListen !== undefined) refuseUnprotected(publicListen, flags);
  return { publicAddress, publicListen };
}

/** Flags that only managers have, and that `trilog up` passes on to them. */
export const managerFlags = {
  ...memberFlags,
  heartbeatInterval: {
    type: "duration",
    default: "1s",
    help: "how often brokers are asked to report",
  },
  timeToDead: {
    type: "duration",
    default: "10s",
    help: "silence after which a broker is declared dead",
  },
  replaceAfter: {
    type: "duration",
    default: "10m",
    help: "time dead after which a broker's replicas are rebuilt elsewhere",
  },
  groupRetention: {
    type: "duration",
    default: "7d",
    help: "time without members after which a group and its offsets are deleted; 0: never",
  },
  maxPartitions: {
    type: "integer",
    min: 1,
    max: limits.partitions,
    default: String(limits.usualPartitions),
    help: "partitions of all topics together; more are refused",
  },
  rebalance: {
    type: "choice",
    choices: ["auto", "off"],
    default: "auto",
    help: "even out replicas and leaders by itself, a few partitions at a time",
  },
  dashboardOperations,
} as const;

/** Flags that only brokers have, and that `trilog up` passes on to them. */
export const brokerFlags = {
  segmentBytes: {
    type: "size",
    min: limits.leastSegmentBytes,
    max: limits.segmentBytes,
    default: "64MiB",
    help:
      "largest log segment; retention drops whole ones, so small limits and disks make them smaller",
  },
  journalBytes: {
    type: "size",
    min: 0,
    max: limits.journalBytes * 64,
    default: "128MiB",
    help:
      "largest journal, which makes small writes to many partitions durable at once; at most an eighth of the disk; 0: none",
  },
  autoCreate: {
    type: "choice",
    choices: ["on", "off"],
    default: "on",
    help:
      "whether Kafka clients make a topic by using it; never one deleted in the last 10 minutes",
  },
} as const;

/** What only a server that serves HTTP is asked for. */
export const httpFlags = {
  httpNames: {
    type: "names",
    default: "localhost",
    help: "host names under which browsers reach it, beside the managers' names",
  },
} as const;

/** Flags of the HTTP API at an address of its own. */
export const httpAddressFlags = {
  http: { type: "address", help: "address of the HTTP API (default: none)" },
  ...httpFlags,
  dashboardOperations,
} as const;

/** Throws `usage` where the flags contradict each other. */
export function managerSettings(
  program: string,
  flags: FlagValues<typeof managerFlags>,
): ManagerSettings {
  if (flags.heartbeatInterval === 0 || flags.timeToDead <= flags.heartbeatInterval) {
    const state = "--time-to-dead must be longer than --heartbeat-interval, and that above 0";
    throw new TrilogError("usage", `Cannot run ${program}: ${state}`);
  }
  return {
    liveness: {
      intervalMs: flags.heartbeatInterval,
      timeToDeadMs: flags.timeToDead,
      takeoverMs: flags.takeoverAfter,
    },
    upkeep: { replaceAfterMs: flags.replaceAfter, rebalancing: flags.rebalance },
    maxPartitions: flags.maxPartitions,
    groupRetentionMs: flags.groupRetention,
    keepsHistory: true,
  };
}

/** What a broker is made with; `data`: its directory. */
export function brokerSettings(flags: FlagValues<typeof brokerFlags>, data: string) {
  return {
    segmentBytes: flags.segmentBytes,
    journalBytes: flags.journalBytes,
    logDirectory: resolve(data),
    makesTopics: flags.autoCreate === "on",
    newRequestId: randomIdentity,
  };
}

/** Of a server with an HTTP API at an address of its own, and nowhere else. */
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
