/**
 * PURE. This module handles the subscriptions and assignments of Kafka's consumer protocol. Both
 * consist of a version (int16), a list of topics and the assignor's user data. In an assignment,
 * each topic is followed by its partitions. From version 1 on, a subscription continues with the
 * partitions that the member owns. Members that use other protocols may send arbitrary bytes.
 */

import { displayText, utf8, viewOf } from "../../base/encoding/bytes.ts";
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
  return decode(protocolType, assignment, readPartitions) ?? [];
}

/** Returns whether a member's assignment has user data from the group leader. */
export function hasAssignedUserData(protocolType: string, assignment: Uint8Array): boolean {
  return decode(protocolType, assignment, (reader) => {
    readPartitions(reader);
    return reader.count(1) > 0;
  }) ?? false;
}

/** Returns the topics in a member's subscription, or an empty list if it cannot be decoded. */
export function subscribedTopics(protocolType: string, metadata: Uint8Array): string[] {
  return decode(protocolType, metadata, readNames) ?? [];
}

export interface KafkaSubscription {
  readonly topics: readonly string[];
  readonly hasUserData: boolean;
  /** The partitions that the member keeps consuming while it joins. */
  readonly owned: readonly AssignedKafkaPartition[];
}

/** Returns a member's whole subscription, or null if it cannot be decoded. */
export function subscriptionOf(
  protocolType: string,
  metadata: Uint8Array,
): KafkaSubscription | null {
  return decode(protocolType, metadata, (reader, version) => {
    const topics = readNames(reader);
    const userDataBytes = reader.count(1);
    reader.skip(userDataBytes);
    // kafkajs declares any version that its assignor has, but writes only the fields of version 0.
    const owned = version >= 1 && !reader.isAtEnd ? readPartitions(reader) : [];
    return { topics, hasUserData: userDataBytes > 0, owned };
  });
}

/** Encodes a subscription of version 0 without user data. */
export function encodeSubscription(topics: readonly string[]): Uint8Array {
  const names = topics.map((topic) => utf8(topic));
  const bytes = new Uint8Array(names.reduce((sum, name) => sum + 2 + name.length, 10));
  const view = viewOf(bytes);
  view.setInt32(2, names.length);
  let at = 6;
  for (const name of names) {
    view.setInt16(at, name.length);
    bytes.set(name, at + 2);
    at += 2 + name.length;
  }
  view.setInt32(at, -1);
  return bytes;
}

/** Encodes an assignment of version 0 without user data. */
export function encodeAssignment(partitions: readonly AssignedKafkaPartition[]): Uint8Array {
  const topics = [...Map.groupBy(partitions, ({ topic }) => topic)]
    .map(([topic, entries]) => ({ name: utf8(topic), entries }));
  const topicBytes = topics.reduce((sum, { name }) => sum + 6 + name.length, 0);
  const bytes = new Uint8Array(10 + topicBytes + 4 * partitions.length);
  const view = viewOf(bytes);
  let at = 2;
  const writeInt32 = (value: number) => view.setInt32((at += 4) - 4, value);
  writeInt32(topics.length);
  for (const { name, entries } of topics) {
    view.setInt16(at, name.length);
    bytes.set(name, at + 2);
    at += 2 + name.length;
    writeInt32(entries.length);
    for (const { partition } of entries) writeInt32(partition);
  }
  writeInt32(-1);
  return bytes;
}

function decode<T>(
  protocolType: string,
  bytes: Uint8Array,
  read: (reader: Reader, version: number) => T,
): T | null {
  if (protocolType !== "consumer") return null;
  const reader = new Reader(bytes);
  try {
    return read(reader, reader.int16());
  } catch (thrown) {
    if (thrown instanceof RangeError) return null;
    throw thrown;
  }
}

function readNames(reader: Reader): string[] {
  return readTopics(reader, (topic) => [topic]);
}

function readPartitions(reader: Reader): AssignedKafkaPartition[] {
  return readTopics(reader, (topic) => {
    const partitions = Array.from({ length: reader.count(4) }, () => reader.int32());
    return partitions.filter((partition) => partition >= 0)
      .map((partition) => ({ topic, partition }));
  });
}

function readTopics<T>(reader: Reader, read: (topic: string) => T[]): T[] {
  const items: T[] = [];
  for (let remaining = reader.count(2); remaining > 0; remaining -= 1) {
    const topic = reader.text();
    const topicItems = read(topic);
    if (!isValidName(topic)) continue;
    // Do not spread the items into arguments, because 100,000 of them would overflow the stack on
    // some replicas but not on others.
    for (const item of topicItems) items.push(item);
  }
  return items;
}

/** Reads Kafka's primitive types. It throws a `RangeError` at the end of the input. */
class Reader {
  private position = 0;
  private readonly view: DataView;

  constructor(private readonly bytes: Uint8Array) {
    this.view = viewOf(bytes);
  }

  get isAtEnd(): boolean {
    return this.position === this.bytes.length;
  }

  skip(bytes: number): void {
    this.position += bytes;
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
