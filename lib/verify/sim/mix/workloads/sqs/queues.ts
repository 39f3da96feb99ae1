/** This module performs the operations of the workload `sqs`, and records what they return. */

import type { Call } from "../../history.ts";
import { recordDeletion, setRetention } from "../../operator/topics.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import {
  type Attributes,
  type Delivery,
  MIN_RETENTION_MS,
  type Receive,
  type Records,
  type SentMessage,
  type Settings,
} from "./records.ts";
import { arnOf, callSqs, type SqsOptions, urlOf } from "./sdk.ts";

/** A server responds to every request but a receive within ten seconds. */
const TIMEOUT_MS = 12_000;
/** The time for which a FIFO queue remembers a deduplication id. */
const DEDUPLICATION_MS = 300_000;
const MOVE_POLL_MS = 700;
const MOVE_POLLS = 20;

export interface Send {
  readonly count: number;
  /** The message group in a FIFO queue. */
  readonly group: string;
  readonly delaySeconds: number;
}

export class Queues {
  private receives = 0;

  constructor(
    private readonly world: MixWorld,
    private readonly settings: Settings,
    private readonly records: Records,
  ) {}

  /** Creates a queue with its first attributes, as frameworks do whenever they miss it. */
  create(session: Session, queue: string): Promise<Call> {
    const { attributes } = this.settings;
    const retentionMs = Math.max(MIN_RETENTION_MS, attributes.retentionMs);
    const details = queue === this.settings.queue ? { ...attributes, retentionMs } : {};
    const { RedrivePolicy, ...others } = this.wireAttributes(queue, details);
    const Attributes = {
      ...others,
      ...RedrivePolicy && { RedrivePolicy },
      ...this.settings.isFifo && { FifoQueue: "true" },
    };
    const options = optionsOf("create_queue", queue, "admin", { ...details });
    return callSqs(session, "CreateQueue", options, () => ({ QueueName: queue, Attributes }));
  }

  setAttributes(session: Session, attributes: Attributes, altersTopic = false): Promise<Call> {
    const { queue } = this.settings;
    const { retentionMs = Infinity } = attributes;
    if (altersTopic || retentionMs < MIN_RETENTION_MS) {
      return setRetention(this.world, queue, { retentionMs });
    }
    const input = { QueueUrl: urlOf(queue), Attributes: this.wireAttributes(queue, attributes) };
    const options = optionsOf("set_queue_attributes", queue, "admin", { ...attributes });
    return callSqs(session, "SetQueueAttributes", options, () => input);
  }

  delete(session: Session, queue: string): Promise<Call> {
    return callSqs(session, "DeleteQueue", optionsOf("delete_topic", queue, "admin"), (call) => {
      recordDeletion(this.world, queue, call);
      return { QueueUrl: urlOf(queue) };
    });
  }

  purge(session: Session, queue: string): Promise<Call> {
    const input = { QueueUrl: urlOf(queue) };
    return callSqs(session, "PurgeQueue", optionsOf("purge", queue, "admin"), () => input);
  }

  /** Resolves with the numbers of visible, hidden and delayed messages, or with null. */
  async counts(session: Session, queue: string): Promise<number[] | null> {
    const input = { QueueUrl: urlOf(queue), AttributeNames: ["All"] };
    const options = optionsOf("count", queue, null);
    const { value } = await callSqs(session, "GetQueueAttributes", options, () => input);
    if (value === undefined) this.world.judge.excuse("failed_read");
    return value === undefined ? null : ["", "NotVisible", "Delayed"]
      .map((suffix) => Number(value.Attributes![`ApproximateNumberOfMessages${suffix}`]));
  }

  async send(session: Session, queue: string, send: Send): Promise<[Call, SentMessage[]]> {
    const { world, records, settings: { isFifo } } = this;
    const DelaySeconds = isFifo ? 0 : send.delaySeconds;
    const sent: SentMessage[] = [];
    const failures = new Map<SentMessage, Call["outcome"]>();
    const entryOf = (whole: Call): Entry => {
      const call = {
        startMs: whole.startMs,
        get effectUntilMs() {
          return whole.effectUntilMs;
        },
        get outcome() {
          return failures.get(one) ?? whole.outcome;
        },
      };
      const message = world.messages.create(queue, call, { key: isFifo ? send.group : null });
      // This stays until the call has ended, because its process may die between two attempts.
      message.mayRepeat = "sqs_repeated_send";
      const one: SentMessage = { message, delayMs: 1_000 * DelaySeconds, id: null };
      sent.push(one);
      records.sent.push(one);
      const fifo = { MessageGroupId: send.group, MessageDeduplicationId: message.id };
      return { Id: message.id, MessageBody: message.body, ...isFifo ? fifo : { DelaySeconds } };
    };
    const call = await callSqs(
      session,
      "SendMessageBatch",
      optionsOf("send", queue, "produce"),
      (whole) => ({
        QueueUrl: urlOf(queue),
        Entries: Array.from({ length: send.count }, () => entryOf(whole)),
      }),
    );
    for (const one of sent) {
      one.id = call.value?.Successful?.find(({ Id }) => Id === one.message.id)?.MessageId ?? null;
      if (one.id !== null) world.operations.add("acknowledged");
      const failure = call.value?.Failed?.find(({ Id }) => Id === one.message.id);
      const isRefused = failure?.SenderFault && call.attempts.length === 1;
      if (failure !== undefined) failures.set(one, isRefused ? "refused" : "unknown");
      if (call.attempts.length === 1) one.message.mayRepeat = null;
      else if (isFifo && call.endMs - call.startMs < DEDUPLICATION_MS) {
        one.message.mayRepeat = world.history.excuseForForgottenId(queue, call);
      }
    }
    return [call, sent];
  }

