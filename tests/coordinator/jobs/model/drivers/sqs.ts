/** This module drives a queue through Amazon SQS's API, in the JSON dialect. */

import { sleep } from "../../../../../lib/base/time/clock.ts";
import type {
  ActionName,
  Input,
  Output,
  SqsMessage,
} from "../../../../../lib/gateways/sqs/action.ts";
import { receiptOf } from "../../../../../lib/gateways/sqs/actions/identifiers.ts";
import { request } from "../../../../../lib/verify/sim/deployment/http.ts";
import type { Counts, JobRequest, Outcome, Settings } from "../model/history.ts";
import {
  addressOf,
  bodyOf,
  type Driver,
  type DriverContext,
  type Handler,
  REFUSED,
  type Sent,
  type WorkerOptions,
} from "./driver.ts";
import { inTime, type LeasedJob, poll, POLL_MS, RETRY_MS } from "./polling.ts";

const MAX_TRIES = 40;
const MAX_BATCH = 10;
const MAX_DELAY_MS = 900_000;
/** The visibility timeout of every queue, which is the length of a lease. */
export const VISIBILITY_MS = 3_000;

class Refusal extends Error {}

export class SqsDriver implements Driver {
  readonly mayPrefetch = false;
  readonly operator = null;
  private readonly isFifo: boolean;
  private readonly QueueUrl: string;

  constructor(private readonly context: DriverContext) {
    this.isFifo = context.names.topic.endsWith(".fifo");
    this.QueueUrl = `http://sqs/000000000000/${context.names.topic}`;
  }

  adaptJob(job: JobRequest): JobRequest {
    const plain = { ...job, ttlMs: null, priority: "normal" } as const;
    if (this.isFifo) return { ...plain, id: job.name, key: job.key ?? job.name, delayMs: 0 };
    return { ...plain, id: null, delayMs: wholeSeconds(job.delayMs) };
  }

  /** A worker can only delete a message or choose when it returns, and every receive counts. */
  adaptOutcome({ kind, delayMs = 0 }: Outcome): Outcome {
    return kind === "done" ? { kind } : { kind: "retry", delayMs: wholeSeconds(delayMs) };
  }

  /** Sends a request to a random server. Rejects with a `Refusal` if it had no effect. */
  private async call<Name extends ActionName>(action: Name, input: Input<Name>) {
    const { program: { sockets, random, clock }, addresses } = this.context;
    const headers = { "x-amz-target": `AmazonSQS.${action}` };
    const json = JSON.stringify(input);
    const response = request(sockets, random.pick(addresses), "POST /", json, headers);
    const waitMs = action === "ReceiveMessage" ? POLL_MS : 0;
    const { status, text } = await inTime(clock, response, waitMs);
    if (status === 200) return JSON.parse(text || "{}") as Output<Name>;
    // Frameworks stop on other errors, so a failover must show as a 503.
    throw new (status === 503 ? Error : Refusal)(`${action} failed with ${status}: ${text}`);
  }

  /** Repeats an idempotent request until a server accepts or refuses it. */
  private async repeat<Name extends ActionName>(action: Name, input: Input<Name>) {
    for (let tries = 1;; tries += 1) {
      try {
        return await this.call(action, input);
      } catch (thrown) {
        if (thrown instanceof Refusal || tries === MAX_TRIES) throw thrown;
        await sleep(this.context.program.clock, RETRY_MS);
      }
    }
  }

  /** Declares the existing topic as a queue. */
  async createQueue({ retries, hasDeadLetters }: Settings): Promise<void> {
    const { topic, deadLetters } = this.context.names;
    const deadLetterTargetArn = `arn:aws:sqs:us-east-1:000000000000:${deadLetters}`;
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn, maxReceiveCount: retries + 1 });
    const Attributes = {
      VisibilityTimeout: String(VISIBILITY_MS / 1_000),
      ...this.isFifo && { FifoQueue: "true" },
      ...hasDeadLetters && { RedrivePolicy },
    };
    await this.repeat("CreateQueue", { QueueName: topic, Attributes });
  }

  async send(job: JobRequest): Promise<Sent> {
    const input = {
      ...{ QueueUrl: this.QueueUrl, MessageBody: bodyOf(job), DelaySeconds: job.delayMs / 1_000 },
      ...job.key !== null && { MessageGroupId: job.key },
      ...job.id !== null && { MessageDeduplicationId: job.id },
    };
    try {
      // Only a FIFO queue detects a repeated request.
      await (this.isFifo ? this.repeat("SendMessage", input) : this.call("SendMessage", input));
      return { result: "stored", address: null };
    } catch (thrown) {
      if (thrown instanceof Refusal) return REFUSED;
      throw thrown;
    }
  }

  /** A batch of a FIFO queue may hold several jobs of one key, so each slot polls on its own. */
  async work(options: WorkerOptions, handle: Handler): Promise<void> {
    const { clock } = this.context.program;
    const [loops, concurrency] = this.isFifo ? [options.concurrency, 1] : [1, options.concurrency];
    await Promise.all(Array.from(
      { length: loops },
      () => poll(clock, { ...options, concurrency }, handle, (max) => this.receive(max)),
    ));
  }

  private async receive(max: number): Promise<LeasedJob[]> {
    const response = await this.call("ReceiveMessage", {
      QueueUrl: this.QueueUrl,
      MaxNumberOfMessages: Math.min(max, MAX_BATCH),
      WaitTimeSeconds: POLL_MS / 1_000,
      MessageSystemAttributeNames: ["ApproximateReceiveCount"],
    }).catch(async (thrown) => {
      if (thrown instanceof Refusal) throw thrown;
      await sleep(this.context.program.clock, RETRY_MS);
    });
    return response?.Messages?.map((message) => this.leasedJobOf(message)) ?? [];
  }

  private leasedJobOf({ Body, ReceiptHandle, Attributes }: SqsMessage): LeasedJob {
    const { names, partitionOf } = this.context;
    // The API has no addresses, but its receipt handles contain them.
    const { partitionId, offset } = receiptOf(names.topic, ReceiptHandle);
    const target = { QueueUrl: this.QueueUrl, ReceiptHandle };
    const hide = (forMs: number) =>
      this.repeat("ChangeMessageVisibility", { ...target, VisibilityTimeout: forMs / 1_000 });
    return {
      body: Body,
      address: addressOf(names, partitionOf(partitionId), offset),
      attempt: Number(Attributes!.ApproximateReceiveCount),
      leaseMs: VISIBILITY_MS,
      renew: () =>
        hide(VISIBILITY_MS).then(() => VISIBILITY_MS, (thrown) => {
          if (thrown instanceof Refusal) return null;
          throw thrown;
        }),
      report: async ({ kind, delayMs }) => {
        await (kind === "done" ? this.repeat("DeleteMessage", target) : hide(delayMs!));
        return "accepted";
      },
    };
  }

  async counts(): Promise<Record<string, Counts>> {
    const input = { QueueUrl: this.QueueUrl, AttributeNames: ["All"] };
    const { Attributes } = await this.repeat("GetQueueAttributes", input);
    const [visible, running, delayed] = ["", "NotVisible", "Delayed"]
      .map((suffix) => Number(Attributes![`ApproximateNumberOfMessages${suffix}`]));
    return { GetQueueAttributes: { open: visible + running + delayed, running, delayed } };
  }
}

function wholeSeconds(timeMs: number): number {
  return Math.ceil(Math.min(timeMs, MAX_DELAY_MS) / 1_000) * 1_000;
}
