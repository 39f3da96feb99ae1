/**
 * PURE. This module decodes the subscriptions and assignments of Kafka's consumer protocol. Both
 * consist of a version (int16) and a list of topics. In an assignment, each topic is followed by
 * its partitions. Members that use other protocols may send arbitrary bytes.
 */

import { displayText, viewOf } from "../../base/bytes.ts";
import { isValidName } from "../../base/limits.ts";

export interface AssignedKafkaPartition {
  readonly topic: string;
  readonly partition: number;
}

/** Returns the partitions in a member's assignment, or an empty list if it cannot be decoded. */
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

/** Returns the topics in a member's subscription, or an empty list if it cannot be decoded. */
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
    for (let remaining = reader.count(2); remaining > 0; remaining -= 1) {
      const topic = reader.text();
      const topicItems = read(topic, reader);
      if (!isValidName(topic)) continue;
      // Do not spread the items into arguments, because 100,000 of them would overflow the stack on
      // some replicas but not on others.
      for (const item of topicItems) items.push(item);
    }
    return items;
  } catch (thrown) {
    if (thrown instanceof RangeError) return [];
    throw thrown;
  }
}

/** Reads Kafka's primitive types. It throws a `RangeError` at the end of the input. */
class Reader {
  private position = 0;
  private readonly view: DataView;

  constructor(private readonly bytes: Uint8Array) {
    this.view = viewOf(bytes);
  }

  int16(): number {
    this.position += 2;
    return this.view.getInt16(this.position - 2);
  }

  int32(): number {
    this.position += 4;
    return this.view.getInt32(this.position - 4);
  }

  /**
   * Reads an array length, and checks that this many items of at least `itemBytes` fit into the
   * remaining input.
   */
  count(itemBytes: number): number {
    const count = this.int32();
    if (count * itemBytes > this.bytes.length - this.position) {
      throw new RangeError("too many items");
    }
    return Math.max(0, count);
  }

  text(): string {
    const length = this.int16();
    if (length < 0 || length > this.bytes.length - this.position) {
      throw new RangeError("text is cut off");
    }
    this.position += length;
    return displayText(this.bytes.subarray(this.position - length, this.position));
  }
}
