/**
 * Routes of consumers. A consumer's position lives in each partition; one request visits the
 * partitions in turn until one has a message. With a request id the order is a pure function of
 * consumer and id, so that a repeat walks the same way and meets the answers that the partitions
 * remember: an empty one first, then the message.
 *
 * One request of a consumer runs at a time, since each partition remembers only the last one. A
 * manager queues them; between managers the answered ones are counted (the consumer's turn), and a
 * dequeue takes effect only in the turn that it has read. Overtaken requests get 503 and took
 * nothing.
 */

import { displayText, textOf } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/lru.ts";
import {
  consumerPositionMethod,
  deleteConsumerMethod,
  type DequeueAnswer,
  dequeueMethod,
  forgetMethod,
  type Method,
  retireConsumerMethod,
  type WorkJob,
} from "../protocol/mod.ts";
import type { PartitionRequest } from "../client/access.ts";
import type { Exchange, Queue } from "./exchange.ts";
import { RequestHash } from "./identities.ts";
import { type HttpAnswer, type JsonFields, success } from "./message.ts";
import { type Registered, type Registrations } from "./registrations.ts";

/** One request on its way through the partitions. */
interface Visit {
  readonly consumer: Registered;
  readonly requestId: string;
  /** Whether the client may repeat it. */
  readonly repeatable: boolean;
  readonly exchange: Exchange;
}

export class Consuming {
  /** Partition of each consumer's last message that was asked for without a request id. */
  private readonly lastPartitions = new RecentMap<number, number>(limits.registeredConsumers);
  /** Turn of each consumer's next request to a partition, by `ID/PARTITION`; null: not known. */
  private readonly nextTurns = new RecentMap<string, number | null>(limits.registeredConsumers);
  private readonly turns = new KeyedMutex(limits.httpConsumerWaiting);

  readonly handlers = {
    "POST /consumer/register": (exchange: Exchange) =>
      this.registrations.register(exchange, "consumer"),
    "POST /consumer/consume": (exchange: Exchange) => this.consume(exchange),
    "GET /consumer/consume": (exchange: Exchange) => this.consume(exchange),
    "GET /size": (exchange: Exchange) => this.size(exchange),
    "DELETE /consumer": (exchange: Exchange) => this.delete(exchange),
  };

  constructor(private readonly queue: Queue, private readonly registrations: Registrations) {}

  private consume(exchange: Exchange): Promise<HttpAnswer> {
    const id = exchange.parameters.whole("consumer_id");
    const given = exchange.parameters.requestId();
    return this.turns.run(id, async () => {
      refuseGone(exchange);
      // Without an id of the client's only our own repeats are recognised.
      const unique = given ?? this.queue.newRequestId();
      const hash = new RequestHash(given === null ? "own" : "consume", id, unique);
      const visit = { requestId: hash.id, repeatable: given !== null, exchange };
      const take = (consumer: Registered) => {
        const wanted = wantedPartition(consumer, exchange);
        const order = wanted !== null
          ? [wanted]
          : given === null
          ? rotation((this.lastPartitions.get(id) ?? -1) + 1, consumer.partitions)
          : visitingOrder(consumer, hash);
        return this.firstMessage({ ...visit, consumer }, order);
      };
      const { partition, offset, value, skipped } = await this.registrations
        .use(exchange, "consumer", take, ({ offset }) => offset !== null);
      const message = offset === null ? { message: null } : messageFields(value);
      return success({ ...message, partition, offset, ...skipped === 0 ? {} : { skipped } });
    });
  }

  private async firstMessage(
    visit: Visit,
    order: readonly number[],
  ): Promise<DequeueAnswer & { readonly partition: number | null }> {
    let skipped = 0;
    for (const partition of order) {
      const answer = await this.dequeue(visit, partition);
      skipped += answer.skipped;
      if (answer.offset === null) continue;
      this.lastPartitions.set(visit.consumer.id, partition);
      return { ...answer, partition, skipped };
    }
    return { offset: null, value: null, partition: null, skipped };
  }

