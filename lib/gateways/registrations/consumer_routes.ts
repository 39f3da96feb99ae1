/**
 * This module implements the HTTP routes of consumers. A consumer has one offset per partition, and
 * a request tries the partitions in order until one has a message. With a request id, the order
 * depends only on the consumer and that id. A retry therefore visits the same partitions and gets
 * their stored responses, first the empty ones and then the message.
 *
 * Only one request of a consumer runs at a time, because each partition remembers only the last
 * one. Each manager queues the requests that it receives. To order requests across managers, each
 * partition counts the consumer's answered requests in a sequence number. A manager reads that
 * number and sends it with its dequeue, which takes effect only if the number has not changed.
 * Otherwise the request gets status 503 and consumes nothing. A request with `hold` or `done` needs
 * none of that (see `held_messages.ts`).
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { limits } from "../../base/limits.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { messageFields } from "../http/routes/message_fields.ts";
import type { Method } from "../../protocol/mod.ts";
import {
  confirmMethod,
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
  type DequeueResponse,
  holdMethod,
} from "../../protocol/registrations/broker_methods.ts";
import {
  retireConsumerMethod,
  unregisterMethod,
} from "../../protocol/registrations/manager_methods.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import type { ApiClient, Exchange } from "../http/exchange.ts";
import type { REGISTRATION_ROUTES } from "../http/declarations/registrations.ts";
import type { InputOf } from "../http/schema/declaration.ts";
import { RequestHash } from "../http/routes/identities.ts";
import { type HttpResponse, success } from "../http/message.ts";
import { type Registered, type Registrations } from "./cache.ts";

type ConsumeInput = InputOf<typeof REGISTRATION_ROUTES["POST /consumer/consume"]>;

/** The state of one request while it tries the partitions. */
interface ConsumeContext {
  readonly consumer: Registered;
  readonly requestId: string;
  /** Whether the client supplied a request id and so may retry the request. */
  readonly isRetryable: boolean;
  /** Whether the consumer stays at the message that it gets. */
  readonly holds: boolean;
  /** The offset that the first partition must confirm, or null. */
  readonly done: number | null;
  readonly exchange: Exchange;
}

export class ConsumerRoutes {
  /**
   * The partition of each consumer's last message. Requests without an id continue with the next
   * partition.
   */
  private readonly lastPartitions = new RecentMap<number, number>(limits.registeredConsumers);
  /**
   * The sequence number of each consumer's next request to a partition, keyed by `ID/PARTITION`, or
   * null if it is unknown.
   */
  private readonly nextSequences = new RecentMap<string, number | null>(limits.registeredConsumers);
  private readonly consumerLock = new KeyedMutex(limits.httpConsumerWaiting);

  readonly handlers = {
    "POST /consumer/register": (exchange: Exchange) =>
      this.registrations.register(exchange, "consumer"),
    "POST /consumer/consume": (exchange: Exchange, input: ConsumeInput) =>
      this.consume(exchange, input),
    "GET /consumer/consume": (exchange: Exchange, input: ConsumeInput) =>
      this.consume(exchange, input),
    "GET /size": (exchange: Exchange) => this.size(exchange),
    "DELETE /consumer": (exchange: Exchange) => this.delete(exchange),
  };

  constructor(private readonly client: ApiClient, private readonly registrations: Registrations) {}

