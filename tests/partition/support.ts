/** This module contains helpers for the tests of the partition state machine. */

import { utf8 } from "../../lib/base/encoding/bytes.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import type { Prng } from "../../lib/base/prng.ts";
import { BatchBuilder, type FinishOptions } from "../../lib/protocol/batch/batch_writer.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import {
  dequeueResponse,
  encodeCommand,
  groupResponse,
  type OffsetCommand,
  type PartitionCommand,
  produceResponse,
} from "../../lib/partition/commands.ts";
import { lookUpOffset } from "../../lib/partition/offsets/offset_tables.ts";
import { resultOrCode } from "../support/refusals.ts";

/** Returns a batch of `count` small messages. */
export function batchOf(count: number, options: FinishOptions = {}, timestampMs = 1_000) {
  const builder = new BatchBuilder();
  for (let at = 0; at < count; at += 1) builder.add(null, utf8(`m${at}`), timestampMs + at);
  return builder.finish(options);
}

/** Returns a batch of an idempotent producer. */
export function sentBy(producerId: number, baseSequence: number, count = 1, producerEpoch = 0) {
  return batchOf(count, { producerId, producerEpoch, baseSequence });
}

/** A state machine together with the log position that a replica would track for it. */
export class Applier {
  index = 0;
  /** The log append time of the next entries. If it is null, the time is 1,000 times the index. */
  timeMs: number | null = null;
  isOfFirstRelease = false;
  level = 1;

  constructor(readonly machine = new PartitionMachine()) {}

  /** Applies an entry's data at the next index. */
  data(data: Uint8Array): Packable {
    this.index += 1;
    const timeMs = this.timeMs ?? this.index * 1_000;
    const { index, level, isOfFirstRelease } = this;
    return this.machine.apply(data, { index, term: 1, timeMs, level, isOfFirstRelease });
  }

  command(command: PartitionCommand): Packable {
    return this.data(encodeCommand(command));
  }

  /**
   * Returns the response to a batch, or the error code if it is refused. The next three methods do
   * the same for their commands.
   */
  produce(batch: Uint8Array) {
    return resultOrCode(() => produceResponse.decode(this.data(batch)));
  }

  claim(group: string, generation: number, member: string, born = 0) {
    const response = this.command({ kind: "claim", group, born, generation, member });
    return resultOrCode(() => groupResponse.decode(response));
  }

  commit(group: string, generation: number, member: string, offset: number) {
    const response = this.command({ kind: "commit", group, generation, member, offset });
    return resultOrCode(() => groupResponse.decode(response));
  }

  dequeue(consumer: number, requestId: string | null = null, turn: number | null = null) {
    const response = this.command({ kind: "dequeue", consumer, requestId, turn });
    return resultOrCode(() => dequeueResponse.decode(response));
  }

  /** Returns another replica that has restored this state from a snapshot. */
  restored(): Applier {
    const machine = new PartitionMachine();
    machine.restore(this.machine.snapshot());
    return Object.assign(new Applier(), this, { machine });
  }

  /** Skips entries that do not reach the state machine, such as no-ops and membership changes. */
  skipEntries(entries: number): void {
    this.index += entries;
  }
}

/** Returns a batch with one uncompressed message of the given size. */
export function batchOfBytes(bytes: number): Uint8Array {
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(bytes), 1);
  return builder.finish();
}

/**
 * Returns the committed offset of a group that was created in generation `born`, as a broker looks
 * it up.
 */
export function committedBy(
  { unmigratedOffsetTables }: PartitionMachine,
  group: string,
  born: number,
) {
  return lookUpOffset(unmigratedOffsetTables, { group, consumer: null }, born).kept;
}

/**
 * Returns the number of messages left for a consumer of the HTTP API, and its request sequence
 * number.
 */
export function consumerIn(machine: PartitionMachine, consumer: number) {
  const { next, answeredRequests } = lookUpOffset(machine.unmigratedOffsetTables, {
    group: null,
    consumer,
  });
  return { left: machine.messagesFrom(next ?? machine.startOffset), turn: answeredRequests };
}

type KeepOffset = PartitionCommand & { kind: "keep_offset" };

/** Returns the command with which a Kafka client commits an offset. */
export function kafkaCommit(
  group: string,
  offset: number | null,
  more: Partial<KeepOffset> = {},
): KeepOffset {
  const claimant = { group, born: 0, generation: 1, member: "m" };
  return { kind: "keep_offset", ...claimant, offset, metadata: null, leaderEpoch: null, ...more };
}

/**
 * Returns a random offset command for one of a few groups and consumers. `end` is the partition's
 * end offset.
 */
export function randomOffsetCommand(random: Prng, end: number): OffsetCommand {
  const group = random.pick(["g1", "g2", "g3"]);
  const generation = random.between(1, 4);
  const claimant = { group, generation, member: random.pick(["m1", "m2"]) };
  const offset = random.below(end + 3);
  const consumer = random.below(4);
  const remark = { metadata: "a remark", leaderEpoch: null };
  return random.pick<OffsetCommand>([
    { kind: "claim", ...claimant, born: random.below(3) },
    { kind: "commit", ...claimant, offset },
    { kind: "commit", ...claimant, offset },
    { kind: "keep_offset", ...claimant, born: 0, offset, ...remark },
    { kind: "delete_group", group, below: generation },
    { kind: "dequeue", consumer, requestId: `r${random.below(4)}`, turn: null },
    { kind: "dequeue", consumer, requestId: null, turn: random.pick([null, random.below(9)]) },
    { kind: "delete_consumer", consumer },
  ]);
}