  /**
   * Takes a message at the consumer's present turn. An attempt that is held up on its way, while
   * the client goes on at another manager, finds the turn over and takes nothing. After a message
   * that this manager has just delivered it has the turn already; the partition corrects an old one.
   * Where retention takes the message away before it is read, the next one is taken.
   */
  private async dequeue(visit: Visit, partition: number): Promise<DequeueAnswer> {
    const { consumer: { id } } = visit;
    const expected = this.nextTurns.get(`${id}/${partition}`) ?? null;
    if (expected !== null) {
      try {
        return await this.dequeueAt(visit, partition, expected);
      } catch (thrown) {
        const { code } = toTrilogError(thrown);
        if (code !== "stale_sequence" && code !== "offset_out_of_range") throw thrown;
      }
    }
    const position = { consumer: id };
    const { turn, size } = await this.ask(visit, partition, consumerPositionMethod, position);
    // Emptiness is worth a replicated step only where a repeat has to find it again.
    if (size === 0 && !visit.repeatable) return { offset: null, value: null, skipped: 0 };
    try {
      return await this.dequeueAt(visit, partition, turn);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "offset_out_of_range") return await this.dequeue(visit, partition);
      if (error.code !== "stale_sequence") throw error;
      const message = `Cannot consume as consumer ${id}: another request of it came first`;
      throw new TrilogError("unavailable", message, { cause: error });
    }
  }

  private async dequeueAt(visit: Visit, partition: number, turn: number): Promise<DequeueAnswer> {
    const { consumer: { id }, requestId, exchange } = visit;
    const key = `${id}/${partition}`;
    this.nextTurns.set(key, null);
    refuseGone(exchange);
    const request = { consumer: id, requestId, turn };
    const answer = await this.ask(visit, partition, dequeueMethod, request);
    if (answer.offset !== null) this.nextTurns.set(key, turn + 1);
    return answer;
  }

  private ask<Request extends PartitionRequest, Answer>(
    { consumer, exchange: { leftMs, signal } }: Pick<Visit, "consumer" | "exchange">,
    partition: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Answer> {
    const pin = consumer.pinOf(partition);
    const { topic } = consumer;
    const bounds = { deadlineMs: leftMs(), signal, pin };
    return this.queue.partitionRequest(topic, partition, method, request, bounds);
  }

  private size(exchange: Exchange): Promise<HttpAnswer> {
    return this.registrations.use(exchange, "consumer", async (consumer) => {
      const wanted = wantedPartition(consumer, exchange);
      const partitions = wanted === null ? rotation(0, consumer.partitions) : [wanted];
      const request = { consumer: consumer.id };
      const sizes = await Promise.all(partitions.map(async (partition) => {
        const visit = { consumer, exchange };
        const { size } = await this.ask(visit, partition, consumerPositionMethod, request);
        return [String(partition), size] as const;
      }));
      const size = sizes.reduce((sum, [, size]) => sum + size, 0);
      return success({ size, partitions: Object.fromEntries(sizes) });
    }, () => false);
  }

  /** Can be repeated after any failure: see `retireConsumerMethod`. */
  private delete(exchange: Exchange): Promise<HttpAnswer> {
    const { parameters, managers, leftMs, signal } = exchange;
    const id = parameters.whole("consumer_id", "id");
    return this.turns.run(id, async () => {
      const { topic } = await managers.request(retireConsumerMethod, { id }, leftMs());
      await this.registrations.outlived();
      await orGone(async () => {
        // There may be more partitions by now than are known here.
        await this.queue.refresh(leftMs());
        const { partitions } = await this.queue.topic(topic);
        await Promise.all(partitions.map(({ partition }) => {
          const request = { consumer: id };
          const bounds = { deadlineMs: leftMs(), signal };
          return this.queue.partitionRequest(
            topic,
            partition,
            deleteConsumerMethod,
            request,
            bounds,
          );
        }));
        const request = { requestId: this.queue.newRequestId(), kind: "consumer", id } as const;
        await managers.request(forgetMethod, request, leftMs());
      });
      return success({ message: `Consumer ${id} deleted` });
    });
  }
}

/** Those of the registration's time in an order made from the request, later ones behind them. */
function visitingOrder(
  { partitions, registeredPartitions }: Registered,
  hash: RequestHash,
): number[] {
  const old = rotation(hash.below(registeredPartitions), registeredPartitions);
  return [...old, ...rotation(0, partitions).slice(registeredPartitions)];
}

/** All numbers below `count`, from `first` on and round. */
function rotation(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => (first + at) % count);
}

function wantedPartition(consumer: Registered, { parameters }: Exchange): number | null {
  const given = parameters.optionalWhole("partition");
  if (given !== null && consumer.partition !== null && given !== consumer.partition) {
    throw new TrilogError(
      "invalid_argument",
      `Cannot use partition ${given} as consumer ${consumer.id}: it is registered for partition ` +
        consumer.partition,
    );
  }
  return given ?? consumer.partition;
}

/** A client that has gone would lose the message, so none is taken. */
function refuseGone({ signal }: Exchange): void {
  if (signal.aborted) throw new TrilogError("cancelled", "Cannot consume: the client has gone");
}

/** A topic that was deleted meanwhile has taken its consumers with it. */
async function orGone(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.code !== "no_such_topic" && error.code !== "no_such_consumer") throw error;
  }
}

type RecordField = "offset" | "timestampMs" | "key" | "value" | "headers";

/** A message with all that belongs to it. */
export function recordFields(
  { offset, timestampMs, key, value, headers }: Pick<WorkJob, RecordField>,
): JsonFields {
  const named = headers.map(({ key, value }) => [key, messageFields(value).message]);
  return {
    offset,
    time: new Date(timestampMs).toISOString(),
    key: key === null ? null : messageFields(key).message,
    ...messageFields(value),
    ...headers.length === 0 ? {} : { headers: Object.fromEntries(named) },
  };
}

/** Messages are bytes: what is no text is given in base64 as well, exactly. */
export function messageFields(value: Uint8Array | null): JsonFields {
  if (value === null) return { message: "" };
  try {
    return { message: textOf(value) };
  } catch {
    return { message: displayText(value), message_base64: value.toBase64() };
  }
}
