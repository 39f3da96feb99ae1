/**
 * This module provides a cluster on virtual time with a topic `t`, for tests of the group `g`
 * across brokers and failovers.
 */

import { raftGroupName } from "../../../lib/broker/replicas/replica_manifest.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import type { ApiName, KafkaRequestInput } from "../../../lib/gateways/kafka/messages/mod.ts";
import { RemoteConnection } from "../../../lib/gateways/kafka/remote/connection.ts";
import {
  alterTopicMethod,
  COORDINATOR_TOPIC,
  createCoordinatorTopicMethod,
  deleteTopicMethod,
} from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const REQUEST_MS = 20_000;

export class GroupCluster {
  private constructor(readonly time: VirtualCluster) {}

  static async start(partitions: number, maxLevel?: number): Promise<GroupCluster> {
    const cluster = new GroupCluster(await VirtualCluster.start(1, { managers: 1 }, maxLevel));
    await cluster.createTopic(partitions);
    const { time, client } = cluster;
    await time.settle(
      client.managers.request(createCoordinatorTopicMethod, { topics: ["t"] }, REQUEST_MS),
    );
    await time.run(2_000);
    return cluster;
  }

  get client(): VirtualCluster["program"]["client"] {
    return this.time.program.client;
  }

  async createTopic(partitions: number): Promise<void> {
    await this.time.settle(this.time.createTopic("t", partitions, this.client.newRequestId()));
  }

  async deleteTopic(): Promise<void> {
    const request = { requestId: this.client.newRequestId(), name: "t" };
    await this.time.settle(this.client.managers.request(deleteTopicMethod, request, REQUEST_MS));
  }

  async growTopic(partitions: number): Promise<void> {
    const request = {
      requestId: this.client.newRequestId(),
      name: "t",
      partitions,
      retentionBytes: null,
      retentionMs: null,
    };
    await this.time.settle(this.client.managers.request(alterTopicMethod, request, REQUEST_MS));
  }

  async produce(partition: number, value: string): Promise<void> {
    await this.time.settle(this.client.refresh());
    await this.time.settle(this.client.producer().send("t", { value, partition }));
  }

  /** Kills the group's coordinator, and waits until its broker is back. */
  async failOver(): Promise<void> {
    this.time.deployment.crash(this.coordinator.machine, "kill", 1_000);
    await this.time.run(3_000);
  }

  /** The leader of the group's coordinator partition. */
  get coordinator() {
    const { deployment } = this.time;
    const partition =
      deployment.metadata!.topics.get(COORDINATOR_TOPIC)!.partitions[coordinatorPartitionOf("g")];
    return deployment.leader(raftGroupName(partition))!;
  }

  connect(broker: number): Promise<RemoteConnection> {
    const { time } = this;
    const { sockets, clock } = time.program;
    const { address } = time.deployment.brokers[broker];
    return time.settle(RemoteConnection.open(address, sockets, clock, REQUEST_MS));
  }

  /** Sends one Kafka request to a broker on a new connection. */
  async kafka<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
    broker = 0,
  ) {
    const connection = await this.connect(broker);
    const response = await this.time.settle(connection.call(name, version, request));
    connection.close();
    return response;
  }
}
