/** Reads a partition's batches in the order of their offsets, for compaction, without blocking. */

import { type Clock, giveWay } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { decodeCommand, isBatch } from "../partition/commands.ts";
import type { Source } from "../partition/live_batches.ts";
import { holding, isAborted, stored, unwritten } from "./fetching.ts";
import type { ServedPartition } from "./served_partition.ts";

/** What is read of the log in one turn of the event loop. */
const READ_BYTES = 1024 * 1024;

/** A reader is valid for the term in which it was created. */
export class CompactionReader {
  private readonly term: number;

  constructor(private readonly partition: ServedPartition, private readonly clock: Clock) {
    this.term = partition.replica.raft.term;
  }

  /** The batches that hold the offsets from `from` to before `to`. */
  async *sources(from: number, to: number): AsyncGenerator<Source, void, undefined> {
    const { partition } = this;
    for (let next = from; next < to;) {
      await giveWay(this.clock);
      this.requireTerm();
      const place = partition.machine.locate(next);
      if (place === null || place.baseOffset >= to) return;
      const entries = partition.replica.readCommitted(place.index, READ_BYTES);
      if (entries[0]?.index !== place.index) throw unwritten(partition, "compact", next);
      for (const [entry, { baseOffset, count }] of holding(partition, entries, next)) {
        if (baseOffset >= to) return;
        next = baseOffset + count;
        // A view would keep all that was read with it.
        const batch = stored(entry, baseOffset).slice();
        const isVoid = isAborted(partition.machine, batch);
        yield { batch, newestMs: newestIn(entry), isVoid };
      }
    }
  }

  /** Throws `not_leader` after an election, because another leader may have compacted meanwhile. */
  requireTerm(): void {
    const { label } = this.partition;
    if (this.partition.leadsIn(this.term)) return;
    throw new TrilogError("not_leader", `Cannot compact ${label}: its leader has changed`);
  }
}

/** The stamp of an entry's newest message when that was first in the log. */
function newestIn({ data, timeMs }: Entry): number {
  const command = isBatch(data) ? null : decodeCommand(data);
  return command?.kind === "place" ? command.newestMs : timeMs;
}
