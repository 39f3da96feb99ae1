/**
 * This module wraps the client library in a simple producer and consumer of text messages, for
 * programs that only send and receive. Both connect when they are first used.
 *
 * ```ts
 * import { MyConsumer, MyProducer } from "./examples.ts";
 *
 * const broker = Deno.env.get("TRILOG_BOOTSTRAP") ?? "127.0.0.1:9001";
 * const producer = new MyProducer(["orders"], broker);
 * if (producer.canSend()) producer.send("orders", "one apple");
 * await producer.stop(); // waits until all messages are delivered
 *
 * const consumer = new MyConsumer(["orders"], broker);
 * console.log(await consumer.getNext());
 * await consumer.stop(); // the next consumer continues after this one's last message
 * ```
 *
 * @module
 */

import { textOf, utf8 } from "../base/encoding/bytes.ts";
import { TrilogError } from "../base/errors.ts";
import { Client } from "./client.ts";
import type { Consumer } from "./consumer/consumer.ts";
import type { Producer } from "./producer/producer.ts";
import type { Delivered } from "./producer/producer_options.ts";

/** Sends text messages to a fixed set of topics. */
export class MyProducer {
  private readonly client: Client;
  private readonly producer: Producer;

  /** `broker` is a comma-separated list of manager addresses. */
  constructor(private readonly topics: readonly string[], broker: string) {
    this.client = Client.unconnected({ bootstrap: broker.split(",") });
    this.producer = this.client.producer();
  }

  /** Returns false if too many messages are waiting to be delivered, and true otherwise. */
  canSend(): boolean {
    return this.producer.canSend;
  }

  /**
   * Sends one message and resolves when it is durable. You need not await the result, because
   * {@link MyProducer.stop} waits for all messages. Rejects if the topic was not passed to the
   * constructor.
   */
  async send(topic: string, text: string): Promise<Delivered> {
    if (!this.topics.includes(topic)) {
      const message = `Cannot send to ${topic}: this producer sends to ${this.topics.join(", ")}` +
        ". Add the topic to those that you pass to its constructor";
      throw new TrilogError("invalid_argument", message);
    }
    return await this.producer.send(topic, { value: utf8(text) });
  }

  /** Waits until all messages have been delivered, then disconnects. */
  async stop(): Promise<void> {
    await this.producer.stop();
    this.client.close();
  }
}

/**
 * Receives text messages from a set of topics. Each message goes to one consumer of the group, at
 * least once.
 */
export class MyConsumer {
  private readonly client: Client;
  private readonly consumer: Consumer;

  /** `broker` is a comma-separated list of manager addresses. */
  constructor(topics: readonly string[], broker: string, group = "my-consumers") {
    this.client = Client.unconnected({ bootstrap: broker.split(",") });
    this.consumer = this.client.consumer(group, topics);
  }

  /** Waits for the next message. Returns null after {@link MyConsumer.stop}. */
  async getNext(): Promise<string | null> {
    const message = await this.consumer.next();
    return message === null ? null : textOf(message.value ?? new Uint8Array(0));
  }

  /** Commits the received messages for the group, then disconnects. */
  async stop(): Promise<void> {
    await this.consumer.stop();
    this.client.close();
  }
}
