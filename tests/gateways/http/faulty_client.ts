/**
 * This module wraps the client through which the HTTP API reaches a simulated cluster. The wrapper
 * records requests to partitions, and repeats, delays or fails them on demand.
 */

import { TrilogError } from "../../../lib/base/errors.ts";
import type { Client } from "../../../lib/client/client.ts";
import type { ApiClient } from "../../../lib/gateways/http/exchange.ts";
import type { TopicMetadata } from "../../../lib/protocol/mod.ts";
import { dequeueMethod } from "../../../lib/protocol/registrations/broker_methods.ts";

export class FaultyClient implements ApiClient {
  /** While it is set, every request to the managers throws this error. */
  failure: TrilogError | null = null;
  /**
   * The number of partition requests to apply twice, as when a response is lost and the client
   * retries.
   */
  repeated = 0;
  /** The number of next partition requests that take effect and then fail. */
  lostResponses = 0;
  /** The outdated topics that the API sees until it refreshes its metadata. */
  cachedTopics: ReadonlyMap<string, TopicMetadata> | null = null;
  refreshes = 0;
  /** The partition requests so far, as `METHOD TOPIC/PARTITION`. */
  readonly asked: string[] = [];
  private beforeDequeue: (() => Promise<void>) | null = null;

  constructor(private readonly client: Client) {}

  get clock() {
    return this.client.clock;
  }

  get kv() {
    return this.client.kv;
  }

  readonly managers: ApiClient["managers"] = {
    request: (...parameters) =>
      this.failure === null
        ? this.client.managers.request(...parameters)
        : Promise.reject(this.failure),
  };

  async topic(name: string): Promise<TopicMetadata> {
    return this.cachedTopics?.get(name) ?? await this.client.topic(name);
  }

  recentTopic(name: string): Promise<TopicMetadata> {
    return this.client.recentTopic(name);
  }

  latestMetadata(): Promise<void> {
    return this.client.latestMetadata();
  }

  refresh(deadlineMs?: number) {
    this.refreshes += 1;
    this.cachedTopics = null;
    return this.client.refresh(deadlineMs);
  }

  newRequestId(): string {
    return this.client.newRequestId();
  }

  /** Delays the next dequeue until `release` is called. `isHeld` resolves when it is waiting. */
  holdNextDequeue(): { readonly isHeld: Promise<void>; release(): void } {
    const [held, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    this.beforeDequeue = () => {
      this.beforeDequeue = null;
      held.resolve();
      return released.promise;
    };
    return { isHeld: held.promise, release: released.resolve };
  }

  readonly partitionRequest: ApiClient["partitionRequest"] = async (
    topic,
    partition,
    method,
    ...rest
  ) => {
    this.asked.push(`${method.name} ${topic}/${partition}`);
    if (method.name === dequeueMethod.name) await this.beforeDequeue?.();
    const ask = () => this.client.partitionRequest(topic, partition, method, ...rest);
    let response = await ask();
    if (this.repeated > 0) {
      this.repeated -= 1;
      response = await ask();
    }
    if (this.lostResponses === 0) return response;
    this.lostResponses -= 1;
    throw new TrilogError("outcome_unknown", "Cannot determine the outcome of request: test");
  };
}
