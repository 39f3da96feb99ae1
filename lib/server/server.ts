/**
 * A manager and a broker in one process, behind one port that also speaks Kafka's protocol and HTTP.
 * Each has a directory, an identity and its own part of the code: what rots in one leaves the other as it
 * is. To the rest of the cluster they are a manager and a broker at the same address.
 */

import type { Timer } from "../base/clock.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import { type Histogram, mergeFamilies, type MetricFamily, summed } from "../base/metrics.ts";
import { every } from "../base/periodic.ts";
import type { ProcessOptions } from "../consensus/multiraft/process.ts";
import { isWildcard } from "../consensus/net/address.ts";
import type { Call, RpcServer } from "../consensus/net/rpc.ts";
import { HELLO_METHOD } from "../consensus/node/bootstrap.ts";
import type { Node, NodeOptions } from "../consensus/node/node.ts";
import { raftViewMethod } from "../consensus/node/raft_view.ts";
import type { Disk } from "../consensus/storage/disk.ts";
import { readIdentity } from "../consensus/storage/identity.ts";
import { Access } from "../queue/access/access.ts";
import type { Broker, BrokerOptions } from "../queue/broker/broker.ts";
import type { MetadataMachine } from "../queue/metadata/machine.ts";
import { metricsMethod } from "../queue/protocol/mod.ts";
import { type KafkaSettings, startBroker } from "./broker.ts";
import type { ClusterApiOptions } from "./cluster_api.ts";
import { type ManagerSettings, startManager } from "./manager.ts";
import { keepAlone, requireAlone } from "./wildcard_server.ts";

interface ServedDisk {
  readonly disk: Disk;
  readonly syncTimes: Histogram;
}

/** What the HTTP API has of its server. */
export type HttpHost = Required<
  Pick<ClusterApiOptions, "process" | "access" | "managers" | "ready" | "isRegistered">
>;

export interface ServerOptions extends Omit<ProcessOptions, "disk" | "syncTimes"> {
  readonly disks: { readonly manager: ServedDisk; readonly broker: ServedDisk };
  /** Servers of the cluster to join; with this one among them, all of these found it. */
  readonly join: readonly string[];
  readonly manager: ManagerSettings;
  /** Of the manager's log, where they are not the usual ones. */
  readonly managerSizes?: Pick<NodeOptions, "segmentBytes">;
  readonly broker:
    & Pick<BrokerOptions, "rack" | "segmentBytes" | "journalBytes" | "retentionEveryMs">
    & Pick<BrokerOptions, "publicAddress">
    & KafkaSettings;
  /** Has the port serve HTTP. The runtime reads requests on the real clock, the simulator on its own. */
  readonly openHttp: (host: HttpHost) => { stop(): Promise<void> };
}

export interface StartedServer {
  /** Address really bound. */
  readonly address: string;
  readonly node: Node;
  readonly metadata: MetadataMachine;
  readonly broker: Broker;
  stop(): Promise<void>;
}

/** The name of a server that was given none. */
export function nameOfAddress(address: string): string {
  return address.replaceAll(/[^a-zA-Z0-9._-]+/g, "-").replace(/^-/, "");
}

export function startServer(options: ServerOptions): StartedServer {
  const { disks, join, manager: settings, broker: brokerSettings, ...common } = options;
  const access = new Access(false);
  const peers = join.map((address) => ({ name: nameOfAddress(address), address }));
  const mayFound = !hasLostItsManager(options);
  const growth = { replaceAfterMs: settings.upkeep.replaceAfterMs, mayFound };
  const own = { ...common, ...disks.manager, peers, growth };
  const manager = startManager(own, settings, access, options.managerSizes);
  const { node } = manager;
  const { process } = node;
  // By its own manager alone the broker registers once that belongs to the cluster.
  const managers = [process.address];
  let broker: Broker;
  try {
    if (isWildcard(process.address)) {
      requireAlone(node, options.name);
      keepAlone(node, options.name);
    }
    const started = { ...common, ...brokerSettings, ...disks.broker };
    broker = startBroker({ ...started, neighbour: process, access, managers });
  } catch (thrown) {
    void manager.stop();
    throw thrown;
  }
  serveBoth(process.rpc, broker.process.rpc);
  const { ready } = manager;
  const isRegistered = () => broker.registering === null;
  const http = options.openHttp({ process, access, managers, ready, isRegistered });
  const advice = adviseToJoin(node, options);
  if (options.maxLevel === 1) options.logger.warn("with --max-level 1 topics need three servers");
  void refuseOtherCluster(node, options);
  return {
    address: node.address,
    node,
    metadata: manager.machine,
    broker,
    async stop() {
      advice.cancel();
      await http.stop();
      await broker.stop();
      await manager.stop();
    },
  };
}

