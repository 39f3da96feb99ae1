/**
 * This module simulates the leader of a partition without a cluster, for tests of the code that
 * reads its log.
 */

import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import type { Replica } from "../../lib/consensus/multiraft/replica.ts";
import { type Entry, EntryKind } from "../../lib/consensus/raft/types.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import type { Compression } from "../../lib/protocol/batch/compression.ts";
import { ServedPartition } from "../../lib/broker/served_partition.ts";
import { Applier } from "../partition/support.ts";
import { FetchService } from "../../lib/broker/fetch/fetching.ts";
import { ClusterTime } from "../../lib/consensus/multiraft/time/cluster_time.ts";

export const MESSAGE_BYTES = 256 * 1024;

/** A leader's partition in which each entry has one large message. */
export class PartitionWorld {
  protected entries: Entry[] = [];
  private readonly fetching = new FetchService(systemClock);
  applier = new Applier();
  /** The number of bytes that have been read. */
  readBytes = 0;
  /** The first entry that a full disk could not store. */
  writtenTo = Infinity;
  /** The first corrupt entry. */
  corruptFrom = Infinity;
  /** The first entry of the active segment. */
  protected segmentFirst = 1;
  readonly replica = {
    isLeader: true,
    raft: { term: 1 },
    logTimeMs: () => this.applier.timeMs ?? 0,
    time: new ClusterTime({ wallMs: () => this.applier.timeMs ?? 0, monotonicMs: () => 0 }),
    divergence: { mayExposeState: true },
    onApplied: () => {},
    readBarrier: () => Promise.resolve(this.applier.index),
    propose: (command: Uint8Array) => Promise.resolve({ response: this.appendBatch(command) }),
    store: {
      firstIndex: () => this.entries[0]?.index ?? this.applier.index + 1,
      lastIndex: () => 0,
      segmentStarts: () => [{ first: this.segmentFirst }],
    },
    readCommitted: (from: number, maxBytes: number) => this.readEntries(from, maxBytes),
  };
  partition = this.served();

  protected served(): ServedPartition {
    const identity = { raftGroupId: "g", epoch: 1, topic: "t", partition: 0 };
    const replica = this.replica as unknown as Replica;
    return new ServedPartition(identity, this.applier.machine, replica, systemClock);
  }

  append(timestampMs: number, compression: Compression = "none"): void {
    const builder = new BatchBuilder();
    builder.add(null, new Uint8Array(MESSAGE_BYTES), timestampMs);
    this.appendBatch(builder.finish({ compression }));
  }

  /** Fetches committed messages without waiting. */
  fetch(offset: number, maxBytes: number, signal = new AbortController().signal) {
    const request = { raftGroupId: "g", epoch: 1, offset, maxBytes, minBytes: 1, maxWaitMs: 0 };
    return this.fetching.fetch(
      this.partition,
      { ...request, isolation: "committed" },
      () => signal,
    );
  }

  /** Appends a batch or a command, and returns the state machine's response. */
  appendBatch(data: Uint8Array): Packable {
    const response = this.applier.data(data);
    const { index, timeMs } = this.applier;
    this.entries.push({ index, term: 1, timeMs: timeMs ?? 0, kind: EntryKind.command, data });
    return response;
  }

  private readEntries(from: number, maxBytes: number): Entry[] {
    if (from >= this.corruptFrom) throw new TrilogError("unavailable", "Cannot read entries: rot");
    if (from < this.entries[0]?.index) return [];
    const found: Entry[] = [];
    let bytes = 0;
    for (const entry of this.entries) {
      if (entry.index < from || entry.index >= Math.min(this.writtenTo, this.corruptFrom)) continue;
      if (found.length > 0 && bytes + entry.data.length > maxBytes) break;
      found.push({ ...entry, data: entry.data.slice() });
      bytes += entry.data.length;
    }
    this.readBytes += bytes;
    return found;
  }
}
