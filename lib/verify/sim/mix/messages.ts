/**
 * This module keeps the ledger of the messages and jobs that clients send, whatever their workload
 * and front end. Workloads can share a topic because each can identify any message by its body. The
 * audit checks that every topic holds each acknowledged message once, and no refused one.
 */

import { displayText } from "../../../base/encoding/bytes.ts";
import type { PartitionContent } from "../deployment/clients.ts";
import type { Clocks } from "./clocks.ts";
import type { ExcuseName } from "./excuses.ts";
import type { Call, History } from "./history.ts";
import type { Judge } from "./judge.ts";
import type { TopicPlan } from "./plan.ts";
import type { Session } from "./session.ts";

/** The allowance for the drift of clocks when an age is compared with a retention time. */
const AGE_TOLERANCE_MS = 2_000;

export interface Message {
  /** A name that is unique in the run, such as `m17`. */
  readonly id: string;
  readonly topic: string;
  readonly key: string | null;
  /** The JSON of an object with the fields `id` and `data`, padded to the requested size. */
  readonly body: string;
  /** What the sender wants the receiver to do with it. */
  readonly data: unknown;
  /** The producer whose acknowledged messages stay in order, or null if there is no such promise. */
  readonly sender: string | null;
  /** The call that sent it. A part of a batch may have an outcome of its own. */
  readonly call: Pick<Call, "startMs" | "effectUntilMs" | "outcome">;
  /** The address in the acknowledgement, if the front end reports one. */
  address: { readonly partition: number; readonly offset: number } | null;
  /** Whether it was refused because another job has its id. */
  isDuplicate?: boolean;
  /** The reason why it may be stored twice, such as a retry without an id. */
  mayRepeat: ExcuseName | null;
  /** The reason why it may be missing although it was acknowledged, such as a duplicate job id. */
  mayBeMissing: ExcuseName | null;
}

export type MessageOptions = Partial<Pick<Message, "key" | "data" | "sender">> & {
  readonly bytes?: number;
};

/** The outcome of one message of a call, which its sender updates. */
export type Sending = { -readonly [Field in keyof Message["call"]]: Message["call"][Field] };

/** The settings under which a topic deletes messages. */
export type Cleanup = Pick<TopicPlan, "retentionBytes" | "retentionMs" | "untilDone" | "compact">;

/** What a partition holds at the end of a run. */
type StoredPartition = PartitionContent<Message | null>;

interface LedgerContext {
  readonly history: History;
  readonly judge: Judge;
  readonly clocks: Clocks;
  readonly nowMs: number;
}

export class MessageLedger {
  /** The time from a jump of all clocks until most servers have stopped without noticing it. */
  unnoticedJump: { readonly fromMs: number; readonly toMs: number } | null = null;
  /** The number of messages that the audit has read. */
  scanned = 0;
  private readonly messages = new Map<string, Message>();
  /** Every cleanup policy that each topic may have had. */
  private readonly cleanups = new Map<string, Cleanup[]>();

  constructor(
    private readonly world: LedgerContext,
    private readonly topics: readonly TopicPlan[],
  ) {
    for (const topic of topics) this.addCleanup(topic.name, topic);
  }

  /** Records a message that `call` is about to send. */
  create(topic: string, call: Message["call"], options: MessageOptions = {}): Message {
    const { key = null, data = null, sender = null, bytes = 0 } = options;
    const id = `m${this.messages.size + 1}`;
    const unpadded = JSON.stringify({ id, data });
    const padding = "x".repeat(Math.max(0, bytes - unpadded.length));
    const body = padding === "" ? unpadded : JSON.stringify({ id, data, padding });
    const open = { address: null, mayRepeat: null, mayBeMissing: null };
    const message = { id, topic, key, body, data, sender, call, ...open };
    this.messages.set(id, message);
    return message;
  }

