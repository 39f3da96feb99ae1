/**
 * This module sends messages of the ledger over HTTP, in batches or as a registered producer. Each
 * message of a batch has an outcome of its own.
 */

import { type ErrorCode, toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import type { Call } from "../../history.ts";
import type { Message, MessageOptions, Sending } from "../../messages.ts";
import { HttpFailure, type Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { sleptBetween } from "./support.ts";

const RETRY_DELAY_MS = 200;
/** A request id is remembered for a minute, and no run holds a request for half of that. */
const SAFE_SLEEP_MS = 30_000;

export interface HttpSend {
  /** The number of attempts, which share a request id. With 0, there is one without an id. */
  readonly attempts: number;
  readonly timeoutMs: number;
}

type Address = NonNullable<Message["address"]>;
type Item = Address | { readonly code: ErrorCode; readonly message: string };

export class HttpSender {
  private producerId: number | null = null;
  /** The calls that were repeated, with their messages. */
  private readonly repeated = new Map<Call, readonly Message[]>();

  constructor(
    private readonly world: MixWorld,
    private readonly user: string,
    private readonly topic: string,
  ) {}

  sendBatch(batch: readonly MessageOptions[], how: HttpSend): Promise<Call> {
    return this.send(batch, how, async (session, messages, fields) => {
      const items = messages.map(({ key, body }) => ({ key, text: body }));
      const route = `POST /topics/${this.topic}/messages`;
      const request = { messages: items, ...fields };
      return (await session.http<{ results: Item[] }>(route, request, how)).results;
    });
  }

  /** Registers the producer first if it has no id. Resolves with false if it cannot. */
  async sendAsRegistered(bytes: number, how: HttpSend): Promise<Call | false> {
    const { topic, world } = this;
    // A registration would create a deleted topic with other settings than those of the plan.
    if (this.producerId === null && world.deployment.metadata?.topics.has(topic)) {
      const session = world.session(this.user);
      const register = () =>
        session.http<{ producer_id: number }>("POST /producer/register", { topic }, how);
      const { value } = await session.call(this.describe("register_producer"), register);
      this.producerId = value?.producer_id ?? null;
    }
    if (this.producerId === null) return false;
    const producer = { topic, producer_id: this.producerId };
    const call = await this.send([{ bytes }], how, async (session, [{ body }], fields) => [
      await session.http<Address>("POST /producer/produce", {
        ...producer,
        message: body,
        ...fields,
      }, how),
    ]);
    if (call.outcome === "refused" && !call.error!.retryable) this.producerId = null;
    return call;
  }

  /** Marks the messages whose request ids may rightly have failed to prevent a duplicate. */
  excuseRepetitions(): void {
    const { world, topic } = this;
    for (const [call, messages] of this.repeated) {
      const untilMs = call.endMs + SAFE_SLEEP_MS;
      // A send time stops an old copy, so only a sleep between the attempts can make one late.
      const isLate =
        sleptBetween(world, call.startMs, this.sendsHeaders ? call.endMs : untilMs) > SAFE_SLEEP_MS;
      const excuse = isLate
        ? "late_retry"
        : world.history.excuseForForgottenId(topic, call, untilMs);
      for (const message of messages) message.mayRepeat = excuse;
    }
  }

  private get sendsHeaders(): boolean {
    return this.world.session(this.user).sendsHeaders;
  }

  private describe(kind: string) {
    return { kind, subject: this.topic, via: "http", needs: [["produce", this.topic]] } as const;
  }

  private send(
    batch: readonly MessageOptions[],
    { attempts }: HttpSend,
    attempt: (session: Session, messages: Message[], fields: object) => Promise<Item[]>,
  ): Promise<Call> {
    const { world } = this;
    const session = world.session(this.user);
    return session.call(this.describe("send"), async (call) => {
      const newSending = (): Sending => ({ ...call });
      const messages = batch.map((one) => world.messages.create(this.topic, newSending(), one));
      const fields = attempts === 0 ? {} : { request_id: messages[0].id };
      const inDoubt = new Set<Message>();
      for (let left = attempts;; left -= 1, await session.sleep(RETRY_DELAY_MS)) {
        const errors = await attempt(session, messages, fields)
          .catch((thrown) => itemsOf(thrown, messages))
          .then((items) => messages.flatMap((one, at) => this.record(one, items[at], inDoubt)));
        if (errors.length === 0) return;
        if (
          left > 1 && errors.some(({ retryable, outcomeUnknown }) => retryable || outcomeUnknown)
        ) {
          this.repeated.set(call, messages);
          continue;
        }
        for (const message of messages.filter((one) => !inDoubt.has(one))) {
          if (message.address === null) this.end(message, "refused");
        }
        const isRefused = messages.every(({ call: { outcome } }) => outcome === "refused");
        if (isRefused || errors[0].code === "internal") throw errors[0];
        throw new TrilogError("outcome_unknown", errors[0].message);
      }
    });
  }

  /** Records the result of one attempt for one message, and returns its error if it has one. */
  private record(message: Message, item: Item, inDoubt: Set<Message>): TrilogError[] {
    if ("code" in item) {
      const error = item instanceof TrilogError ? item : new TrilogError(item.code, item.message);
      if (error.outcomeUnknown) inDoubt.add(message);
      return [error];
    }
    if (message.address !== null) return [];
    message.address = { partition: item.partition, offset: item.offset };
    this.end(message, "done");
    this.world.operations.add("acknowledged");
    return [];
  }

  private end({ call }: Message, outcome: Call["outcome"]): void {
    Object.assign(call, { outcome, effectUntilMs: this.world.nowMs });
  }
}

/** Returns the result of each message from a failure, which may have concerned only some. */
function itemsOf(thrown: unknown, messages: readonly Message[]): Item[] {
  const results = thrown instanceof HttpFailure ? thrown.fields.results as Item[] : undefined;
  return results ?? messages.map(() => toTrilogError(thrown));
}
