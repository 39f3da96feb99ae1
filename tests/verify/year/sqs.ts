/**
 * This module uses three SQS queues through the HTTP ports of all servers. Every message must arrive,
 * never early and never after its deletion. The FIFO queue must drop duplicates and keep each group
 * in order, and a message that is never deleted must move to the dead-letter queue.
 */

import { sleep } from "../../../lib/base/time/clock.ts";
import type { ActionName, Input, Output, SqsMessage } from "../../../lib/gateways/sqs/action.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { request } from "../../../lib/verify/sim/deployment/http.ts";
import { urlOf } from "../../gateways/sqs/requests.ts";
import { redriveTo } from "../../gateways/sqs/sqs_world.ts";
import { DAY_MS, type Site, TOLERANCE_MS, type Workload } from "./site.ts";

const [MAIL, FIFO, FAILED] = ["mail", "orders.fifo", "failed"];
/** The delays of a period's messages in the standard queue. The first message is never deleted. */
const DELAYS_SECONDS = [0, 0, 0, 0, 1, 900];
const FIFO_MESSAGES = 4;
const VISIBILITY_SECONDS = 1;
const DEDUPLICATION_MS = 300_000;
const TIMEOUT_MS = 8_000;

interface OpenMessage {
  /** The queue in which the message will be deleted. */
  readonly queue: string;
  readonly dueMs: number;
  /** A delay counts from the attempt that succeeds, which may follow an outage. */
  latestDueMs: number;
  wasReceived: boolean;
}

export class Sqs implements Workload {
  private readonly open = new Map<string, OpenMessage>();
  /** The messages that may arrive after their deletion, because a request was repeated or late. */
  private readonly repeatable = new Set<string>();

  constructor(private readonly site: Site, private readonly horizonMs: number) {}

  async start(application: ClientProcess): Promise<void> {
    const shared = {
      MessageRetentionPeriod: String((this.horizonMs + DAY_MS) / 1_000),
      VisibilityTimeout: String(VISIBILITY_SECONDS),
    };
    const queues = { [FAILED]: {}, [MAIL]: redriveTo(FAILED, 2), [FIFO]: { FifoQueue: "true" } };
    for (const [QueueName, own] of Object.entries(queues)) {
      await callSqs(application, "CreateQueue", { QueueName, Attributes: { ...shared, ...own } });
      this.site.watch(this.consume(application, QueueName));
    }
  }

  async work(period: number, _application: ClientProcess, visitor: ClientProcess): Promise<void> {
    await Promise.all(DELAYS_SECONDS.map(async (DelaySeconds, number) => {
      const MessageBody = `m${period}-${number}`;
      const message = this.add(MessageBody, number === 0 ? FAILED : MAIL, DelaySeconds * 1_000);
      const input = { QueueUrl: urlOf(MAIL), MessageBody, DelaySeconds };
      await callSqs(visitor, "SendMessage", input, () => this.repeatable.add(MessageBody));
      message.latestDueMs = this.site.nowMs + DelaySeconds * 1_000;
    }));
    for (let number = 0; number < FIFO_MESSAGES; number += 1) {
      const MessageBody = `f${period}-${number}`;
      const message = this.add(MessageBody, FIFO, 0);
      const ids = { MessageGroupId: `g${period}`, MessageDeduplicationId: MessageBody };
      const input = { QueueUrl: urlOf(FIFO), MessageBody, ...ids };
      // An outage lasts longer than the queue remembers an id.
      const beforeRepeat = () => {
        if (this.site.nowMs - message.dueMs > DEDUPLICATION_MS) this.repeatable.add(MessageBody);
      };
      await callSqs(visitor, "SendMessage", input, beforeRepeat);
      beforeRepeat();
      await callSqs(visitor, "SendMessage", input, beforeRepeat);
    }
  }

  missing(): string[] {
    const due = [...this.open].filter(([, { latestDueMs }]) => latestDueMs <= this.site.nowMs);
    return due.map(([body]) => `the SQS message ${body}`);
  }

