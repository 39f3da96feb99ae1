/**
 * This module caches the queues of a cluster in one server. Sending, receiving and deleting use the
 * cache, so they keep working without the managers. While the cache is in use, it asks the managers
 * once a second whether the metadata has changed.
 */

import { TrilogError } from "../../../base/errors.ts";
import { withTimeout } from "../../../base/retry.ts";
import type { Client } from "../../client/client.ts";
import type { Producer } from "../../client/producer/producer.ts";
import {
  type Consistency,
  metadataMethod,
  metadataUpdateMethod,
  topicOptionsMethod,
} from "../../protocol/mod.ts";
import { noSuchQueueError } from "../errors.ts";
import { Catalog, type Queue } from "./catalog.ts";

/**
 * The timeout of a request to the cluster. It is longer than a failover, and shorter than the
 * timeout of an SQS action.
 */
export const REQUEST_MS = 8_000;
const READ_MS = 4_000;
const MAX_AGE_MS = 1_000;
/**
 * The cache is not refreshed while it is unused. If it has been unused for this long, the next
 * request therefore waits for a refresh.
 */
const IDLE_MS = 2_000;
/** How long a request waits for the managers before it uses the cached state of its queue. */
const MAX_WAIT_MS = 500;
const PRODUCER_OPTIONS = { lingerMs: 2, deliveryMs: REQUEST_MS, bufferBytes: 128 * 1024 * 1024 };

const CACHES = new WeakMap<Client, QueueCache>();

export function queueCacheOf({ client }: { readonly client: Client }): QueueCache {
  if (!CACHES.has(client)) CACHES.set(client, new QueueCache(client));
  return CACHES.get(client)!;
}

export function existingQueue(catalog: Catalog, name: string): Queue {
  const queue = catalog.find(name);
  if (queue === undefined) throw noSuchQueueError();
  return queue;
}

export class QueueCache {
  private catalog: Catalog | null = null;
  /**
   * The metadata version of `catalog`, which is the cached list of queues. It is 0 if the catalog
   * was loaded with stale reads, which may have returned outdated topics or options.
   */
  private knownVersion = 0;
  private requestedAtMs = -Infinity;
  /** While the first refresh after an idle time is running, requests wait for it until this time. */
  private catchUpEndMs = -Infinity;
  private hasRefreshFailed = false;
  private running: Promise<Catalog> | null = null;
  private next: Promise<Catalog> | null = null;
  private readonly producers = new Map<string, { id: string; producer: Producer }>();
  /** For each queue that is being changed, a promise that resolves when its last change ends. */
  private readonly changes = new Map<string, Promise<unknown>>();

  constructor(private readonly client: Client) {}

  /**
   * Returns a queue as it was about a second ago. The call fails without the managers only if the
   * queue is not in the cache.
   */
  async recent(name: string): Promise<Queue> {
    const nowMs = this.client.clock.monotonicMs();
    const ageMs = nowMs - this.requestedAtMs;
    const isOutdated = ageMs >= IDLE_MS || nowMs < this.catchUpEndMs;
    if (isOutdated || this.catalog?.find(name) === undefined) return await this.current(name);
    if (ageMs >= MAX_AGE_MS) this.refreshInBackground();
    return this.catalog.find(name)!;
  }

  /** Returns a queue as it is now, or as it was last seen if the managers do not respond. */
  async current(name: string): Promise<Queue> {
    const known = this.catalog?.find(name);
    // A failure before an idle time says nothing about the managers now.
    if (this.client.clock.monotonicMs() - this.requestedAtMs >= IDLE_MS) {
      this.hasRefreshFailed = false;
    }
    if (known !== undefined && this.hasRefreshFailed) {
      this.refreshInBackground();
      return known;
    }
    const latest = this.latest();
    const timeout = () => new TrilogError("unavailable", "Cannot read queues: no manager responds");
    const catalog = await withTimeout(this.client.clock, MAX_WAIT_MS, latest, timeout)
      .catch(async () => {
        if (this.catalog === null) await this.load("stale");
        // Only the latest state proves that a queue does not exist.
        return this.catalog!.find(name) === undefined ? await latest : this.catalog!;
      });
    return existingQueue(catalog, name);
  }

  /** Returns a catalog that includes every change that was completed before the call. */
  latest(): Promise<Catalog> {
    const nowMs = this.client.clock.monotonicMs();
    if (nowMs - this.requestedAtMs >= IDLE_MS) this.catchUpEndMs = nowMs + MAX_WAIT_MS;
    this.requestedAtMs = nowMs;
    if (this.running === null) return this.running = this.refresh();
    // The managers may have answered the running refresh before this call, so another must follow.
    return this.next ??= this.running.catch(() => {}).then(() => {
      this.next = null;
      return this.running ??= this.refresh();
    });
  }

  /** Returns the producer that batches the messages of all requests for a queue. */
  producerOf({ name, id }: Queue): Producer {
    if (this.producers.get(name)?.id !== id) {
      this.producers.set(name, { id, producer: this.client.producer(PRODUCER_OPTIONS) });
    }
    return this.producers.get(name)!.producer;
  }

  /** Runs the changes of a queue one after another, so that each sees the result of the last. */
  change<T>(name: string, change: (catalog: Catalog) => Promise<T>): Promise<T> {
    const result = Promise.resolve(this.changes.get(name)).then(() => this.latest()).then(change);
    const ended: Promise<unknown> = result.catch(() => {}).then(() =>
      this.changes.get(name) === ended && this.changes.delete(name)
    );
    this.changes.set(name, ended);
    return result;
  }

  private refreshInBackground(): void {
    this.requestedAtMs = this.client.clock.monotonicMs();
    if (this.running === null) this.latest().catch(() => {});
  }

  private async refresh(): Promise<Catalog> {
    try {
      await this.load("linearizable");
      this.hasRefreshFailed = false;
      return this.catalog!;
    } catch (thrown) {
      this.hasRefreshFailed = true;
      throw thrown;
    } finally {
      this.running = null;
      this.catchUpEndMs = -Infinity;
    }
  }

  private async load(consistency: Consistency): Promise<void> {
    const { client: { managers }, knownVersion } = this;
    if (knownVersion > 0) {
      const request = { topics: [], consistency, knownVersion };
      const update = await managers.request(metadataUpdateMethod, request, READ_MS);
      if (update.metadata === null) return;
    }
    // The options are read last, so they are at least as recent as the version.
    const metadata = await managers.request(metadataMethod, { topics: null, consistency }, READ_MS);
    const { topics } = await managers.request(topicOptionsMethod, { consistency }, READ_MS);
    if (consistency === "stale" && this.catalog !== null) return;
    const options = new Map(topics.map(({ topic, options }) => [topic, options]));
    const catalog = this.catalog = new Catalog(metadata, options);
    this.knownVersion = consistency === "stale" ? 0 : catalog.version;
    for (const [name, { id }] of this.producers) {
      if (catalog.find(name)?.id !== id) this.producers.delete(name);
    }
  }
}
