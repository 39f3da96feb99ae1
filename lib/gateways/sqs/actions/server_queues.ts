/**
 * This module presents a server's directory of topics as queues, and keeps what the requests for one
 * queue share. Sending, receiving and deleting need the managers only for a queue's first routes.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Client } from "../../../client/client.ts";
import type { TopicDirectory, Topics } from "../../../client/connection/topic_directory.ts";
import { repeatAfterConflict } from "../../../client/topic_changes.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import type { ActionContext } from "../action.ts";
import { noSuchQueueError } from "../errors.ts";
import { Catalog, type Queue } from "./catalog.ts";
import { requireOpenCluster } from "../../../protocol/backups/closed_cluster.ts";

/**
 * The timeout of a request to the cluster. It is longer than a failover, and shorter than the
 * timeout of an SQS action.
 */
export const REQUEST_MS = 8_000;
const PRODUCER_OPTIONS = { lingerMs: 2, deliveryMs: REQUEST_MS, bufferBytes: 128 * 1024 * 1024 };

const BY_CLIENT = new WeakMap<Client, ServerQueues>();

export function queuesOf({ client, topics }: ActionContext): ServerQueues {
  return BY_CLIENT.getOrInsertComputed(client, () => new ServerQueues(client, topics));
}

export function existingQueue(catalog: Catalog, name: string): Queue {
  const queue = catalog.find(name);
  if (queue === undefined) throw noSuchQueueError();
  return queue;
}

export class ServerQueues {
  private catalog: Catalog | null = null;
  private readonly producers = new Map<string, { id: string; producer: Producer }>();
  /** For each queue that is being changed, a promise that resolves when its last change ends. */
  private readonly changes = new Map<string, Promise<unknown>>();

  constructor(private readonly client: Client, private readonly topics: TopicDirectory) {}

  /** Returns a queue as this server knows it. It needs the managers only if the queue is unknown. */
  async recent(name: string): Promise<Queue> {
    return existingQueue(this.catalogOf(await this.topics.including(name)), name);
  }

  /** Returns a queue as it is now, or as it was last seen if the managers do not respond. */
  async current(name: string): Promise<Queue> {
    if (this.topics.current?.byName.has(name)) await this.topics.tryLatest();
    return await this.recent(name);
  }

  /** Returns a catalog that includes every change that was completed before the call. */
  async latest(): Promise<Catalog> {
    return this.catalogOf(await this.topics.latest());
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
    const result = Promise.resolve(this.changes.get(name)).then(() =>
      repeatAfterConflict(this.client.clock, REQUEST_MS, () => this.latest().then(change))
    );
    const ended: Promise<unknown> = result.catch(ignoreBecause("its own caller receives the error"))
      .then(() => this.changes.get(name) === ended && this.changes.delete(name));
    this.changes.set(name, ended);
    return result;
  }

  private catalogOf(topics: Topics): Catalog {
    requireOpenCluster(topics, "use queues");
    if (this.catalog?.topics === topics) return this.catalog;
    for (const [name, { id }] of this.producers) {
      if (topics.byName.get(name)?.id !== id) this.producers.delete(name);
    }
    return this.catalog = new Catalog(topics);
  }
}
