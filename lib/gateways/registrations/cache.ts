/**
 * This module registers and looks up the producers and consumers of the HTTP API. Once the managers
 * have confirmed a registration, it is cached for half a second, which saves a linearizable read
 * per message. A deletion is acknowledged only after that time, when no server has the registration
 * in its cache any more.
 */

import { sleep } from "../../base/time/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName, limits } from "../../base/limits.ts";
import { principalName } from "../../protocol/access/access.ts";
import type { PartitionPin } from "../../client/connection/access.ts";
import {
  registerMethod,
  type RegistrationKind,
  registrationMethod,
  type RegistrationResponse,
} from "../../protocol/registrations/manager_methods.ts";
import { type ApiClient, type Exchange, topicOf } from "../http/exchange.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { RequestHash } from "../http/routes/identities.ts";
import { type HttpResponse, success } from "../http/message.ts";

/** A registration, with the id and topic that the request named. */
export interface Registered extends RegistrationResponse {
  readonly id: number;
  readonly topic: string;
  /**
   * Returns the identity of a partition of the registered topic. A request that carries this
   * identity fails if the topic has been deleted and created again.
   */
  pinOf(partition: number): PartitionPin;
}

interface CacheEntry {
  readonly response: RegistrationResponse;
  /** The monotonic time until which the entry may be used. */
  readonly untilMs: number;
}

const CACHED_MS = 500;
/** A margin for the slightly different clock rates of two machines. */
const MARGIN_MS = 50;
/**
 * The codes of errors that an outdated cache entry may cause. A request that fails with one of them
 * has had no effect.
 */
const STALE_CACHE_CODES: ReadonlySet<ErrorCode> = new Set([
  "topic_replaced",
  "no_such_topic",
  "no_such_partition",
]);

export class Registrations {
  private readonly confirmed = new RecentMap<string, CacheEntry>(
    limits.registeredProducers + limits.registeredConsumers,
  );

  constructor(private readonly client: ApiClient) {}

  /** Registers a producer or a consumer. Only a consumer may name a partition. */
  async register(exchange: Exchange, kind: RegistrationKind): Promise<HttpResponse> {
    const { parameters, managers, remainingMs, principal } = exchange;
    const topic = topicOf(exchange);
    const partitionParameter = kind === "consumer" ? [parameters.optionalWhole("partition")] : [];
    const clientRequestId = parameters.requestId();
    const requestId = clientRequestId === null ? this.client.newRequestId() : new RequestHash(
      `register ${kind}`,
      topic,
      ...partitionParameter,
      clientRequestId,
      principalName(principal),
    ).id;
    const request = { requestId, kind, topic, partition: partitionParameter[0] ?? null };
    const { id, partitions } = await managers.request(registerMethod, request, remainingMs());
    return success({ [`${kind}_id`]: id, partition_count: partitions });
  }

  /**
   * Runs `action` with the producer or consumer and the topic that a request names. Rejects with
   * `no_such_topic`, `no_such_producer`, `no_such_consumer`, `wrong_topic`, or the error of `action`.
   *
   * A result that was obtained with a cached registration is final only if `isFinal` returns true for
   * it. Otherwise the registration is fetched again. For example, "no message" may be wrong if a
   * partition was just added.
   */
  async use<T>(
    exchange: Exchange,
    kind: RegistrationKind,
    action: (registered: Registered) => Promise<T>,
    isFinal: (result: T) => boolean = () => true,
  ): Promise<T> {
    const topic = topicOf(exchange);
    const id = exchange.parameters.whole(`${kind}_id`);
    // Validate the name first, because it becomes a cache key and could be arbitrarily long.
    if (!isValidName(topic)) {
      const message = `Cannot use ${kind} ${id}: there is no topic of that name`;
      throw new TrilogError("no_such_topic", message);
    }
    const key = `${kind} ${id} ${topic}`;
    const cached = this.cached(key);
    let tentative: { readonly result: T } | null = null;
    if (cached !== null) {
      try {
        const result = await action(await this.registered(exchange, cached, id, topic));
        if (isFinal(result)) return result;
        tentative = { result };
      } catch (thrown) {
        if (!STALE_CACHE_CODES.has(toTrilogError(thrown).code)) throw thrown;
      }
    }
    this.confirmed.delete(key);
    const untilMs = this.client.clock.monotonicMs() + CACHED_MS;
    const request = { kind, id, topic };
    const leftMs = exchange.remainingMs();
    const response = await this.client.managers.request(registrationMethod, request, leftMs);
    this.confirmed.set(key, { response, untilMs });
    const isSame = response.partitions === cached?.partitions &&
      response.firstGroupId === cached.firstGroupId;
    if (tentative !== null && isSame) return tentative.result;
    return await action(await this.registered(exchange, response, id, topic));
  }

  private cached(key: string): RegistrationResponse | null {
    const confirmed = this.confirmed.get(key);
    if (confirmed === undefined || this.client.clock.monotonicMs() >= confirmed.untilMs) {
      return null;
    }
    return confirmed.response;
  }

  /**
   * Resolves when every cache entry that existed at the time of the call has expired on all
   * servers.
   */
  async waitForCacheExpiry(): Promise<void> {
    await sleep(this.client.clock, CACHED_MS + MARGIN_MS);
  }

  private async registered(
    exchange: Exchange,
    response: RegistrationResponse,
    id: number,
    topic: string,
  ): Promise<Registered> {
    // The cached topic may be a deleted one with the same name, or have fewer partitions.
    let metadata = await this.client.topic(topic);
    const isOtherTopic = metadata.partitions[0].raftGroupId !== response.firstGroupId;
    if (isOtherTopic || metadata.partitions.length < response.partitions) {
      await this.client.refresh(exchange.remainingMs());
      metadata = await this.client.topic(topic);
    }
    const pinOf = (index: number) => ({
      raftGroupId: metadata.partitions[index]?.raftGroupId ?? null,
    });
    return { ...response, id, topic, pinOf };
  }
}
