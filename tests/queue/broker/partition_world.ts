/** A partition of a leader without a cluster around it, for the tests of what reads its log. */

import type { Packable } from "../../../lib/base/msgpack.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { BatchBuilder } from "../../../lib/queue/batch/batch_writer.ts";
import type { Compression } from "../../../lib/queue/batch/compression.ts";
import { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import { Applier } from "../partition/support.ts";
import { Fetching } from "../../../lib/queue/broker/fetching.ts";

export const MESSAGE_BYTES = 256 * 1024;

/** A leader's partition whose entries have one large message each. */
export class PartitionWorld {
  protected entries: Entry[] = [];
  private readonly fetching = new Fetching(systemClock);
  applier = new Applier();
  /** How many bytes were read. */
  readBytes = 0;
  /** Entries from here on have no room on the disk. */
  writtenTo = Infinity;
  /** Entries from here on have rotted. */
  rottenFrom = Infinity;
  /** First entry of the segment that is being written. */
  protected segmentFirst = 1;
  readonly replica = {
    isLeader: true,
    level: 1,
    raft: { term: 1 },
    stampMs: () => this.applier.timeMs ?? 0,
    divergence: { mayShow: true },
    onApplied: () => {},
    readBarrier: () => Promise.resolve(this.applier.index),
    propose: (command: Uint8Array) => Promise.resolve({ answer: this.appendBatch(command) }),
    store: {
      firstIndex: () => this.entries[0]?.index ?? this.applier.index + 1,
      lastIndex: () => 0,
      segmentStarts: () => [{ first: this.segmentFirst }],
    },
    readCommitted: (from: number, maxBytes: number) => this.readEntries(from, maxBytes),
  };
  partition = this.served();

  protected served(): ServedPartition {
    const identity = { groupId: "g", epoch: 1, topic: "t", partition: 0 };
    const replica = this.replica as unknown as Replica;
    return new ServedPartition(identity, this.applier.machine, replica, systemClock);
  }

  append(timestampMs: number, compression: Compression = "none"): void {
    const builder = new BatchBuilder();
    builder.add(null, new Uint8Array(MESSAGE_BYTES), timestampMs);
    this.appendBatch(builder.finish({ compression }));
  }

  /** A fetch of committed messages that does not wait. */
  fetch(offset: number, maxBytes: number, signal = new AbortController().signal) {
    const wanted = { groupId: "g", epoch: 1, offset, maxBytes, minBytes: 1, maxWaitMs: 0 };
    return this.fetching.fetch(this.partition, { ...wanted, isolation: "committed" }, () => signal);
  }

  /** Or a command; returns the machine's answer. */
  appendBatch(data: Uint8Array): Packable {
    const answer = this.applier.data(data);
    const { index, timeMs } = this.applier;
    this.entries.push({ index, term: 1, timeMs: timeMs ?? 0, kind: EntryKind.command, data });
    return answer;
  }

  private readEntries(from: number, maxBytes: number): Entry[] {
    if (from >= this.rottenFrom) throw new TrilogError("unavailable", "Cannot read entries: rot");
    if (from < this.entries[0]?.index) return [];
    const found: Entry[] = [];
    let bytes = 0;
    for (const entry of this.entries) {
      if (entry.index < from || entry.index >= Math.min(this.writtenTo, this.rottenFrom)) continue;
      if (found.length > 0 && bytes + entry.data.length > maxBytes) break;
      found.push({ ...entry, data: entry.data.slice() });
      bytes += entry.data.length;
    }
    this.readBytes += bytes;
    return found;
  }
}
