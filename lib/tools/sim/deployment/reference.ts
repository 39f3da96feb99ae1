/**
 * What the clients of a deployment did and what they were answered, and whether that agrees with what its
 * partitions hold in the end.
 */

import { auditLog, type Sent } from "../../check/log_audit.ts";
import { BrokenInvariant } from "../oracle.ts";

export interface SentMessage extends Sent {
  readonly topic: string;
  /** Of its acknowledgement. */
  partition: number;
  /** Virtual time at which it was given away. */
  readonly sentMs: number;
}

/** What a partition holds; offsets without a message were given up in a recovery. */
export interface PartitionContent {
  readonly startOffset: number;
  /** The value at each offset. */
  readonly values: ReadonlyMap<number, string>;
}

/** The same at the end of a run, with the partition that it is of. */
export interface ScannedPartition extends PartitionContent {
  readonly topic: string;
  readonly partition: number;
  readonly groupId: string;
}

/** A partition went on from one replica's log. */
interface Recovery {
  /** Messages at this offset and after it may be lost, if they were sent before the recovery. */
  from: number;
  atMs: number;
}

export class Reference {
  readonly sent: SentMessage[] = [];
  /** By consumer group and partition: the value that was handed out at each offset. */
  private readonly handedOut = new Map<string, Map<number, string>>();
  private readonly recoveries = new Map<string, Recovery>();
  deliveries = 0;

  /** Writes down a message that is given to a producer now. */
  noteSent(producer: string, topic: string, value: string, sentMs: number): SentMessage {
    const place = { partition: -1, offset: -1 };
    const sent: SentMessage = { producer, topic, value, sentMs, outcome: "waiting", ...place };
    this.sent.push(sent);
    return sent;
  }

  /** A partition goes on from a log that ends at `from`, whatever was acknowledged beyond. */
  noteRecovery(topic: string, partition: number, from: number, atMs: number): void {
    const known = this.recoveries.get(`${topic}/${partition}`);
    const lowest = Math.min(from, known?.from ?? Infinity);
    this.recoveries.set(`${topic}/${partition}`, { from: lowest, atMs });
  }

  /** Whether anything went on with loss. */
  get hasRecovered(): boolean {
    return this.recoveries.size > 0;
  }

  /** Whether a partition went on with loss. */
  wasRecovered(topic: string, partition: number): boolean {
    return this.recoveries.has(`${topic}/${partition}`);
  }

  /** The same of any partition of a topic. */
  wasAnyRecovered(topic: string): boolean {
    return this.recoveries.keys().some((key) => key.startsWith(`${topic}/`));
  }

  private mayBeLost(topic: string, partition: number, offset: number, sentMs = -Infinity): boolean {
    const recovery = this.recoveries.get(`${topic}/${partition}`);
    return recovery !== undefined && offset >= recovery.from && sentMs <= recovery.atMs;
  }

  noteDelivery(group: string, topic: string, partition: number, offset: number, value: string) {
    const key = `${group} ${topic}/${partition}`;
    const known = this.handedOut.get(key) ?? new Map<number, string>();
    this.handedOut.set(key, known);
    const before = known.get(offset) ?? value;
    if (before !== value && !this.mayBeLost(topic, partition, offset)) {
      throw new BrokenInvariant(`${key}: offset ${offset} was ${before} and then ${value}`);
    }
    known.set(offset, value);
    this.deliveries += 1;
  }

  /** Offsets of a partition whose messages a group was not handed out yet. */
  missing(group: string, topic: string, partition: number, content: PartitionContent): number[] {
    const known = this.handedOut.get(`${group} ${topic}/${partition}`);
    return [...content.values.keys()].filter((offset) => !known?.has(offset));
  }

  get acknowledged(): number {
    return this.sent.filter(({ outcome }) => outcome === "acknowledged").length;
  }

  /** Throws `BrokenInvariant` where a partition's content contradicts what clients were answered. */
  audit(topic: string, partition: number, content: PartitionContent): void {
    const sent = this.sent.filter((one) =>
      one.topic === topic && (one.outcome !== "acknowledged" || one.partition === partition)
    );
    const [problem] = auditLog(content.values, sent, {
      mayBeGone: ({ offset, sentMs }) =>
        offset < content.startOffset || this.mayBeLost(topic, partition, offset, sentMs),
    });
    if (problem !== undefined) throw new BrokenInvariant(`${topic}/${partition}: ${problem}`);
    // What consumers were handed out is what the partition holds.
    for (const [key, offsets] of this.handedOut) {
      if (!key.endsWith(` ${topic}/${partition}`)) continue;
      for (const [offset, value] of offsets) {
        const there = content.values.get(offset);
        if (offset < content.startOffset || there === value) continue;
        if (this.mayBeLost(topic, partition, offset)) continue;
        throw new BrokenInvariant(
          `${key}: ${value} was handed out at ${offset}, there is ${there}`,
        );
      }
    }
  }
}
