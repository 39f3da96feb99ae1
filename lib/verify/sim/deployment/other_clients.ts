/**
 * This module simulates Kafka and HTTP clients. Each sends one message at a time and retries until
 * the outcome is known.
 */

import { utf8 } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { Retry, withTimeout } from "../../../base/retry.ts";
import { BatchBuilder } from "../../../queue/batch/batch_writer.ts";
import { RemoteCluster } from "../../../queue/kafka/remote/cluster.ts";
import { RemoteProducer } from "../../../queue/kafka/remote/producer.ts";
import { ClientProgram } from "./clients.ts";
import { post } from "./http.ts";
import type { SentMessage } from "./reference.ts";

/** The maximum time for which a message is retried. */
export const DELIVERY_TIMEOUT_MS = 60_000;
const ATTEMPT_MS = 3_000;
const MAX_SEND_INTERVAL_MS = 1_000;
const RETRY_DELAY_MS = 100;

function timeoutError(): TrilogError {
  return new TrilogError("unavailable", "Cannot complete the request: no response arrived in time");
}

interface PartitionOffset {
  readonly partition: number;
  readonly offset: number;
}

export abstract class OtherClient extends ClientProgram {
  busy = false;
  /** The number of messages that were acknowledged. */
  acknowledged = 0;
  private messages = 0;

  /**
   * Resolves when the message is stored. Rejects if the outcome is still unknown after
   * `DELIVERY_TIMEOUT_MS`.
   */
  protected abstract deliver(topic: string, message: SentMessage): Promise<PartitionOffset>;

  start(): void {
    void this.run();
  }

  /** Retries an attempt until it succeeds. Rejects with the last error after `DELIVERY_TIMEOUT_MS`. */
  protected async withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    const retry = new Retry(this.clock, this.clock.monotonicMs() + DELIVERY_TIMEOUT_MS);
    const ending = await retry.run(attempt, () => RETRY_DELAY_MS);
    if (ending.kind === "answered") return ending.response;
    throw ending.error!;
  }

  private async run(): Promise<void> {
    const { random, clock, name } = this;
    const { scheduler, options, reference } = this.deployment;
    while (!this.stopping) {
      this.busy = true;
      const topic = random.pick(options.topics).name;
      const sent = reference.recordSent(name, topic, `${name}-${++this.messages}`, scheduler.nowMs);
      try {
        Object.assign(sent, await this.deliver(topic, sent), { outcome: "acknowledged" });
        this.acknowledged += 1;
      } catch {
        sent.outcome = "unknown";
      }
      this.busy = false;
      await sleep(clock, random.between(1, MAX_SEND_INTERVAL_MS));
    }
  }
}

export class KafkaClient extends OtherClient {
  private readonly cluster = new RemoteCluster({
    // All addresses are listed, because every broker may have moved since the first connection.
    bootstrap: this.deployment.brokers.map(({ address }) => address),
    clock: this.clock,
    sockets: this.sockets,
    user: null,
    newNonce: () => "",
    attemptTimeoutMs: ATTEMPT_MS,
  });
  private readonly producer = new RemoteProducer(this.cluster, this.clock, DELIVERY_TIMEOUT_MS);

  protected override async deliver(
    topic: string,
    { value }: SentMessage,
  ): Promise<PartitionOffset> {
    if (this.cluster.partitionCount(topic) === 0) {
      await this.withRetries(() => this.cluster.refresh());
    }
    const partition = this.random.below(this.cluster.partitionCount(topic));
    const batch = new BatchBuilder();
    batch.add(null, utf8(value), Math.floor(this.clock.wallMs()));
    const offset = await this.producer.send(topic, partition, batch, "none");
    return { partition, offset };
  }
}

export class HttpClient extends OtherClient {
  /** The registered producer id for each topic. */
  private readonly ids = new Map<string, number>();

  protected override async deliver(
    topic: string,
    { value }: SentMessage,
  ): Promise<PartitionOffset> {
    if (!this.ids.has(topic)) {
      const request = { topic, request_id: `${this.name} ${topic}` };
      const { producer_id: id } = await this.postWithRetries("/producer/register", request);
      this.ids.set(topic, Number(id));
    }
    const request = { topic, producer_id: this.ids.get(topic)!, message: value, request_id: value };
    const { partition, offset } = await this.postWithRetries("/producer/produce", request);
    return { partition: Number(partition), offset: Number(offset) };
  }

  /** Retries a request at random servers until it succeeds. The request id makes it idempotent. */
  private async postWithRetries(path: string, request: Readonly<Record<string, string | number>>) {
    const { random, clock, sockets } = this;
    return await this.withRetries(async () => {
      const { address } = random.pick(this.deployment.brokers);
      const response = post(sockets, address, path, request);
      const { status, fields } = await withTimeout(clock, ATTEMPT_MS, response, timeoutError);
      if (status !== 200) throw new Error(`${status}: ${JSON.stringify(fields)}`);
      return fields;
    });
  }
}
