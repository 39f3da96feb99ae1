/** Managers and brokers of one run, with a topic. */

import { Client } from "../../queue/client/client.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  createTopicMethod,
} from "../../queue/protocol/mod.ts";
import { partitionRows } from "../explain/cluster_state.ts";
import { clientAccess } from "../credentials/caller.ts";
import { type Fleet, SEGMENT_BYTES } from "./fleet.ts";
import type { Scene } from "./workload.ts";

const MANAGERS = 3;
/** Leaders that are not found in this time are not aimed at. */
const LEADER_MS = 1_000;
const STATUS_MS = 5_000;
const CREATE_MS = 30_000;
/** Replicas may have to be copied from the beginning. */
const WHOLE_MS = 90_000;

export class QueueServers {
  readonly client: Client;

  private constructor(
    private readonly fleet: Fleet,
    private readonly brokers: number,
    private readonly bootstrap: readonly string[],
  ) {
    this.client = this.newClient();
  }

  static async start({ fleet, random, nodes }: Omit<Scene, "history">): Promise<QueueServers> {
    // In half of the runs the replicas of a broker that is away are soon rebuilt elsewhere.
    const impatient = random.chance(0.5) ? ["--time-to-dead", "2s", "--replace-after", "1s"] : [];
    const managers = await fleet.launchPeers("manager", MANAGERS, impatient);
    const known = managers.map(({ advertised }) => advertised).join(",");
    for (let at = 1; at <= nodes; at += 1) {
      const place = fleet.place(`b${at}`);
      await fleet.launch(place, "broker", ["--managers", known, "--segment-bytes", SEGMENT_BYTES]);
    }
    await fleet.listening();
    const servers = new QueueServers(fleet, nodes, managers.map(({ address }) => address));
    await servers.whole();
    return servers;
  }

  /** A client with an empty cache; close it at the end. */
  newClient(): Client {
    return Client.unconnected({ bootstrap: this.bootstrap, ...clientAccess({}), name: "chaos" });
  }

  async createTopic(name: string, partitions: number): Promise<void> {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const request = { requestId: this.client.newRequestId(), name, partitions, settings };
    await this.client.managers.request(createTopicMethod, request, CREATE_MS);
    await this.whole();
  }

  /** Waits until all brokers are alive and all partitions have all their replicas, none quarantined. */
  async whole(): Promise<void> {
    await this.fleet.until("a whole cluster", WHOLE_MS, async () => {
      const status = await this.status(STATUS_MS);
      const alive = status.brokers.filter((broker) => broker.alive).length;
      const states = partitionRows(status).map(({ state }) => state);
      const isWhole = alive === this.brokers && states.every((state) => state === "ok");
      return isWhole ? null : `${alive} brokers live, partitions are ${states}`;
    });
  }

  /** The leader of the managers and of each partition. */
  async leaders(): Promise<ReadonlyMap<string, string>> {
    const status = await this.status(LEADER_MS);
    const manager = status.managers.find(({ role }) => role === "leader");
    const leaders = new Map<string, string>();
    if (manager !== undefined) leaders.set("managers", manager.id);
    for (const { topic, partition, leader } of partitionRows(status)) {
      if (leader !== null) leaders.set(`${topic}/${partition}`, leader);
    }
    return leaders;
  }

  private status(deadlineMs: number): Promise<ClusterStatus> {
    const request = { consistency: "linearizable" } as const;
    return this.client.managers.request(clusterStatusMethod, request, deadlineMs);
  }
}
