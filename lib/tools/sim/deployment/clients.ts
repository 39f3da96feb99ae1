/** Programs of users: they use the client library as it is, on simulated clocks and sockets. */

import { textOf, utf8 } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Sockets } from "../../../consensus/net/socket.ts";
import type { BatchRecord } from "../../../queue/batch/batch_reader.ts";
import { Client } from "../../../queue/client/client.ts";
import type { Consumer } from "../../../queue/client/consumer.ts";
import { SimClock } from "../clock.ts";
import { SimProcess } from "../process.ts";
import type { PartitionContent, SentMessage } from "./reference.ts";
import type { Deployment } from "./deployment.ts";
import { identityFrom } from "./machine.ts";

/** A process with a client of the deployment in it. */
export class ClientProcess {
  readonly process: SimProcess;
  readonly clock: SimClock;
  readonly sockets: Sockets;
  readonly client: Client;

  constructor(readonly deployment: Deployment, readonly name: string, readonly random: Prng) {
    const { scheduler, streams, options: { turnMs } } = deployment;
    this.process = new SimProcess(scheduler, name);
    deployment.clientProcesses.push(this.process);
    this.clock = new SimClock(this.process, { rate: 1, wallOffsetMs: 0, turnMs });
    this.sockets = streams.socketsOf(this.process);
    this.client = Client.unconnected({
      bootstrap: random.shuffled(deployment.peers.map(({ address }) => address)),
      name,
      clock: this.clock,
      random: random.fork(),
      newRequestId: () => identityFrom(random),
      sockets: this.sockets,
    });
  }
}

/** A client that works from its start until it is stopped, and whose process no fault ends. */
export abstract class ClientProgram extends ClientProcess {
  protected stopping = false;

  abstract start(): void;

  stop(): void {
    this.stopping = true;
  }
}

/** Messages that a producer has under way at most. */
const MOST_UNDER_WAY = 40;

/** Sends messages at random moments and writes down what became of each. */
export class ProducerProgram extends ClientProgram {
  private readonly producer = this.client.producer({
    batchBytes: this.random.pick([200, 2_000, 65_536]),
    deliveryMs: this.random.pick([3_000, 120_000, 120_000]),
    lingerMs: this.random.pick([0, 5]),
  });
  private messages = 0;
  private underWay = 0;
  private burstEndsMs = 0;

  get busy(): boolean {
    return this.underWay > 0;
  }

  /** Virtual time until a message's fate is known at the latest. */
  get deliveryMs(): number {
    return this.producer.settings.deliveryMs;
  }

  start(): void {
    if (this.stopping) return;
    const { random, process } = this;
    const { messageEveryMs, burstMs, lullMs } = this.deployment.options;
    let waitMs = random.between(1, 2 * messageEveryMs);
    // Groups come to rest only where nothing is sent for a while.
    if (process.nowMs > this.burstEndsMs) {
      waitMs += random.below(lullMs + 1);
      this.burstEndsMs = process.nowMs + waitMs + random.between(1, burstMs);
    }
    process.after(waitMs, "produce", () => {
      for (let left = random.between(1, 4); left > 0 && this.underWay < MOST_UNDER_WAY; left -= 1) {
        this.send(random.pick(this.deployment.options.topics).name);
      }
      this.start();
    });
  }

  /** One message more; resolves when its fate is known. */
  async send(topic: string, partition?: number): Promise<SentMessage> {
    const { random, name, deployment: { reference, scheduler } } = this;
    this.messages += 1;
    const value = `${name}-${this.messages}${"x".repeat(random.below(200))}`;
    const sent = reference.noteSent(name, topic, value, scheduler.nowMs);
    this.underWay += 1;
    const key = random.chance(0.5) ? utf8(`k${random.below(5)}`) : null;
    const place = partition === undefined ? {} : { partition };
    try {
      const delivered = await this.producer.send(topic, { key, value: utf8(value), ...place });
      sent.partition = delivered.partition;
      sent.offset = delivered.offset;
      sent.outcome = "acknowledged";
    } catch (thrown) {
      sent.outcome = toTrilogError(thrown).outcomeUnknown ? "unknown" : "refused";
    }
    this.underWay -= 1;
    return sent;
  }
}

/** A place in a group: a program dies or stops there, and another one takes over. */
export abstract class Seat {
  /** What ended a program that was alive. */
  failure: unknown = null;
  /** Everything is healed: programs make no more trouble of their own. */
  isCalm = false;
  protected environment: ClientProcess | null = null;
  private program: { stop(): Promise<void> } | null = null;