  /** Returns the message with this body, or null if the ledger has not created it. */
  identify(body: string | Uint8Array | null): Message | null {
    const text = body instanceof Uint8Array ? displayText(body.subarray(0, 20)) : body ?? "";
    return this.messages.get(/^\{"id":"(m\d+)"/.exec(text)?.[1] ?? "") ?? null;
  }

  sentTo(topic: string): Message[] {
    return [...this.messages.values()].filter((message) => message.topic === topic);
  }

  /** Records that a topic may delete messages under these settings from now on. */
  addCleanup(topic: string, cleanup: Cleanup): void {
    this.cleanups.getOrInsert(topic, []).push(cleanup);
  }

  /**
   * Returns the reason why a message may be gone by now without any group having finished it, or
   * null if it must still exist.
   */
  excuseForLoss(message: Message): ExcuseName | null {
    const isReplaced = () => this.successorsOf(message).length > 0;
    return this.excuseForDeletion(message) ?? (isReplaced() ? "retention" : null);
  }

  /** Returns the reason why a message may be stored twice, or null if it must be stored once. */
  excuseForRepetition({ topic, mayRepeat }: Message): ExcuseName | null {
    // A move task returns dead letters, whichever workload has sent them.
    const mayHaveMoved = () =>
      this.world.history.possibleCalls(["move"], null)
        .some(({ subject, details }) => topic === subject || topic === details?.destination);
    return mayRepeat ?? (mayHaveMoved() ? "sqs_move" : null);
  }

  /**
   * Checks that a message that was seen at an address was not refused. If that copy was lost before
   * its call had a response, another job may have taken the id, so that the retry is a duplicate.
   */
  judgeSighting(
    message: Message,
    { partition, offset }: NonNullable<Message["address"]>,
    evidence: () => string,
  ): void {
    const { topic, isDuplicate, call: { outcome, startMs, effectUntilMs } } = message;
    if (outcome !== "refused") return;
    const { history, judge } = this.world;
    const loss = history.lossOf(topic, partition, [startMs, effectUntilMs], effectUntilMs, offset);
    const isExcused = isDuplicate && loss !== null && loss.excuse !== "deleted_records";
    const excuse = isExcused ? loss.excuse : null;
    judge.requireExcuse(excuse, "A refused call has no effect", evidence);
  }

  /** Returns the reason why a topic may lack messages that servers have sent to it since a time. */
  excuseForGap(topic: string, sinceMs: number): ExcuseName | null {
    return this.world.history.lossOf(topic, null, [sinceMs, Infinity])?.excuse ??
      (this.mayHaveExpired(topic, sinceMs) ? "retention" : null);
  }

  /** Returns whether a retention limit may have deleted a message that was sent at `sentAtMs`. */
  mayHaveExpired(topic: string, sentAtMs: number): boolean {
    const { clocks, judge, nowMs } = this.world;
    const jump = this.unnoticedJump;
    const datedMs = jump !== null && sentAtMs <= jump.toMs
      ? Math.min(sentAtMs, jump.fromMs)
      : sentAtMs;
    const ageMs = clocks.dateAt(nowMs) - clocks.dateAt(datedMs - 1);
    return (this.cleanups.get(topic) ?? []).some(({ retentionBytes = 0, retentionMs = 0 }) =>
      retentionBytes > 0 ||
      (retentionMs > 0 && judge.tolerates(retentionMs - ageMs, AGE_TOLERANCE_MS))
    );
  }

  /** Reads every topic of the plan, and compares it with the outcomes of the calls. */
  async audit(session: Session): Promise<void> {
    for (const { name } of this.topics) {
      const sent = this.sentTo(name);
      if (sent.length === 0) continue;
      const partitions = await session.readTopic(name, ({ value }) => this.identify(value));
      for (const { values } of partitions) this.scanned += values.size;
      this.auditTopic(name, sent, partitions);
    }
  }

  private auditTopic(
    topic: string,
    sent: readonly Message[],
    partitions: readonly StoredPartition[],
  ): void {
    const { judge } = this.world;
    const stored = new Map<Message, string[]>();
    for (const [partition, { values: messages }] of partitions.entries()) {
      for (const [offset, message] of messages) {
        // A dead letter has the body of a message of another topic.
        if (message?.topic !== topic) continue;
        stored.getOrInsert(message, []).push(`${partition}/${offset}`);
      }
      this.auditOrder(topic, messages);
    }
    const deletesFinished = this.cleanups.get(topic)?.some(({ untilDone }) => untilDone);
    for (const message of sent) {
      const { id, call: { outcome }, address } = message;
      const places = stored.get(message) ?? [];
      const place = address === null ? places[0] : `${address.partition}/${address.offset}`;
      const where = () => `${id} is stored in ${topic} at ${places.join(" and ") || "no offset"}`;
      if (outcome === "refused" && places.length > 0) {
        judge.requireExcuse(
          null,
          "A refused call has no effect",
          where,
        );
      }
      if (places.length > 1) {
        judge.requireExcuse(this.excuseForRepetition(message), "A message is stored once", where);
      }
      // The workload of a topic that deletes finished jobs checks that each job has run.
      if (outcome !== "done" || places.includes(place) || deletesFinished) continue;
      judge.requireExcuse(
        this.excuseInLog(message, partitions, stored),
        "An acknowledged message is durable",
        () => `${where()}, but was acknowledged${address === null ? "" : ` at ${place}`}`,
      );
    }
  }

  private auditOrder(topic: string, messages: StoredPartition["values"]): void {
    const latest = new Map<string, Message>();
    const numberOf = ({ id }: Message) => Number(id.slice(1));
    for (const message of messages.values()) {
      if (message?.topic !== topic || message.sender === null) continue;
      if (message.call.outcome !== "done") continue;
      if (this.world.judge.accepts(this.excuseForRepetition(message))) continue;
      const earlier = latest.get(message.sender) ?? message;
      this.world.judge.require(
        numberOf(earlier) <= numberOf(message),
        "A producer's messages stay in order",
        () => `${earlier.id} of ${message.sender} overtook ${message.id} in ${topic}`,
      );
      latest.set(message.sender, message);
    }
  }

  /**
   * Like {@link excuseForLoss}, but a retention limit must have deleted all earlier messages too, and
   * the message that has replaced another must be stored.
   */
  private excuseInLog(
    message: Message,
    partitions: readonly StoredPartition[],
    stored: ReadonlyMap<Message, unknown>,
  ): ExcuseName | null {
    const excuseOf = (one: Message) => {
      const { address } = one;
      const excuse = this.excuseForDeletion(one);
      const start = partitions[address?.partition ?? 0]?.startOffset ?? 0;
      const isBehindStart = address !== null && address.offset >= start;
      return excuse === "retention" && isBehindStart ? null : excuse;
    };
    const isReplaced = () =>
      this.successorsOf(message).some((other) =>
        stored.has(other) || this.world.judge.accepts(excuseOf(other))
      );
    return excuseOf(message) ?? (isReplaced() ? "retention" : null);
  }

  /** Returns the reason why a message may be gone, apart from its replacement by compaction. */
  private excuseForDeletion(message: Message): ExcuseName | null {
    const { topic, address, call: { startMs, effectUntilMs } } = message;
    const { history } = this.world;
    const { partition = null, offset = null } = address ?? {};
    const loss = history.lossOf(topic, partition, [startMs, effectUntilMs], Infinity, offset);
    const followsDeletion = startMs > (loss?.deletion?.effectUntilMs ?? Infinity);
    return message.mayBeMissing ?? (followsDeletion ? "write_after_deletion" : loss?.excuse) ??
      (this.mayHaveExpired(topic, startMs) ? "retention" : null);
  }

  /** Returns the messages for which compaction may have removed a message. */
  private successorsOf(message: Message): Message[] {
    const { topic, key, address, call: { startMs } } = message;
    if (!this.cleanups.get(topic)?.some(({ compact }) => compact)) return [];
    const mayFollow = (other: Message) =>
      address === null || other.address === null
        ? other.call.effectUntilMs >= startMs
        : other.address.partition === address.partition && other.address.offset > address.offset;
    // Compaction needs no successor to remove a message without a key.
    if (key === null) return this.sentTo(topic);
    return this.sentTo(topic).filter((other) =>
      other !== message && other.key === key && other.call.outcome !== "refused" && mayFollow(other)
    );
  }
}
