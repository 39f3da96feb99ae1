/** Clients that speak Kafka's protocol and HTTP: each sends a message, until its outcome is known. */

import { utf8 } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { Retry, within } from "../../../base/retry.ts";
import { BatchBuilder } from "../../../queue/batch/batch_writer.ts";
import { RemoteCluster } from "../../../queue/kafka/remote/cluster.ts";
import { RemoteProducer } from "../../../queue/kafka/remote/producer.ts";
import { ClientProgram } from "./clients.ts";
import { post } from "./http.ts";
import type { SentMessage } from "./reference.ts";

/** Longest time for a message's fate. */
export const PATIENCE_MS = 60_000;
const ATTEMPT_MS = 3_000;
const LONGEST_PAUSE_MS = 1_000;
const PAUSE_MS = 100;

function tooLate(): TrilogError {
  return new TrilogError("unavailable", "Cannot wait longer for an answer");
}

interface Place {
  readonly partition: number;
  readonly offset: number;
}

export abstract class OtherClient extends ClientProgram {
  busy = false;
  /** Messages that are stored for certain. */
  acknowledged = 0;
  private messages = 0;

  /** Resolves when the message is stored; rejects where that is not known after the patience. */
  protected abstract deliver(topic: string, message: SentMessage): Promise<Place>;

  start(): void {
    void this.run();
  }

  /** Repeats an attempt until it succeeds; rejects with its last failure after the patience. */
  protected async repeated<T>(attempt: () => Promise<T>): Promise<T> {
    const retry = new Retry(this.clock, this.clock.monotonicMs() + PATIENCE_MS);
    const ending = await retry.run(attempt, () => PAUSE_MS);
    if (ending.kind === "answered") return ending.answer;
    throw ending.error!;
  }

  private async run(): Promise<void> {
    const { random, clock, name } = this;
    const { scheduler, options, reference } = this.deployment;
    while (!this.stopping) {
      this.busy = true;
      const topic = random.pick(options.topics).name;
      const sent = reference.noteSent(name, topic, `${name}-${++this.messages}`, scheduler.nowMs);
      try {
        Object.assign(sent, await this.deliver(topic, sent), { outcome: "acknowledged" });
        this.acknowledged += 1;
      } catch {
        sent.outcome = "unknown";
      }
      this.busy = false;
      await sleep(clock, random.between(1, LONGEST_PAUSE_MS));
    }
  }
}

export class KafkaClient extends OtherClient {
  private readonly cluster = new RemoteCluster({
    // Brokers may all have moved since the first connection.
    bootstrap: this.deployment.brokers.map(({ address }) => address),
    clock: this.clock,
    sockets: this.sockets,
    user: null,
    newNonce: () => "",
    attemptMs: ATTEMPT_MS,
  });
  private readonly producer = new RemoteProducer(this.cluster, this.clock, PATIENCE_MS);

  protected override async deliver(topic: string, { value }: SentMessage): Promise<Place> {
    if (this.cluster.partitionCount(topic) === 0) {
      await this.repeated(() => this.cluster.refresh());
    }
    const partition = this.random.below(this.cluster.partitionCount(topic));
    const batch = new BatchBuilder();
    batch.add(null, utf8(value), Math.floor(this.clock.wallMs()));
    const offset = await this.producer.send(topic, partition, batch, "none");
    return { partition, offset };
  }
}

export class HttpClient extends OtherClient {
  /** Registrations by topic. */
  private readonly ids = new Map<string, number>();

  protected override async deliver(topic: string, { value }: SentMessage): Promise<Place> {
    if (!this.ids.has(topic)) {
      const request = { topic, request_id: `${this.name} ${topic}` };
      const { producer_id: id } = await this.ask("/producer/register", request);
      this.ids.set(topic, Number(id));
    }
    const request = { topic, producer_id: this.ids.get(topic)!, message: value, request_id: value };
    const { partition, offset } = await this.ask("/producer/produce", request);
    return { partition: Number(partition), offset: Number(offset) };
  }

  /** Repeats a request at any server until it is done: its id makes it count once. */
  private async ask(path: string, request: Readonly<Record<string, string | number>>) {
    const { random, clock, sockets } = this;
    return await this.repeated(async () => {
      const { address } = random.pick(this.deployment.brokers);
      const asked = post(sockets, address, path, request);
      const { status, fields } = await within(clock, ATTEMPT_MS, asked, tooLate);
      if (status !== 200) throw new Error(`${status}: ${JSON.stringify(fields)}`);
      return fields;
    });
  }
}
