/** This module sends messages of the ledger with the library's producer. */

import type { Producer } from "../../../../../client/producer/producer.ts";
import type { ProducerOptions } from "../../../../../client/producer/producer_options.ts";
import type { Call } from "../../history.ts";
import type { Message, MessageOptions } from "../../messages.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";

export class Sender {
  private readonly producers = new WeakMap<Session, Producer>();

  constructor(
    private readonly world: MixWorld,
    private readonly user: string,
    private readonly topic: string,
    /** Identifies the producer, whose messages stay in order. */
    private readonly name: string,
    private readonly options: ProducerOptions = { deliveryMs: 10_000 },
  ) {}

  send(options: MessageOptions = {}): Promise<Call<Message>> {
    const { world, topic } = this;
    const session = world.session(this.user);
    const producer = this.producers.get(session) ?? session.client.producer(this.options);
    this.producers.set(session, producer);
    return session.send(topic, "library", async (call) => {
      const message = world.messages.create(topic, call, { ...options, sender: this.name });
      const { key, body: value } = message;
      const { partition, offset } = await producer.send(topic, { key, value });
      message.address = { partition, offset };
      world.operations.add("acknowledged");
      return message;
    });
  }

  /** Sends several messages at once, and resolves with the last call. */
  async sendMany(count: number, options: MessageOptions = {}): Promise<Call<Message>> {
    return (await Promise.all(Array.from({ length: count }, () => this.send(options)))).at(-1)!;
  }

  /** Sends messages until one is acknowledged. */
  sendOne(): Promise<Message> {
    return this.world.untilDone(() => this.send({ key: "probe" }));
  }
}
