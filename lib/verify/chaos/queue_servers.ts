/** This module starts the managers and brokers of one run and creates its topic. */

import { limits } from "../../base/limits.ts";
import { replicaProgressOf } from "../../monitor/explain/reports/replica_progress.ts";
import { Client } from "../../client/client.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  createTopicMethod,
  isStorePartition,
  setReplicaCountMethod,
} from "../../protocol/mod.ts";
import { partitionRows } from "../../monitor/explain/cluster_state.ts";
import { clientAccess } from "../../cli/credentials/caller.ts";
import { type Fleet, SEGMENT_BYTES } from "./fleet.ts";
import type { ClusterControl, RunContext } from "./workload.ts";

/** The number of servers that bootstrap a cluster of `trilog server`. */
const FOUNDERS = 3;
const FAST_REPLACEMENT_ARGS = ["--time-to-dead", "2s", "--replace-after", "1s"];
/**
 * The timeout for finding the leaders. Faults prefer to target leaders. If the request times out,
 * they choose among all servers equally.
 */
const LEADER_TIMEOUT_MS = 1_000;
const STATUS_TIMEOUT_MS = 5_000;
const CREATE_TIMEOUT_MS = 30_000;
/** The timeout for recovery. It is long because replicas may have to be rebuilt from scratch. */
const RECOVERY_TIMEOUT_MS = 90_000;

export class QueueServers implements ClusterControl {
  readonly client: Client;
  private newTopics = 0;

  private constructor(
    private readonly fleet: Fleet,
    private readonly brokers: number,
    readonly replicas: number,
    private readonly bootstrap: readonly string[],
  ) {
    this.client = this.newClient();
  }

  static async start(
    { fleet, random, nodes, replicas }: Omit<RunContext, "history">,
  ): Promise<QueueServers> {
    // In half of the runs, the replicas of an unavailable broker are quickly rebuilt on other
    // brokers.
    const managerArgs = random.chance(0.5) ? FAST_REPLACEMENT_ARGS : replacementArgsOf(fleet);
    const managers = await fleet.launchPeers("manager", replicas, managerArgs);
    const managerAddresses = managers.map(({ advertised }) => advertised).join(",");
    for (let at = 1; at <= nodes; at += 1) {
      const location = fleet.allocate(`b${at}`);
      await fleet.launch(location, "broker", [
        "--managers",
        managerAddresses,
        "--segment-bytes",
        SEGMENT_BYTES,
      ]);
    }
    await fleet.listening();
    return await new QueueServers(fleet, nodes, replicas, managers.map(({ address }) => address))
      .setUp();
  }

  /** Starts `trilog server` processes, each of which is a manager and a broker. */
  static async startCombined({ fleet, nodes, replicas }: RunContext): Promise<QueueServers> {
    const locations = Array.from({ length: nodes }, (_, at) => fleet.allocate(`s${at + 1}`));
    const join = locations.slice(0, FOUNDERS).map(({ advertised }) => advertised).join(",");
    for (const location of locations) {
      await fleet.launch(location, "server", [
        "--join",
        join,
        "--segment-bytes",
        SEGMENT_BYTES,
        ...replacementArgsOf(fleet),
      ]);
    }
    await fleet.listening();
    return await new QueueServers(fleet, nodes, replicas, locations.map(({ address }) => address))
      .setUp();
  }

  private async setUp(): Promise<this> {
    await this.waitUntil(() => null);
    if (this.replicas !== limits.partitionReplicas) await this.setReplicas(this.replicas);
    await this.waitUntilHealthy();
    return this;
  }

  async setReplicas(count: number): Promise<void> {
    const request = { requestId: this.client.newRequestId(), count };
    await this.client.managers.request(setReplicaCountMethod, request, CREATE_TIMEOUT_MS);
  }

  async writeToNewTopic(): Promise<void> {
    const name = `new-${this.newTopics += 1}`;
    await this.client.createTopic(name, { partitions: 1 });
    await this.client.enqueue(name, name);
  }

  /** Returns a client with an empty metadata cache. The caller must close it. */
  newClient(): Client {
    return Client.unconnected({ bootstrap: this.bootstrap, ...clientAccess({}), name: "chaos" });
  }

  async createTopic(name: string, partitions: number): Promise<void> {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const request = { requestId: this.client.newRequestId(), name, partitions, settings };
    await this.client.managers.request(createTopicMethod, request, CREATE_TIMEOUT_MS);
    await this.waitUntilHealthy();
  }

  /**
   * Waits until all brokers are alive and every partition has all its replicas, with none
   * quarantined.
   */
  waitUntilHealthy(): Promise<void> {
    return this.waitUntil((status) => {
      const { summary, text } = replicaProgressOf(status);
      return summary.complete ? null : text;
    });
  }

  /** Waits until all brokers and partitions work, and `unmetCondition` returns null. */
  private async waitUntil(unmetCondition: (status: ClusterStatus) => string | null): Promise<void> {
    await this.fleet.waitUntil("a healthy cluster", RECOVERY_TIMEOUT_MS, async () => {
      const status = await this.status();
      const alive = status.brokers.filter((broker) => broker.alive).length;
      const states = partitionRows(status).map(({ state }) => state);
      const isHealthy = alive === this.brokers && states.every((state) => state === "ok");
      return isHealthy
        ? unmetCondition(status)
        : `${alive} brokers are alive, and the partitions are ${states}`;
    });
  }

  /** Returns the leader of the managers and the leader of each partition. */
  async leaders(): Promise<ReadonlyMap<string, string>> {
    const status = await this.status(LEADER_TIMEOUT_MS);
    const manager = status.managers.find(({ role }) => role === "leader");
    const leaders = new Map<string, string>();
    if (manager !== undefined) leaders.set("managers", manager.id);
    for (const { topic, partition, leader } of partitionRows(status)) {
      if (leader !== null) leaders.set(`${topic}/${partition}`, leader);
    }
    return leaders;
  }

  /** Returns the leader of the key-value store. */
  async storeLeader(): Promise<ReadonlyMap<string, string>> {
    const status = await this.status(LEADER_TIMEOUT_MS);
    const leader = partitionRows(status).find(isStorePartition)?.leader ?? null;
    return new Map(leader === null ? [] : [["store", leader]]);
  }

  status(deadlineMs: number = STATUS_TIMEOUT_MS): Promise<ClusterStatus> {
    const request = { consistency: "linearizable" } as const;
    return this.client.managers.request(clusterStatusMethod, request, deadlineMs);
  }
}

/** The fault `disk-low` needs managers that replace a broker within seconds. */
function replacementArgsOf({ available }: Fleet): readonly string[] {
  return available.includes("disk-low") ? FAST_REPLACEMENT_ARGS : [];
}
