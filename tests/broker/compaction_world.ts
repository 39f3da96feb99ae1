/**
 * This module simulates the leader of a compacted partition without a cluster, and checks the
 * partition's invariants.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { Prng } from "../../lib/base/prng.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder, type FinishOptions } from "../../lib/protocol/batch/batch_writer.ts";
import { Compaction } from "../../lib/broker/retention/compaction.ts";
import { BatchReader } from "../../lib/broker/fetch/fetching.ts";
import {
  decodeCommand,
  encodeCommand,
  type PartitionCommand,
} from "../../lib/partition/commands.ts";
import type { PartitionMachine } from "../../lib/partition/machine.ts";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { PartitionWorld } from "./partition_world.ts";

export interface Message {
  readonly key: string | null;
  readonly value: string | null;
}

export const settings = {
  dirtyPermille: 0,
  lagMs: 0,
  longestLagMs: Number.MAX_SAFE_INTEGER,
  tombstoneMs: 1_000,
  segmentBytes: 2 ** 20,
  segmentMs: 2 ** 30,
};

export class CompactionWorld extends PartitionWorld {
  /** All messages that were ever produced, by offset. */
  readonly produced: Message[] = [];
  /** The number of commands that a round may still apply before its leader fails. */
  commandsLeft = Infinity;
  settings = settings;
  /** The reasons of the errors that compaction has logged. */
  readonly errors: string[] = [];
  private compaction!: Compaction;

  constructor(private readonly random = new Prng(1)) {
    super();
    this.applier.timeMs = 1_000_000;
    this.applier.level = SERVED_LEVEL;
    this.replica.propose = async (command) => {
      await Promise.resolve();
      if (this.commandsLeft-- <= 0) throw new TrilogError("not_leader", "Cannot write: gone");
      if (decodeCommand(command).kind === "stamp") this.roll();
      return { response: this.appendBatch(command) };
    };
    this.lead();
  }

  get machine(): PartitionMachine {
    return this.applier.machine;
  }

  get nowMs(): number {
    return this.applier.timeMs!;
  }

  advanceTime(durationMs: number): void {
    this.applier.timeMs! += durationMs;
  }

  produce(messages: readonly Message[], options: FinishOptions = {}): void {
    const builder = new BatchBuilder();
    for (const { key, value } of messages) {
      builder.add(
        key === null ? null : utf8(key),
        value === null ? null : utf8(value),
        this.nowMs,
        value === null ? [] : [{ key: "h", value: utf8(`of ${value}`) }],
      );
    }
    this.appendBatch(builder.finish(options));
    this.produced.push(...messages);
  }

  command(command: PartitionCommand): void {
    this.appendBatch(encodeCommand(command));
  }

  /** Starts the next segment, so that the previous one can be compacted. */
  roll(): void {
    this.segmentFirst = this.applier.index + 1;
  }

  async compact(retentionMs = 0): Promise<void> {
    const { rounds } = this.compaction.totals;
    this.compaction.enqueueIfDue(this.partition, retentionMs, this.nowMs);
    await this.compaction.idle();
    if (this.compaction.totals.rounds === rounds) return;
    this.entries = this.entries.filter(({ index }) => index >= this.machine.trimmedTo);
  }

  /** Switches to a new leader that has restored its state from a snapshot. */
  changeLeader(): void {
    const former = this.machine;
    this.applier = this.applier.restored();
    assertEquals(this.machine.checksum(), former.checksum());
    assertEquals(this.machine.snapshot(), former.snapshot());
    this.replica.raft.term += 1;
    this.lead();
  }

  private lead(): void {
    this.commandsLeft = Infinity;
    this.partition = this.served();
    this.partition.compaction = () => this.settings;
    const clock = { ...systemClock, nextTurn: queueMicrotask };
    const logger = Object.create(silentLogger);
    logger.error = (_: string, { reason }: { reason: string }) => this.errors.push(`${reason}`);
    this.compaction = new Compaction({ clock, logger, random: this.random });
  }

  /**
   * Returns the messages that a consumer receives, by offset, and asserts that each was produced at
   * that offset.
   */
  read(from = this.machine.startOffset, maxBytes = Infinity): Map<number, Message> {
    const read = new Map<number, Message>();
    let next = from;
    while (next < this.machine.stableOffset) {
      const gathering = new BatchReader(this.partition, next, maxBytes);
      gathering.readAvailable();
      assert(gathering.batches.length > 0, `nothing can be read at ${next}`);
      for (const batch of gathering.batches) {
        for (const { offset, key, value, headers } of recordsOf(batch)) {
          if (offset < next) continue;
          const message = { key: key && textOf(key), value: value && textOf(value) };
          const sent = this.produced[offset];
          const isSame = message.key === sent.key && message.value === sent.value;
          assert(isSame && headers.length === Number(value !== null), `${offset} has changed`);
          read.set(offset, message);
          next = offset + 1;
        }
      }
      next = gathering.nextOffset;
    }
    return read;
  }

  get logBytes(): number {
    return this.entries.reduce((sum, { data }) => sum + data.length, 0);
  }
}