  private consume(exchange: Exchange, { hold = false, done }: ConsumeInput): Promise<HttpResponse> {
    const id = exchange.parameters.whole("consumer_id");
    const supplied = exchange.parameters.requestId();
    return this.consumerLock.run(id, async () => {
      throwIfDisconnected(exchange);
      if (done !== undefined && !hold) {
        await this.registrations.use(
          exchange,
          "consumer",
          (one) => this.confirm(exchange, one, done),
        );
        return success({ message: null, partition: null, offset: null });
      }
      // Without a request id from the client, only this server's own retries are deduplicated.
      const uniqueId = supplied ?? this.client.newRequestId();
      const hash = new RequestHash(supplied === null ? "own" : "consume", id, uniqueId);
      const context = { requestId: hash.id, isRetryable: supplied !== null, holds: hold, exchange };
      let open = done;
      const consumeNext = async (consumer: Registered) => {
        const requested = requestedPartition(consumer, exchange);
        const order = requested !== null
          ? [requested]
          : supplied === null
          ? rotation((this.lastPartitions.get(id) ?? -1) + 1, consumer.partitions)
          : visitingOrder(consumer, hash);
        // One request to a partition does both, which saves a loop half of its round trips.
        const combined = open?.partition === order[0] ? open.offset : null;
        if (open !== undefined && combined === null) await this.confirm(exchange, consumer, open);
        const response = await this.firstMessage({ ...context, consumer, done: combined }, order);
        open = undefined;
        return response;
      };
      const { partition, offset, value, skipped } = await this.registrations
        .use(exchange, "consumer", consumeNext, ({ offset }) => offset !== null);
      const message = offset === null ? { message: null } : messageFields(value);
      return success({ ...message, partition, offset, ...skipped === 0 ? {} : { skipped } });
    });
  }

  private confirm(
    exchange: Exchange,
    consumer: Registered,
    done: NonNullable<ConsumeInput["done"]>,
  ): Promise<unknown> {
    // A request that is refused for its own partition must confirm nothing.
    requestedPartition(consumer, exchange);
    requireOwnPartition(consumer, done.partition);
    const request = { consumer: consumer.id, offset: done.offset };
    return this.callPartition({ consumer, exchange }, done.partition, confirmMethod, request);
  }

  private async firstMessage(
    context: ConsumeContext,
    order: readonly number[],
  ): Promise<DequeueResponse & { readonly partition: number | null }> {
    let skipped = 0;
    for (const partition of order) {
      const response = context.holds
        ? await this.callPartition(context, partition, holdMethod, {
          consumer: context.consumer.id,
          done: partition === order[0] ? context.done : null,
        })
        : await this.dequeue(context, partition);
      skipped += response.skipped;
      if (response.offset === null) continue;
      this.lastPartitions.set(context.consumer.id, partition);
      return { ...response, partition, skipped };
    }
    return { offset: null, value: null, partition: null, skipped };
  }