/** Throws where the server would found another cluster than that of its broker. */
function hasLostItsManager({ disks, join, name }: ServerOptions): boolean {
  const cluster = readIdentity(disks.broker.disk)?.cluster ?? null;
  const isLost = cluster !== null && (readIdentity(disks.manager.disk)?.cluster ?? null) === null;
  if (!isLost || join.length > 0) return isLost;
  const state = `its broker has data of cluster ${cluster}, and its manager has none: it has to ` +
    "--join another server of that cluster";
  throw new TrilogError("invalid_argument", `Cannot start ${name}: ${state}`);
}

/** What is counted for the machine or the program, not for one of the two. */
const SHARED_COUNTS = ["trilog_build_info", "trilog_disk_free_bytes"];

/** Methods that managers and brokers both have are answered for both. */
function serveBoth(own: RpcServer, other: RpcServer): void {
  const principal = { kind: "peer" } as const;
  const ofBoth = (name: string) => [own, other].map((rpc) => rpc.handler(name, principal));
  const [managerView, brokerView] = ofBoth(raftViewMethod.name);
  own.handle(
    raftViewMethod.name,
    async (params, call) => await managerView(params, call) ?? await brokerView(params, call),
  );
  const counts = ofBoth(metricsMethod.name);
  own.handle(metricsMethod.name, async (params, call: Call) => {
    const [first, second] = await Promise.all(
      counts.map(async (count) =>
        metricsMethod.answer.decode(await count(params, call), metricsMethod.name).families
      ),
    );
    const rest = second.filter(({ name }) => !SHARED_COUNTS.includes(name));
    const families: MetricFamily[] = mergeFamilies([...first, ...rest]).map(summed);
    return metricsMethod.answer.encode({ families });
  });
}

const LOOK_MS = 1_000;
/** Each server of `--join` is asked only once, during the start, when this process is at its busiest. */
const HELLO_MS = 15_000;

/**
 * A server that was started alone founds a cluster on an empty disk. Once there are others, its command
 * line has to name them.
 */
function adviseToJoin(node: Node, { join, logger, clock }: ServerOptions): Timer {
  const timer = every(clock, LOOK_MS, () => {
    const nodes = Object.values(node.replica?.raft.membership.nodes ?? {});
    const others = nodes.filter(({ address }) => address !== node.process.address);
    if (join.length > 0) return timer.cancel();
    if (others.length === 0) return;
    timer.cancel();
    logger.warn("from now on start this server with --join: alone it would found another cluster", {
      join: others.map(({ address }) => address).sort().join(","),
    });
  });
  return timer;
}

/** A server that is a cluster of its own already cannot join another one. */
async function refuseOtherCluster(node: Node, options: ServerOptions): Promise<void> {
  const { process, replica } = node;
  if (replica === null || Object.keys(replica.raft.membership.nodes).length > 1) return;
  for (const address of options.join.filter((address) => address !== process.address)) {
    try {
      await process.caller.call(address, HELLO_METHOD, null, { deadlineMs: HELLO_MS });
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "wrong_cluster") continue;
      const state =
        "this server has founded a cluster of its own; with an empty --data it can join";
      const message = `Cannot join the cluster of ${address}: ${state}`;
      return options.onFatal(new TrilogError("wrong_cluster", message, { cause: thrown }));
    }
  }
}
