/**
 * This module records the requests of a deployment's clients and their responses, and checks them
 * against the final contents of the partitions.
 */

import { auditLog, type Sent } from "../../check/log_audit.ts";
import { BrokenInvariant } from "../oracle.ts";

export interface SentMessage extends Sent {
  readonly topic: string;
  /** The partition that the acknowledgement reported. */
  partition: number;
  /** The virtual time at which the message was passed to the producer. */
  readonly sentMs: number;
}

/** The contents of a partition. Offsets without a message were lost in an unclean recovery. */
export interface PartitionContent {
  readonly startOffset: number;
  /** The value at each offset. */
  readonly values: ReadonlyMap<number, string>;
}

/** The contents of a partition at the end of a run, together with the partition's identity. */
export interface ScannedPartition extends PartitionContent {
  readonly topic: string;
  readonly partition: number;
  readonly raftGroupId: string;
}

/** An unclean recovery, in which a partition continued from the log of a single replica. */
interface Recovery {
  /** Messages at this offset and after it may be lost, if they were sent before the recovery. */
  from: number;
  atMs: number;
}

export class Reference {
  readonly sent: SentMessage[] = [];
  /** For each consumer group and partition, the value that was delivered at each offset. */
  private readonly delivered = new Map<string, Map<number, string>>();
  private readonly recoveries = new Map<string, Recovery>();
  deliveries = 0;

  /** Records a message that is being passed to a producer. */
  recordSent(producer: string, topic: string, value: string, sentMs: number): SentMessage {
    const unassigned = { partition: -1, offset: -1 };
    const sent: SentMessage = { producer, topic, value, sentMs, outcome: "waiting", ...unassigned };
    this.sent.push(sent);
    return sent;
  }

  /**
   * Records that a partition continues from a log that ends at `from`, even if later offsets were
   * acknowledged.
   */
  recordRecovery(topic: string, partition: number, from: number, atMs: number): void {
    const existing = this.recoveries.get(`${topic}/${partition}`);
    const lowest = Math.min(from, existing?.from ?? Infinity);
    this.recoveries.set(`${topic}/${partition}`, { from: lowest, atMs });
  }

  /** Whether any partition had an unclean recovery. */
  get hasRecovered(): boolean {
    return this.recoveries.size > 0;
  }

  /** Returns whether a partition had an unclean recovery. */
  wasRecovered(topic: string, partition: number): boolean {
    return this.recoveries.has(`${topic}/${partition}`);
  }

  /** Returns whether any partition of a topic had an unclean recovery. */
  wasAnyRecovered(topic: string): boolean {
    return this.recoveries.keys().some((key) => key.startsWith(`${topic}/`));
  }

  private mayBeLost(topic: string, partition: number, offset: number, sentMs = -Infinity): boolean {
    const recovery = this.recoveries.get(`${topic}/${partition}`);
    return recovery !== undefined && offset >= recovery.from && sentMs <= recovery.atMs;
  }

  recordDelivery(group: string, topic: string, partition: number, offset: number, value: string) {
    const key = `${group} ${topic}/${partition}`;
    const existing = this.delivered.get(key) ?? new Map<number, string>();
    this.delivered.set(key, existing);
    const before = existing.get(offset) ?? value;
    if (before !== value && !this.mayBeLost(topic, partition, offset)) {
      throw new BrokenInvariant(
        `${key}: offset ${offset} was delivered first as ${before} and then as ${value}`,
      );
    }
    existing.set(offset, value);
    this.deliveries += 1;
  }

  /** Returns the offsets of a partition that have not yet been delivered to a group. */
  missing(group: string, topic: string, partition: number, content: PartitionContent): number[] {
    const existing = this.delivered.get(`${group} ${topic}/${partition}`);
    return [...content.values.keys()].filter((offset) => !existing?.has(offset));
  }

  get acknowledged(): number {
    return this.sent.filter(({ outcome }) => outcome === "acknowledged").length;
  }

  /**
   * Throws `BrokenInvariant` if the contents of a partition contradict the responses that clients
   * received.
   */
  audit(topic: string, partition: number, content: PartitionContent): void {
    const sent = this.sent.filter((one) =>
      one.topic === topic && (one.outcome !== "acknowledged" || one.partition === partition)
    );
    const [problem] = auditLog(content.values, sent, {
      mayBeRemoved: ({ offset, sentMs }) =>
        offset < content.startOffset || this.mayBeLost(topic, partition, offset, sentMs),
    });
    if (problem !== undefined) throw new BrokenInvariant(`${topic}/${partition}: ${problem}`);
    // The messages that were delivered to consumers must match the partition's contents.
    for (const [key, offsets] of this.delivered) {
      if (!key.endsWith(` ${topic}/${partition}`)) continue;
      for (const [offset, value] of offsets) {
        const stored = content.values.get(offset);
        if (offset < content.startOffset || stored === value) continue;
        if (this.mayBeLost(topic, partition, offset)) continue;
        throw new BrokenInvariant(
          `${key}: ${value} was delivered at offset ${offset}, but the log has ${stored}`,
        );
      }
    }
  }
}