  private add(body: string, queue: string, delayMs: number): OpenMessage {
    const dueMs = this.site.nowMs + delayMs;
    const message = { queue, dueMs, latestDueMs: dueMs, wasReceived: false };
    this.open.set(body, message);
    this.site.count("SQS messages");
    return message;
  }

  private async consume(program: ClientProcess, queue: string): Promise<never> {
    const input = { QueueUrl: urlOf(queue), MaxNumberOfMessages: 10, WaitTimeSeconds: 5 };
    for (;;) {
      const requestedMs = this.site.nowMs;
      const { Messages = [] } = await callSqs(program, "ReceiveMessage", input);
      const times = { requestedMs, receivedMs: this.site.nowMs };
      for (const message of Messages) await this.receive(program, queue, message, times);
    }
  }

  private async receive(
    program: ClientProcess,
    queue: string,
    received: SqsMessage,
    { requestedMs, receivedMs }: { requestedMs: number; receivedMs: number },
  ) {
    const { site } = this;
    const { Body, ReceiptHandle } = received;
    const message = this.open.get(Body);
    if (message === undefined) {
      site.require(this.repeatable.has(Body), `the SQS message ${Body} arrived after its deletion`);
    } else {
      site.require(message.dueMs - site.nowMs <= TOLERANCE_MS, `the SQS message ${Body} was early`);
      const next = [...this.open].find(([, one]) => one.queue === FIFO && !one.wasReceived);
      const isInOrder = queue !== FIFO || message.wasReceived || next?.[0] === Body;
      site.require(isInOrder, `the SQS message ${Body} overtook ${next?.[0]}`);
      message.wasReceived = true;
      if (queue === MAIL && message.queue === FAILED) return;
    }
    try {
      await callSqs(program, "DeleteMessage", { QueueUrl: urlOf(queue), ReceiptHandle });
    } catch (thrown) {
      if (queue !== FIFO || !String(thrown).includes("The receipt handle has expired")) {
        throw thrown;
      }
      // The visibility timeout cannot have begun before the message was both sent and requested.
      const elapsedMs = site.nowMs - Math.max(requestedMs, message?.dueMs ?? 0);
      const mayHaveExpired = elapsedMs >= VISIBILITY_SECONDS * 1_000;
      site.require(mayHaveExpired, `the receipt handle of the SQS message ${Body} expired early`);
      // The message stays open, because the queue must deliver it again.
      return;
    }
    // A deletion after the visibility timeout may have no effect.
    const isLate = site.nowMs - receivedMs > VISIBILITY_SECONDS * 500;
    if (isLate) this.repeatable.add(Body);
    this.open.delete(Body);
  }
}

/** Runs an action at a random server. Like an SDK, it repeats it after a failure of the server. */
export async function callSqs<Name extends ActionName>(
  { sockets, clock, random, deployment }: ClientProcess,
  action: Name,
  input: Input<Name>,
  onRepeat: () => void = () => {},
): Promise<Output<Name>> {
  const headers = { "x-amz-target": `AmazonSQS.${action}` };
  for (let isRepeated = false;; isRepeated = true) {
    const { address } = random.pick(deployment.machines);
    const answer = request(sockets, address, "POST /", JSON.stringify(input), headers);
    const { promise: timeout, resolve } = Promise.withResolvers<null>();
    const timer = clock.after(TIMEOUT_MS, () => resolve(null));
    const response = await Promise.race([answer.catch(() => null), timeout]);
    timer.cancel();
    if (response?.status === 200) return JSON.parse(response.text);
    const wasDeleted = action === "DeleteQueue" && response?.text.includes("QueueDoesNotExist");
    if (wasDeleted && isRepeated) return {} as Output<Name>;
    if (response !== null && response.status < 500) throw new Error(`${action}: ${response.text}`);
    onRepeat();
    await sleep(clock, 200);
  }
}