  constructor(
    protected readonly deployment: Deployment,
    protected readonly name: string,
    protected readonly random: Prng,
  ) {}

  /** Begins the program of a new process. */
  protected abstract launch(
    environment: ClientProcess,
    topics: string[],
  ): { stop(): Promise<void> };

  start(): void {
    if (this.environment !== null) return;
    const { deployment, name, random } = this;
    this.environment = new ClientProcess(deployment, name, random.fork());
    this.program = this.launch(this.environment, deployment.options.topics.map(({ name }) => name));
  }

  /** Has the program stand still for a while, or another one start after it; false where there is none. */
  strike(how: "kill" | "stop" | "pause", forMs: number): boolean {
    const { environment, deployment: { scheduler } } = this;
    if (environment === null) return false;
    if (how === "pause") {
      environment.process.pause();
      scheduler.after(forMs, `resume ${this.name}`, () => environment.process.resume());
      return true;
    }
    this.environment = null;
    const ended = () => {
      environment.process.kill();
      scheduler.after(forMs, `start ${this.name}`, () => this.start());
    };
    if (how === "kill") ended();
    else this.program!.stop().catch(() => {}).then(ended);
    return true;
  }

  protected failed({ process }: ClientProcess, thrown: unknown): void {
    if (process.alive) this.failure ??= thrown;
  }
}

/** The consumer group. */
export const GROUP = "readers";

export class ConsumerSeat extends Seat {
  protected override launch(environment: ClientProcess, topics: string[]): Consumer {
    const consumer = environment.client.consumer(GROUP, topics, {
      from: "earliest",
      onBehind: "earliest",
      autoCommitMs: this.random.pick([100, 1_000]),
      sessionTimeoutMs: this.random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    this.run(consumer).catch((thrown) => this.failed(environment, thrown));
    return consumer;
  }

  private async run(consumer: Consumer): Promise<void> {
    for (;;) {
      const message = await consumer.next();
      if (message === null) return;
      const { topic, partition, offset, value } = message;
      this.deployment.reference.noteDelivery(GROUP, topic, partition, offset, textOf(value!));
    }
  }
}

/** Reads partitions from random offsets on, from time to time: old messages must still be there, too. */
export class ReaderProgram extends ClientProgram {
  failure: unknown = null;

  start(): void {
    this.run().catch((thrown) => this.failure ??= thrown);
  }

  private async run(): Promise<void> {
    const { random, clock } = this;
    while (!this.stopping) {
      await sleep(clock, random.between(1, LONGEST_READER_PAUSE_MS));
      const topic = random.pick(this.deployment.options.topics);
      try {
        await this.read(topic.name, random.below(topic.partitions));
      } catch (thrown) {
        const { code, retryable } = toTrilogError(thrown);
        if (!retryable && code !== "offset_out_of_range") throw thrown;
      }
    }
  }

  private async read(topic: string, partition: number): Promise<void> {
    const { client, random, name } = this;
    const start = await client.offset(topic, partition, "earliest");
    const end = await client.offset(topic, partition, "latest");
    const from = random.chance(0.5) ? start : random.between(start, end);
    const reader = client.reader(topic, partition, { from, maxBytes: 2_000, patienceMs: 3_000 });
    while (reader.offset < end && !this.stopping) {
      const { records } = await reader.next();
      for (const { offset, value } of records) {
        this.deployment.reference.noteDelivery(name, topic, partition, offset, textOf(value!));
      }
    }
  }
}

const LONGEST_READER_PAUSE_MS = 4_000;

/** Everything that a partition holds, read by the client library; `text`: what is kept of a message. */
export async function readAll(
  { client, clock }: ClientProcess,
  topic: string,
  partition: number,
  text: (record: BatchRecord) => string = ({ value }) => textOf(value!),
): Promise<PartitionContent> {
  for (;;) {
    try {
      const startOffset = await client.offset(topic, partition, "earliest");
      const end = await client.offset(topic, partition, "latest");
      const reader = client.reader(topic, partition, { from: startOffset });
      const values = new Map<number, string>();
      while (reader.offset < end) {
        const { records } = await reader.next();
        for (const record of records) values.set(record.offset, text(record));
      }
      return { startOffset, values };
    } catch (thrown) {
      const { code, retryable } = toTrilogError(thrown);
      if (!retryable && code !== "offset_out_of_range") throw thrown;
      await sleep(clock, 50);
    }
  }
}
