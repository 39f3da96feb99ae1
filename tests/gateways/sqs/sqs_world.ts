/** This module runs two SQS endpoints in front of a simulated cluster on virtual time. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import type { ActionName, Input, Output, SqsMessage } from "../../../lib/gateways/sqs/action.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { jsonRequest, outcomeOf, urlOf } from "./requests.ts";

export function arnOf(queue: string): string {
  return `arn:aws:sqs:us-east-1:000000000000:${queue}`;
}

export function redriveTo(queue: string, maxReceiveCount: number | string = 1) {
  return { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arnOf(queue), maxReceiveCount }) };
}

/** The SQS API of one server. */
export class Endpoint {
  private readonly api: ClusterApi;

  constructor(readonly cluster: VirtualCluster, broker: number) {
    const { brokers, managers } = cluster.deployment;
    this.api = new ClusterApi({
      process: brokers[broker].server!,
      access: new Access(true),
      managers: managers.map(({ address }) => address),
      hostNames: [],
      operations: false,
    });
  }

  /** Runs an action that must succeed. */
  async ok<Name extends ActionName>(
    action: Name,
    input: Input<Name>,
    more: Partial<HttpRequest> = {},
  ): Promise<Output<Name>> {
    const request = jsonRequest(action, input as object);
    const headers = { ...request.headers, ...more.headers };
    const { status, body } = await this.api.handle({ ...request, ...more, headers });
    assertEquals(status, 200, `${action}: ${body}`);
    return JSON.parse(body);
  }

  /** Runs an action and returns its status and code, without the code's legacy prefix. */
  async outcome<Name extends ActionName>(action: Name, input: Input<Name>): Promise<string> {
    const response = await this.api.handle(jsonRequest(action, input as object));
    return outcomeOf(response).replace("AWS.SimpleQueueService.", "");
  }

  /** Creates a queue and returns its URL. */
  async create(name: string, attributes: Record<string, string> = {}): Promise<string> {
    const Attributes = name.endsWith(".fifo") ? { FifoQueue: "true", ...attributes } : attributes;
    const { QueueUrl } = await this.ok("CreateQueue", { QueueName: name, Attributes });
    assertEquals(QueueUrl, urlOf(name));
    return QueueUrl;
  }

  async attributes(QueueUrl: string): Promise<Readonly<Record<string, string>>> {
    return (await this.ok("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes!;
  }

  /** Receives up to ten messages with all their attributes, and waits a second for the first. */
  async receive(
    QueueUrl: string,
    more: Partial<Input<"ReceiveMessage">> = {},
  ): Promise<readonly SqsMessage[]> {
    const all = { AttributeNames: ["All"], MessageAttributeNames: ["All"] };
    const input = { QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 1, ...all, ...more };
    return (await this.ok("ReceiveMessage", input)).Messages ?? [];
  }

  async bodies(QueueUrl: string, more: Partial<Input<"ReceiveMessage">> = {}): Promise<string[]> {
    return (await this.receive(QueueUrl, more)).map(({ Body }) => Body);
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.cluster.program.clock, delayMs);
  }
}

/** Declares a test on a new cluster. */
export function sqsTest(
  name: string,
  test: (sqs: Endpoint, other: Endpoint) => Promise<void>,
): void {
  Deno.test(`sqs: ${name}`, async () => {
    const cluster = await VirtualCluster.start(1, { managers: 1, segmentBytes: 2 ** 22 });
    await cluster.settle(test(new Endpoint(cluster, 0), new Endpoint(cluster, 1)), 900_000);
  });
}
