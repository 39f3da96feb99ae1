/**
 * This module simulates user programs. They run the unmodified client library on simulated clocks
 * and sockets.
 */

import { textOf, utf8 } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Sockets } from "../../../consensus/net/socket.ts";
import type { BatchRecord } from "../../../queue/batch/batch_reader.ts";
import { Client, type ClientOptions } from "../../../queue/client/client.ts";
import type { Consumer } from "../../../queue/client/consumer.ts";
import { SimClock } from "../clock.ts";
import { SimProcess } from "../process.ts";
import type { PartitionContent, SentMessage } from "./reference.ts";
import type { Deployment } from "./deployment.ts";
import { identityFrom } from "./machine.ts";

/** A simulated process with a client that connects to the simulated managers and brokers. */
export class ClientProcess {
  readonly process: SimProcess;
  readonly clock: SimClock;
  readonly sockets: Sockets;
  readonly client: Client;

  constructor(
    readonly deployment: Deployment,
    readonly name: string,
    readonly random: Prng,
    login: Pick<ClientOptions, "user" | "password" | "token"> = {},
  ) {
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
      ...login,
    });
  }
}

/** A client program that runs until it is stopped. No fault kills its process. */
export abstract class ClientProgram extends ClientProcess {
  protected stopping = false;

  abstract start(): void;

  stop(): void {
    this.stopping = true;
  }
}

/** The maximum number of messages that a producer has in flight. */
const MAX_IN_FLIGHT = 40;

/** Sends messages at random times and records the outcome of each. */
export class ProducerProgram extends ClientProgram {
  private readonly producer = this.client.producer({
    batchBytes: this.random.pick([200, 2_000, 65_536]),
    deliveryMs: this.random.pick([3_000, 120_000, 120_000]),
    lingerMs: this.random.pick([0, 5]),
  });
  private messages = 0;
  private inFlight = 0;
  private burstEndsMs = 0;

  get busy(): boolean {
    return this.inFlight > 0;
  }

  /** The maximum virtual time until the outcome of a message is known. */
  get deliveryMs(): number {
    return this.producer.settings.deliveryMs;
  }

  start(): void {
    if (this.stopping) return;
    const { random, process } = this;
    const { messageEveryMs, burstMs, maxIdleMs } = this.deployment.options;
    let waitMs = random.between(1, 2 * messageEveryMs);
    // The producer idles between bursts, because Raft groups become quiescent only when nothing is
    // sent for a while.
    if (process.nowMs > this.burstEndsMs) {
      waitMs += random.below(maxIdleMs + 1);
      this.burstEndsMs = process.nowMs + waitMs + random.between(1, burstMs);
    }
    process.after(waitMs, "produce", () => {
      for (
        let messagesLeft = random.between(1, 4);
        messagesLeft > 0 && this.inFlight < MAX_IN_FLIGHT;
        messagesLeft -= 1
      ) {
        this.send(random.pick(this.deployment.options.topics).name);
      }
      this.start();
    });
  }

  /** Sends one message and resolves when its outcome is known. */
  async send(topic: string, partition?: number): Promise<SentMessage> {
    const { random, name, deployment: { reference, scheduler } } = this;
    this.messages += 1;
    const value = `${name}-${this.messages}${"x".repeat(random.below(200))}`;
    const sent = reference.recordSent(name, topic, value, scheduler.nowMs);
    this.inFlight += 1;
    const key = random.chance(0.5) ? utf8(`k${random.below(5)}`) : null;
    const partitionOption = partition === undefined ? {} : { partition };
    try {
      const delivered = await this.producer.send(topic, {
        key,
        value: utf8(value),
        ...partitionOption,
      });
      sent.partition = delivered.partition;
      sent.offset = delivered.offset;
      sent.outcome = "acknowledged";
    } catch (thrown) {
      sent.outcome = toTrilogError(thrown).outcomeUnknown ? "unknown" : "refused";
    }
    this.inFlight -= 1;
    return sent;
  }
}

/**
 * A slot for one member of a group. When the program in the slot dies or stops, a new process
 * replaces it.
 */
export abstract class MemberSlot {
  /** The first error that a program threw while its process was alive. */
  failure: unknown = null;
  /** Whether all faults have healed. From then on, programs no longer misbehave on purpose. */
  isHealed = false;
  protected clientProcess: ClientProcess | null = null;
  private program: { stop(): Promise<void> } | null = null;

  constructor(
    protected readonly deployment: Deployment,
    protected readonly name: string,
    protected readonly random: Prng,
  ) {}

  /** Starts the program in a new process. */
  protected abstract launch(
    clientProcess: ClientProcess,
    topics: string[],
  ): { stop(): Promise<void> };

  start(): void {
    if (this.clientProcess !== null) return;
    const { deployment, name, random } = this;
    this.clientProcess = new ClientProcess(deployment, name, random.fork());
    this.program = this.launch(
      this.clientProcess,
      deployment.options.topics.map(({ name }) => name),
    );
  }

  /**
   * Pauses the program for `forMs`, or ends it and starts a replacement after `forMs`. Returns
   * false if no program is running.
   */
  injectFault(how: "kill" | "stop" | "pause", forMs: number): boolean {
    const { clientProcess, deployment: { scheduler } } = this;
    if (clientProcess === null) return false;
    if (how === "pause") {
      clientProcess.process.pause();
      scheduler.after(forMs, `resume ${this.name}`, () => clientProcess.process.resume());
      return true;
    }
    this.clientProcess = null;
    const killAndReplace = () => {
      clientProcess.process.kill();
      scheduler.after(forMs, `start ${this.name}`, () => this.start());
    };
    if (how === "kill") killAndReplace();
    else this.program!.stop().catch(() => {}).then(killAndReplace);
    return true;
  }

  protected recordFailure({ process }: ClientProcess, thrown: unknown): void {
    if (process.alive) this.failure ??= thrown;
  }
}

/** The name of the consumer group. */
export const GROUP = "readers";

export class ConsumerSlot extends MemberSlot {
  protected override launch(clientProcess: ClientProcess, topics: string[]): Consumer {
    const consumer = clientProcess.client.consumer(GROUP, topics, {
      from: "earliest",
      onBehind: "earliest",
      autoCommitMs: this.random.pick([100, 1_000]),
      sessionTimeoutMs: this.random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    this.run(consumer).catch((thrown) => this.recordFailure(clientProcess, thrown));
    return consumer;
  }

  private async run(consumer: Consumer): Promise<void> {
    for (;;) {
      const message = await consumer.next();
      if (message === null) return;
      const { topic, partition, offset, value } = message;
      this.deployment.reference.recordDelivery(GROUP, topic, partition, offset, textOf(value!));
    }
  }
}

/**
 * Periodically reads partitions from random offsets, to check that old messages are still
 * available.
 */
export class ReaderProgram extends ClientProgram {
  failure: unknown = null;

  start(): void {
    this.run().catch((thrown) => this.failure ??= thrown);
  }

  private async run(): Promise<void> {
    const { random, clock } = this;
    while (!this.stopping) {
      await sleep(clock, random.between(1, MAX_READER_DELAY_MS));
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
        this.deployment.reference.recordDelivery(name, topic, partition, offset, textOf(value!));
      }
    }
  }
}

const MAX_READER_DELAY_MS = 4_000;

/**
 * Reads a whole partition with the client library. `text` converts each record to the value that is
 * kept.
 */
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
