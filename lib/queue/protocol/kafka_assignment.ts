/**
 * PURE. The assignments that consumers of Kafka topics send each other, for display: a version
 * (int16), then topics, each with its partitions in an assignment. Other members may send anything.
 */

import { displayText, viewOf } from "../../base/bytes.ts";
import { isValidName } from "../../base/limits.ts";

export interface AssignedKafkaPartition {
  readonly topic: string;
  readonly partition: number;
}

/** What a member was assigned; empty where that cannot be read. */
export function assignedPartitions(
  protocolType: string,
  assignment: Uint8Array,
): AssignedKafkaPartition[] {
  return readTopics(protocolType, assignment, (topic, reader) => {
    const partitions = Array.from({ length: reader.count(4) }, () => reader.int32());
    return partitions.filter((partition) => partition >= 0)
      .map((partition) => ({ topic, partition }));
  });
}

/** Topics that a member subscribes to; empty where that cannot be read. */
export function subscribedTopics(protocolType: string, metadata: Uint8Array): string[] {
  return readTopics(protocolType, metadata, (topic) => [topic]);
}

function readTopics<T>(
  protocolType: string,
  bytes: Uint8Array,
  read: (topic: string, reader: Reader) => T[],
): T[] {
  if (protocolType !== "consumer") return [];
  const reader = new Reader(bytes);
  try {
    reader.int16();
    const items: T[] = [];
    for (let left = reader.count(2); left > 0; left -= 1) {
      const topic = reader.text();
      const found = read(topic, reader);
      if (!isValidName(topic)) continue;
      // Spread into arguments, 100,000 would fit on some managers' stacks and not on others'.
      for (const item of found) items.push(item);
    }
    return items;
  } catch (thrown) {
    if (thrown instanceof RangeError) return [];
    throw thrown;
  }
}

/** Throws a `RangeError` at the end of the bytes. */
class Reader {
  private at = 0;
  private readonly view: DataView;

  constructor(private readonly bytes: Uint8Array) {
    this.view = viewOf(bytes);
  }

  int16(): number {
    this.at += 2;
    return this.view.getInt16(this.at - 2);
  }

  int32(): number {
    this.at += 4;
    return this.view.getInt32(this.at - 4);
  }

  /** Number of items of `itemBytes` or more, as many as there can be. */
  count(itemBytes: number): number {
    const count = this.int32();
    if (count * itemBytes > this.bytes.length - this.at) throw new RangeError("too many items");
    return Math.max(0, count);
  }

  text(): string {
    const length = this.int16();
    if (length < 0 || length > this.bytes.length - this.at) throw new RangeError("text is cut off");
    this.at += length;
    return displayText(this.bytes.subarray(this.at - length, this.at));
  }
}