  /**
   * Dequeues a message at the consumer's current sequence number. If an attempt is delayed while
   * the client continues at another manager, the delayed attempt has a stale number and consumes
   * nothing.
   *
   * After delivering a message, this manager caches the next sequence number. If the partition
   * refuses the cached number as stale, the current number is read. If retention deletes the
   * message before it is read, the next message is dequeued.
   */
  private async dequeue(context: ConsumeContext, partition: number): Promise<DequeueResponse> {
    const { consumer: { id } } = context;
    const expected = this.nextSequences.get(`${id}/${partition}`) ?? null;
    if (expected !== null) {
      try {
        return await this.dequeueAt(context, partition, expected);
      } catch (thrown) {
        const { code } = toTrilogError(thrown);
        if (code !== "stale_sequence" && code !== "offset_out_of_range") throw thrown;
      }
    }
    const position = { consumer: id };
    const { sequence, size } = await this.callPartition(
      context,
      partition,
      consumerPositionMethod,
      position,
    );
    // An empty result needs to be replicated only if a retry must get the same result.
    if (size === 0 && !context.isRetryable) return { offset: null, value: null, skipped: 0 };
    try {
      return await this.dequeueAt(context, partition, sequence);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "offset_out_of_range") return await this.dequeue(context, partition);
      if (error.code !== "stale_sequence") throw error;
      const message =
        `Cannot consume as consumer ${id}: a concurrent request of the same consumer was ` +
        "served first";
      throw new TrilogError("unavailable", message, { cause: error });
    }
  }

  private async dequeueAt(
    context: ConsumeContext,
    partition: number,
    sequence: number,
  ): Promise<DequeueResponse> {
    const { consumer: { id }, requestId, exchange } = context;
    const key = `${id}/${partition}`;
    this.nextSequences.set(key, null);
    throwIfDisconnected(exchange);
    const request = { consumer: id, requestId, sequence };
    const response = await this.callPartition(context, partition, dequeueMethod, request);
    if (response.offset !== null) this.nextSequences.set(key, sequence + 1);
    return response;
  }

  private callPartition<Request extends PartitionRequest, Reply>(
    { consumer, exchange: { remainingMs, signal } }: Pick<ConsumeContext, "consumer" | "exchange">,
    partition: number,
    method: Method<Request, Reply>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Reply> {
    const pin = consumer.pinOf(partition);
    const { topic } = consumer;
    const bounds = { deadlineMs: remainingMs(), signal: signal(), pin };
    return this.client.partitionRequest(topic, partition, method, request, bounds);
  }

  private size(exchange: Exchange): Promise<HttpResponse> {
    return this.registrations.use(exchange, "consumer", async (consumer) => {
      const requested = requestedPartition(consumer, exchange);
      const partitions = requested === null ? rotation(0, consumer.partitions) : [requested];
      const request = { consumer: consumer.id };
      const sizes = await Promise.all(partitions.map(async (partition) => {
        const context = { consumer, exchange };
        const { size } = await this.callPartition(
          context,
          partition,
          consumerPositionMethod,
          request,
        );
        return [String(partition), size] as const;
      }));
      const size = sizes.reduce((sum, [, size]) => sum + size, 0);
      return success({ size, partitions: Object.fromEntries(sizes) });
    }, () => false);
  }

  /**
   * Deletes a consumer. The request can be retried after any failure (see `retireConsumerMethod`).
   */
  private delete(exchange: Exchange): Promise<HttpResponse> {
    const { parameters, managers, remainingMs, signal } = exchange;
    const id = parameters.whole("consumer_id", "id");
    return this.consumerLock.run(id, async () => {
      const { topic } = await managers.request(retireConsumerMethod, { id }, remainingMs());
      await this.registrations.waitForCacheExpiry();
      await ignoreIfDeleted(async () => {
        // The topic may have more partitions than the cached metadata shows.
        await this.client.refresh(remainingMs());
        const { partitions } = await this.client.topic(topic);
        await Promise.all(partitions.map(({ partition }) => {
          const request = { consumer: id };
          const bounds = { deadlineMs: remainingMs(), signal: signal() };
          return this.client.partitionRequest(
            topic,
            partition,
            deleteConsumerMethod,
            request,
            bounds,
          );
        }));
        const request = { requestId: this.client.newRequestId(), kind: "consumer", id } as const;
        await managers.request(unregisterMethod, request, remainingMs());
      });
      return success({ message: `Consumer ${id} deleted` });
    });
  }
}

/**
 * Returns the order in which to try partitions. The partitions that existed when the consumer
 * registered come first, starting at one that the request's hash selects. Partitions that were
 * added later follow.
 */
function visitingOrder(
  { partitions, registeredPartitions }: Registered,
  hash: RequestHash,
): number[] {
  const initialPartitions = rotation(hash.below(registeredPartitions), registeredPartitions);
  return [...initialPartitions, ...rotation(0, partitions).slice(registeredPartitions)];
}

/** Returns all numbers below `count`, starting at `first` and wrapping around. */
function rotation(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => (first + at) % count);
}

function requestedPartition(consumer: Registered, { parameters }: Exchange): number | null {
  const supplied = parameters.optionalWhole("partition");
  if (supplied !== null) requireOwnPartition(consumer, supplied);
  return supplied ?? consumer.partition;
}

function requireOwnPartition(consumer: Registered, supplied: number): void {
  if (consumer.partition !== null && supplied !== consumer.partition) {
    throw new TrilogError(
      "invalid_argument",
      `Cannot use partition ${supplied} as consumer ${consumer.id}: ` +
        "the consumer is registered only for partition " +
        consumer.partition,
    );
  }
}

/**
 * Throws if the client has disconnected, because a message that was dequeued for that client would
 * be lost.
 */
function throwIfDisconnected({ isAbandoned }: Exchange): void {
  if (isAbandoned()) {
    throw new TrilogError("cancelled", "Cannot consume: the client has disconnected");
  }
}

/**
 * Runs `action` and ignores a missing topic or consumer, because deleting a topic also deletes its
 * consumers.
 */
async function ignoreIfDeleted(action: () => Promise<void>): Promise<void> {
  try {
    await action();
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (error.code !== "no_such_topic" && error.code !== "no_such_consumer") throw error;
  }
}
