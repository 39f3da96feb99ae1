/** This module runs SQS queues in a whole cluster on virtual time, without the HTTP layer. */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { Client } from "../../../lib/client/client.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import {
  type QueueSettings,
  type ReceivedMessage,
  type ReceiveOptions,
  SqsQueue,
} from "../../../lib/client/jobs/sqs_queue.ts";
import { CoordinatorPartition } from "../../../lib/coordinator/coordinator_partition.ts";
import { COORDINATOR_TOPIC, sqsGroupOf } from "../../../lib/protocol/mod.ts";
import {
  configureTopicMethod,
  SQS_OPTION_PREFIX,
} from "../../../lib/protocol/topics/topic_options.ts";
import { World } from "../../support/backup_world.ts";

export const HOUR_MS = 3_600_000;

const serverClients = new WeakMap<World, Client>();

/** Returns a client that uses the connections of a manager, as the manager's HTTP API does. */
function serverClientOf(world: World): Client {
  const { deployment, random } = world.cluster;
  const { caller, options: { clock } } = deployment.managers[0].server!;
  const bootstrap = deployment.peers.map(({ address }) => address);
  const { newRequestId } = world.client;
  const client = serverClients.get(world) ??
    Client.unconnected({ bootstrap, caller, clock, random: random.fork(), newRequestId });
  serverClients.set(world, client);
  return client;
}

export class TestQueue {
  readonly sqs: SqsQueue;
  readonly settings: QueueSettings;

  constructor(readonly world: World, readonly name: string, more: Partial<QueueSettings> = {}) {
    this.settings = { name, isFifo: false, retentionMs: 0, redrive: null, ...more };
    this.sqs = new SqsQueue(serverClientOf(world), this.settings);
  }

  static async create(world: World, name: string, more: Partial<QueueSettings> = {}) {
    await world.settle(world.client.createTopic(name, { partitions: 1, untilDone: true }));
    const queue = new TestQueue(world, name, more);
    const { retentionMs, redrive } = queue.settings;
    const policy = redrive && JSON.stringify({
      deadLetterTargetArn: `arn:aws:sqs:us-east-1:0:${redrive.queue}`,
      maxReceiveCount: redrive.maxReceiveCount,
    });
    const options = [{ name: `${SQS_OPTION_PREFIX}RedrivePolicy`, value: policy }];
    const request = {
      requestId: `attributes-${world.client.newRequestId()}`,
      name,
      retentionBytes: null,
      retentionMs,
      options,
    };
    await world.settle(world.client.managers.request(configureTopicMethod, request, 5_000));
    await world.settle(queue.sqs.configure());
    return queue;
  }

  /** Starts a cluster with one queue. */
  static async start(more: Partial<QueueSettings> = {}, seed = 1): Promise<TestQueue> {
    return await TestQueue.create(await World.start(seed), "mail", more);
  }

  /** Sends messages one by one. The first character of each is its message group. */
  async send(...bodies: readonly string[]): Promise<void> {
    const { world } = this;
    for (const body of bodies) {
      await world.settle(world.client.enqueue(this.name, body, { key: body[0] }));
    }
  }

  poll(options: Partial<ReceiveOptions> = {}): Promise<ReceivedMessage[]> {
    return this.sqs.receive({ maxMessages: 10, visibilityMs: HOUR_MS, waitMs: 0, ...options });
  }

  receive(options: Partial<ReceiveOptions> = {}): Promise<ReceivedMessage[]> {
    return this.world.settle(this.poll(options));
  }

  async bodies(options: Partial<ReceiveOptions> = {}): Promise<string[]> {
    return bodiesOf(await this.receive(options));
  }

  delete(...messages: readonly ReceivedMessage[]) {
    return this.world.settle(this.sqs.delete(messages.map(({ receipt }) => receipt)));
  }

  hide(visibilityMs: number, ...messages: readonly ReceivedMessage[]) {
    const changes = messages.map(({ receipt }) => ({ receipt, visibilityMs }));
    return this.world.settle(this.sqs.changeVisibility(changes));
  }

  /** Returns the numbers of visible, hidden and delayed messages. */
  async counts(): Promise<number[]> {
    const { visible, inFlight, delayed } = await this.world.settle(this.sqs.counts());
    return [visible, inFlight, delayed];
  }

  /** Returns the broker that coordinates the queue, and its replica of the coordinator partition. */
  coordinator() {
    const number = coordinatorPartitionOf(sqsGroupOf(this.name));
    for (const broker of this.world.cluster.deployment.brokers) {
      const served = broker.running && broker.broker?.servedReplica(COORDINATOR_TOPIC, number);
      if (served instanceof CoordinatorPartition && served.replica.isLeader) {
        return { broker, served };
      }
    }
    throw new Error("the queue has no coordinator");
  }

  /** Kills the coordinator, and starts it again once another broker has taken over. */
  async failOver(): Promise<void> {
    const { broker } = this.coordinator();
    broker.stop("kill");
    await this.world.cluster.run(2_000);
    broker.start();
    await this.world.cluster.run(1_000);
  }
}

export function bodiesOf(messages: readonly ReceivedMessage[]): string[] {
  return messages.map(({ value }) => textOf(value!));
}
