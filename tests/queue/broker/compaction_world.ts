/** A compacted partition of a leader without a cluster around it, and what must hold of it. */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import type { Prng } from "../../../lib/base/prng.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { recordsOf } from "../../../lib/queue/batch/batch_reader.ts";
import { BatchBuilder, type FinishOptions } from "../../../lib/queue/batch/batch_writer.ts";
import type { Compression } from "../../../lib/queue/batch/compression.ts";
import { Compaction } from "../../../lib/queue/broker/compaction.ts";
import { Gathering } from "../../../lib/queue/broker/fetching.ts";
import { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import {
  decodeCommand,
  encodeCommand,
  type PartitionCommand,
} from "../../../lib/queue/partition/commands.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";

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

export class CompactionWorld {
  machine = new PartitionMachine();
  nowMs = 1_000_000;
  /** Everything that was ever produced, by offset. */
  readonly produced: Message[] = [];
  /** So many commands of a round are carried out; then its leader is gone. */
  commandsLeft = Infinity;
  settings = settings;
  private entries: Entry[] = [];
  private index = 0;
  private term = 1;
  private segmentFirst = 1;
  partition = this.served();
  private compaction = this.newCompaction();

  constructor(private readonly random: Prng) {}

  /** `options`: of the batch, beside its compression. */
  produce(
    messages: readonly Message[],
    compression: Compression = "none",
    options: FinishOptions = {},
  ): void {
    const builder = new BatchBuilder();
    for (const { key, value } of messages) {
      builder.add(
        key === null ? null : utf8(key),
        value === null ? null : utf8(value),
        this.nowMs,
        value === null ? [] : [{ key: "h", value: utf8(`of ${value}`) }],
      );
    }
    this.append(builder.finish({ compression, ...options }));
    this.produced.push(...messages);
  }

  command(command: PartitionCommand): void {
    this.append(encodeCommand(command));
  }

  /** Begins the next segment: what is in the one before may be compacted. */
  roll(): void {
    this.segmentFirst = this.index + 1;
  }

  async compact(retentionMs = 0): Promise<void> {
    const { rounds } = this.compaction.totals;
    this.compaction.lookAfter(this.partition, retentionMs, this.nowMs);
    await this.compaction.idle();
    if (this.compaction.totals.rounds > rounds) this.dropEntries();
  }

  /** Another leader that has come to its state by a snapshot. */
  changeLeader(): void {
    const machine = new PartitionMachine();
    machine.restore(this.machine.snapshot());
    assertEquals(machine.checksum(), this.machine.checksum());
    assertEquals(machine.snapshot(), this.machine.snapshot());
    this.machine = machine;
    this.term += 1;
    this.commandsLeft = Infinity;
    this.partition = this.served();
    this.compaction = this.newCompaction();
  }

  /** What a consumer gets, by offset: always the messages that were produced there. */
  read(from = this.machine.startOffset, maxBytes = Infinity): Map<number, Message> {
    const read = new Map<number, Message>();
    let next = from;
    while (next < this.machine.stableOffset) {
      const gathering = new Gathering(this.partition, next, maxBytes);
      gathering.readOn();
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

  private newCompaction(): Compaction {
    const clock = { ...systemClock, nextTurn: queueMicrotask };
    return new Compaction({ clock, logger: silentLogger, random: this.random });
  }

  private dropEntries(): void {
    const { trimmedTo } = this.machine;
    this.entries = this.entries.filter(({ index }) => index >= trimmedTo);
  }

  get logBytes(): number {
    return this.entries.reduce((sum, { data }) => sum + data.length, 0);
  }

  private append(data: Uint8Array) {
    this.index += 1;
    const { index, term, nowMs: timeMs } = this;
    this.entries.push({ index, term, timeMs, kind: EntryKind.command, data });
    return this.machine.apply(data, { index, term, timeMs, level: 2 });
  }

  private served(): ServedPartition {
    const { term } = this;
    const replica = {
      isLeader: true,
      diskFull: false,
      level: 2,
      raft: { term },
      divergence: { mayShow: true },
      onApplied: () => {},
      readBarrier: () => Promise.resolve(this.index),
      propose: async (command: Uint8Array) => {
        await Promise.resolve();
        if (this.commandsLeft-- <= 0) throw new TrilogError("not_leader", "Cannot write: gone");
        if (decodeCommand(command).kind === "stamp") this.roll();
        return { answer: this.append(command) };
      },
      store: {
        firstIndex: () => this.entries[0]?.index ?? this.index + 1,
        lastIndex: () => this.index,
        segmentStarts: () => [{ first: this.segmentFirst }],
      },
      readCommitted: (from: number, maxBytes: number) => {
        const found: Entry[] = [];
        let bytes = 0;
        const first = this.entries.findIndex(({ index }) => index === from);
        for (const entry of first < 0 ? [] : this.entries.slice(first, first + 100)) {
          if (found.length > 0 && bytes + entry.data.length > maxBytes) break;
          found.push({ ...entry, data: entry.data.slice() });
          bytes += entry.data.length;
        }
        return found;
      },
    };
    const identity = { groupId: "g", epoch: 1, topic: "t", partition: 0 };
    const served = new ServedPartition(
      identity,
      this.machine,
      replica as unknown as Replica,
      systemClock,
    );
    served.compaction = () => this.settings;
    return served;
  }
}