  async receive(session: Session, queue: string, receive: Receive): Promise<[Call, Delivery[]]> {
    const { max, waitSeconds, visibilitySeconds, patienceMs } = receive;
    const { world, records, settings: { isFifo } } = this;
    const timeoutMs = 1_000 * waitSeconds + patienceMs;
    const visibilityMs = 1_000 * visibilitySeconds;
    const options = { ...optionsOf("receive", queue, "consume", { visibilityMs }), timeoutMs };
    const call = await callSqs(session, "ReceiveMessage", options, () => ({
      QueueUrl: urlOf(queue),
      MaxNumberOfMessages: max,
      WaitTimeSeconds: waitSeconds,
      VisibilityTimeout: visibilitySeconds,
      MessageSystemAttributeNames: ["ApproximateReceiveCount"],
      ...isFifo && { ReceiveRequestAttemptId: `r${this.receives += 1}` },
    }));
    const deliveries = (call.value?.Messages ?? []).map((received, position): Delivery => ({
      queue,
      id: received.MessageId,
      message: world.messages.identify(received.Body),
      handle: received.ReceiptHandle,
      receiveCount: Number(received.Attributes!.ApproximateReceiveCount),
      visibilityMs,
      receive: call,
      position,
      deletions: [],
      changes: [],
    }));
    for (const _ of deliveries) world.operations.add("reads");
    records.deliveries.push(...deliveries);
    return [call, deliveries];
  }

  deleteMessage(session: Session, { queue, handle, deletions }: Delivery): Promise<Call> {
    return callSqs(session, "DeleteMessage", optionsOf("finish", queue, "consume"), (call) => {
      deletions.push(call);
      return { QueueUrl: urlOf(queue), ReceiptHandle: handle };
    });
  }

  changeVisibility(session: Session, delivery: Delivery, seconds: number): Promise<Call> {
    const { queue, handle, changes } = delivery;
    const options = optionsOf("change_visibility", queue, "consume");
    return callSqs(session, "ChangeMessageVisibility", options, (call) => {
      changes.push({ call, visibilityMs: 1_000 * seconds });
      return { QueueUrl: urlOf(queue), ReceiptHandle: handle, VisibilityTimeout: seconds };
    });
  }

  /** Moves the dead letters back, and watches the task for a while. It may be cancelled meanwhile. */
  async move(session: Session, perSecond: number, cancelAfterMs: number | null): Promise<Call> {
    const { queue, deadLetters } = this.settings;
    const SourceArn = arnOf(deadLetters);
    const options = (kind: string) =>
      optionsOf(kind, deadLetters, "consume", { destination: queue });
    const start = await callSqs(session, "StartMessageMoveTask", options("move"), () => ({
      SourceArn,
      DestinationArn: arnOf(queue),
      MaxNumberOfMessagesPerSecond: perSecond,
    }));
    if (start.value === undefined) return start;
    if (cancelAfterMs !== null) {
      const { TaskHandle } = start.value;
      await session.sleep(cancelAfterMs);
      await callSqs(
        session,
        "CancelMessageMoveTask",
        options("cancel_move"),
        () => ({ TaskHandle }),
      );
      return start;
    }
    for (let polls = 0; polls < MOVE_POLLS; polls += 1) {
      await session.sleep(MOVE_POLL_MS);
      const listing = optionsOf("list_moves", deadLetters, null);
      const list = await callSqs(session, "ListMessageMoveTasks", listing, () => ({ SourceArn }));
      const status = list.value?.Results?.[0]?.Status;
      if (status === "COMPLETED") {
        this.records.completedMoves.push({ startMs: start.startMs, seenMs: list.endMs });
      }
      if (status !== "RUNNING") break;
    }
    return start;
  }

  private wireAttributes(queue: string, attributes: Attributes): Record<string, string> {
    const { retentionMs, maxReceiveCount } = attributes;
    if (retentionMs !== undefined) this.world.messages.addCleanup(queue, { retentionMs });
    const policy = { deadLetterTargetArn: arnOf(this.settings.deadLetters), maxReceiveCount };
    return {
      ...retentionMs !== undefined && { MessageRetentionPeriod: `${retentionMs / 1_000}` },
      ...maxReceiveCount !== undefined &&
        { RedrivePolicy: maxReceiveCount === 0 ? "" : JSON.stringify(policy) },
    };
  }
}

type Entry = { Id: string; MessageBody: string };

function optionsOf(
  kind: string,
  queue: string,
  permission: SqsOptions["permission"],
  details: Call["details"] = {},
): SqsOptions {
  return { kind, queue, permission, timeoutMs: TIMEOUT_MS, details };
}
