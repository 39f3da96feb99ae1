/**
 * This module runs a manager and three brokers in one process, each with all services of `trilog
 * manager` and `trilog broker`. The cluster has the administrator `root` and the user `alice`, who
 * has no permissions. Each user's password is its name.
 */

import { assertEquals, fail } from "@std/assert";
import { join } from "@std/path";
import { randomIdentity } from "../../../lib/base/system_random.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake/handshake.ts";
import { userCredential } from "../../../lib/consensus/net/handshake/keys.ts";
import type { RpcClient } from "../../../lib/consensus/net/rpc_client.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import type { Broker } from "../../../lib/broker/broker.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { callMethod } from "../../../lib/protocol/calls.ts";
import {
  addUserMethod,
  COORDINATOR_TOPIC,
  createCoordinatorTopicMethod,
  createTopicMethod,
  type Grant,
  type Method,
  UNCHANGED_SETTINGS,
  workMethod,
} from "../../../lib/protocol/mod.ts";
import { startBroker } from "../../../lib/server/broker.ts";
import { ClusterHttp } from "../../../lib/server/cluster_http.ts";
import { startManager } from "../../../lib/server/manager.ts";
import { newClient } from "../../consensus/net/helpers.ts";
import { freePort } from "../../../tools/harness/ports.ts";
import { eventually, serverOptions } from "../../support/real_time.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { RawKafkaClient } from "../../gateways/kafka/client.ts";

const TOKEN = "the secret of this cluster";
const DEADLINE_MS = 60_000;

export const newSalt = () => crypto.getRandomValues(new Uint8Array(16));

export class WholeCluster {
  readonly address = `127.0.0.1:${freePort()}`;
  readonly httpAddress = `127.0.0.1:${freePort()}`;
  readonly manager: ReturnType<typeof startManager>;
  readonly brokers: readonly Broker[];
  private readonly root = temporaryDirectory();
  private readonly clients = new Map<string, RpcClient>();
  private readonly stops: (() => unknown)[] = [];

  private constructor() {
    const access = new Access(true);
    const options = (name: string) => ({
      ...serverOptions(name),
      token: TOKEN,
      openToClients: true,
      disk: new DenoDisk(join(this.root, name)),
      // The timeout is long because no server fails here, and tests keep using the leader that they
      // have found.
      electionTimeoutMs: 3_000,
      onFatal: () => {},
    });
    const settings = {
      liveness: { intervalMs: 100, timeToDeadMs: 60_000, takeoverMs: 60_000 },
      maintenance: { replaceAfterMs: 600_000, rebalancing: "off" },
      groupRetentionMs: 0,
      maxPartitions: 100,
    } as const;
    const peers = [{ name: "m1", address: this.address }];
    const own = { ...options("m1"), listen: this.address, peers };
    this.manager = startManager(own, settings, access);
    const http = new ClusterHttp({
      process: this.manager.node.process,
      ready: this.manager.ready,
      access,
      listen: this.httpAddress,
      isShared: false,
      tls: null,
      hostNames: [],
      operations: true,
      managers: [this.address],
      maxConnections: 64,
    });
    this.stops.push(() => http.stop());
    this.brokers = ["b1", "b2", "b3"].map((name) => {
      const broker = startBroker({
        ...options(name),
        listen: "127.0.0.1:0",
        managers: [this.address],
        rack: "",
        segmentBytes: 1024 * 1024,
        autoCreatesTopics: true,
        logDirectory: "data",
        newRequestId: randomIdentity,
      });
      this.stops.push(() => broker.stop());
      return broker;
    });
    this.stops.push(() => this.manager.stop());
  }

  /** Starts a cluster with a topic `orders` of one partition. */
  static async start(): Promise<WholeCluster> {
    const cluster = new WholeCluster();
    await cluster.fill();
    return cluster;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.clients.values()) client.close();
    for (const stop of this.stops) await stop();
  }

  /** Returns a client that is logged in as this user, or an unauthenticated one for "". */
  client(user: string): RpcClient {
    const policy = clientPolicy("tester", user === "" ? undefined : userCredential(user, user));
    const client = this.clients.get(user) ?? newClient({ policy });
    this.clients.set(user, client);
    return client;
  }

  /** Sends a request to a server as a user. */
  ask<Request, Reply>(
    user: string,
    method: Method<Request, Reply>,
    request: Request,
    address = this.address,
  ): Promise<Reply> {
    return callMethod(this.client(user), address, method, request, DEADLINE_MS);
  }

  /** Returns a Kafka client that is logged in as this user. */
  async kafkaClient(user: string, address = this.leader().address): Promise<RawKafkaClient> {
    const client = await RawKafkaClient.connect(address);
    assertEquals(await client.logIn(user), 0);
    return client;
  }

  /** Creates a topic with one partition. */
  createTopic(name: string): Promise<unknown> {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    return this.ask("root", createTopicMethod, { requestId: name, name, partitions: 1, settings });
  }

  private async fill(): Promise<void> {
    const add = async (by: string, user: string, grants: readonly Grant[]) => {
      const request = { requestId: user, user, verifiers: verifiersOf(user, newSalt), grants };
      await this.ask(by, addUserMethod, request);
    };
    // The first user must be an administrator, because the cluster requires a login from then on.
    await add("", "root", [{ right: "admin", topics: "*" }]);
    await add("root", "alice", []);
    await eventually("the topic is made", () => this.createTopic("orders"));
    await eventually("its partition has a leader", () => this.leader());
    await eventually(
      "the brokers know the users",
      () => this.brokers.every(({ access }) => access.find("alice") !== null),
    );
  }

  /** Returns the broker that leads the partition of `orders`. */
  leader(): Broker {
    const leads = (broker: Broker) => broker.servedReplica("orders", 0)?.replica.status().readReady;
    return this.brokers.find(leads) ?? fail("no broker leads the partition");
  }
}

/** A keep-alive request from a worker of the group `mail`, which consumes `orders`. */
export const workerRequest = {
  group: "mail",
  worker: "w",
  client: "c",
  topics: ["orders"],
  partitionRefs: null,
  immediate: null,
  fromEnd: false,
  settings: UNCHANGED_SETTINGS,
  results: [],
  sequence: 0,
  maxJobs: 0,
  maxBytes: 0,
  leased: null,
  maxWaitMs: 0,
};

/** Creates the group `mail`, and returns its coordinator partition and the broker that leads it. */
export async function coordinatorOfMail(cluster: WholeCluster) {
  await cluster.ask("root", createCoordinatorTopicMethod, { topics: ["orders"] });
  const served = (broker: Broker) =>
    broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("mail"));
  const broker = await eventually(
    "the coordinator partition of the group has a leader",
    () => cluster.brokers.find((broker) => served(broker)?.replica.status().readReady),
  );
  const { raftGroupId, epoch } = served(broker)!;
  const coordinatorPartition = { raftGroupId, epoch };
  await cluster.ask(
    "root",
    workMethod,
    { ...coordinatorPartition, ...workerRequest },
    broker.address,
  );
  return { broker, coordinatorPartition };
}
