/** This module runs a continuous producer and verifies the resulting topic. */

import { assertEquals } from "@std/assert";
import type { RunningProcess } from "../../tools/harness/harness.ts";
import { Pace } from "./pace.ts";
import { numberedLines, type QueueCluster } from "../../tools/harness/queue_cluster.ts";

/** Feeds numbered lines to a producer continuously until it is stopped. */
export class Feed {
  readonly process: RunningProcess;
  /** The number of lines written to the producer so far. */
  sentCount = 0;
  private stopping = false;
  private readonly pace = new Pace();
  private readonly feeding: Promise<void>;

  constructor(cluster: QueueCluster, topic: string) {
    this.process = cluster.start("produce", topic, "--json");
    this.feeding = this.feed();
    // A failure of the producer is reported to the caller that waits for it.
    this.feeding.catch(() => {});
  }

  /** The number of messages acknowledged so far. */
  get acknowledged(): number {
    return this.process.lines("stdout").length;
  }

  /** Waits until `count` more messages have been acknowledged. */
  async progress(count: number): Promise<void> {
    const target = this.acknowledged + count;
    await this.pace.until(`${count} more acknowledgements`, () => this.acknowledged >= target);
  }

  /** Closes the input and asserts that the producer delivered every message. */
  async finish(): Promise<void> {
    this.stopping = true;
    await this.feeding;
    await this.process.endInput();
    assertEquals(await this.process.status(), 0, this.process.text("stderr"));
    assertEquals(this.acknowledged, this.sentCount);
  }

  private async feed(): Promise<void> {
    while (!this.stopping) {
      const lines = numberedLines(this.sentCount, 20);
      this.sentCount += lines.length;
      await this.process.write(`${lines.join("\n")}\n`);
      await this.pace.pause(2);
    }
  }
}

/** Asserts that the topic holds exactly the lines that were sent, each once and in order. */
export async function assertComplete(cluster: QueueCluster, sentCount: number): Promise<void> {
  const printed = (await cluster.runOk(["consume", "t"])).split("\n").slice(0, -1);
  assertEquals(printed.length, sentCount);
  assertEquals(printed, numberedLines(0, sentCount));
}

/** Asserts that a topic with several partitions holds each line exactly once, in any order. */
export async function assertAllThere(cluster: QueueCluster, sentCount: number): Promise<void> {
  const printed = (await cluster.runOk(["consume", "t"])).split("\n").slice(0, -1);
  const numberOf = (line: string) => Number(line.slice("line ".length));
  printed.sort((left, right) => numberOf(left) - numberOf(right));
  assertEquals(printed.length, sentCount);
  assertEquals(printed, numberedLines(0, sentCount));
}
