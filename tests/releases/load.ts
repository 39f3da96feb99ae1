/** This module keeps a producer and a consumer busy while a cluster is upgraded. */

import { assert, assertEquals } from "@std/assert";
import { eventually, type RunningProcess } from "../../tools/harness/harness.ts";
import type { QueueCluster } from "../../tools/harness/queue_cluster.ts";

/** A continuous flow of lines through a topic, driven by clients of the old release. */
export class Load {
  private readonly producer: RunningProcess;
  private readonly consumer: RunningProcess;
  private sent = 0;
  private readonly timer: ReturnType<typeof setInterval>;

  constructor(cluster: QueueCluster, readonly topic: string, ...consumerFlags: string[]) {
    this.producer = cluster.start("produce", topic);
    this.consumer = cluster.start("consume", topic, "--follow", ...consumerFlags);
    this.timer = setInterval(() => this.send(), 50);
  }

  /** Sends one line. If the producer has exited, {@link end} reports that. */
  private send(): void {
    this.producer.write(`${this.sent++}\n`).catch(() => clearInterval(this.timer));
  }

  /** Waits until all lines that were sent so far have been consumed. */
  async waitUntilConsumed(): Promise<void> {
    const { sent, producer } = this;
    const lines = this.consumer.lines("stdout");
    await eventually(`message ${sent}`, () => {
      return lines.length >= sent || producer.exited;
    }, 120_000);
    assert(!producer.exited || lines.length >= sent, producer.text("stderr"));
  }

  /** The lines that were sent. */
  get expected(): string[] {
    return Array.from({ length: this.sent }, (_, at) => String(at));
  }

  /**
   * Stops the load, and asserts that every line arrived once and in order and that no client saw an
   * error.
   */
  async end(): Promise<void> {
    clearInterval(this.timer);
    await this.producer.endInput().catch(() => {});
    assertEquals(await this.producer.status(), 0, this.producer.text("stderr"));
    const lines = this.consumer.lines("stdout");
    await eventually("the last message", () => lines.length >= this.sent, 120_000);
    assertEquals(this.consumer.lines("stdout"), this.expected);
    assert(!this.consumer.exited, this.consumer.text("stderr"));
  }
}
