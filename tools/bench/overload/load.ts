/** This module offers jobs at a rate, records each outcome, and compares them with the topic. */

import type { Client } from "../../../lib/client/mod.ts";
import { nowMs, sleep } from "../../harness/harness.ts";
import { type Outcome, PATIENCE_MS, type Send } from "./senders.ts";

/** This bounds the benchmark's own memory. */
const MAX_PENDING = 50_000;
const STEP_MS = 20;
const DRAIN_MS = 30_000;

export class Load {
  readonly counts: Record<Outcome, number> = { stored: 0, refused: 0, unsent: 0, unknown: 0 };
  private readonly outcomes: Outcome[] = [];
  /** The start times of the unanswered calls, oldest first. */
  private readonly pending = new Map<number, number>();
  /** The start of the latest call that failed or took longer than `PATIENCE_MS`. */
  lastFailedMs = -Infinity;

  constructor(private readonly send: Send) {}

  /** All calls that began before this time have been answered. */
  get answeredUntilMs(): number {
    return this.pending.values().next().value ?? nowMs();
  }

  async call(): Promise<void> {
    const number = this.outcomes.push("unknown") - 1;
    const startMs = nowMs();
    this.pending.set(number, startMs);
    const outcome = this.pending.size > MAX_PENDING ? "unsent" : await this.send(number);
    this.pending.delete(number);
    this.outcomes[number] = outcome;
    this.counts[outcome] += 1;
    if (outcome === "stored" && nowMs() - startMs <= PATIENCE_MS) return;
    this.lastFailedMs = Math.max(this.lastFailedMs, startMs);
  }

  /** Returns the jobs a second that callers store if each waits for its answer. */
  closedLoop(callers: number, forMs: number, maxCalls = Infinity): Promise<number> {
    const endMs = nowMs() + forMs;
    const caller = async () => {
      while (nowMs() < endMs && maxCalls-- > 0) await this.call();
    };
    return this.rateDuring(() => Promise.all(Array.from({ length: callers }, caller)));
  }

  /** Starts calls without waiting for answers, and returns the jobs a second that were stored. */
  offer(perSecond: number, forMs: number): Promise<number> {
    return this.rateDuring(async () => {
      for (let count = 0, startMs = nowMs(); nowMs() < startMs + forMs;) {
        await sleep(STEP_MS);
        const dueCount = Math.min(nowMs() - startMs, forMs) * perSecond / 1_000;
        for (; count < dueCount; count += 1) void this.call();
      }
    });
  }

  /** Returns the number of jobs that are lost, stored twice, or stored although they were refused. */
  async audit(client: Client, topic: string): Promise<number> {
    for (const endMs = nowMs() + DRAIN_MS; this.pending.size > 0 && nowMs() < endMs;) {
      await sleep(STEP_MS);
    }
    // A call that is still unanswered may or may not be stored.
    const outcomes = [...this.outcomes];
    const copies = new Uint8Array(outcomes.length);
    const decoder = new TextDecoder();
    const { partitions } = await client.topic(topic);
    const ends = await Promise.all(partitions.map((_, at) => client.offset(topic, at, "latest")));
    const until = (_: string, partition: number) => ends[partition];
    for await (const { value } of client.consumer("audit", [topic], { from: "earliest", until })) {
      const number = /#(\d+)#/.exec(decoder.decode(value?.subarray(0, 16)))?.[1];
      if (number !== undefined) copies[Number(number)] += 1;
    }
    return outcomes.filter((outcome, number) =>
      outcome === "unknown" ? copies[number] > 1 : copies[number] !== Number(outcome === "stored")
    ).length;
  }

  private async rateDuring(run: () => Promise<unknown>): Promise<number> {
    const [startMs, before] = [nowMs(), { ...this.counts }];
    await run();
    return (this.counts.stored - before.stored) / (nowMs() - startMs) * 1_000;
  }
}
