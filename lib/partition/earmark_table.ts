/** MACHINE. The partition of a queue keeps each earmark until the coordinator has admitted its jobs. */

import * as t from "../base/encoding/codec.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { type Earmark, earmark } from "../protocol/batch/earmark.ts";
import type { CommandOf } from "./commands.ts";

const stored = t.record({ reign: t.whole, earmarks: t.list(earmark) });

export class EarmarkTable {
  private reign = 0;
  /** The last one has no offsets while it waits for its batch. */
  private earmarks: Earmark[] = [];

  get isEmpty(): boolean {
    return this.reign === 0;
  }

  list(): Earmark[] {
    return this.earmarks.filter(({ from, to }) => from < to);
  }

  /** Returns the earmark of the batch in an entry, or null if it has none. */
  at(index: number): Earmark | null {
    return this.earmarks.findLast((one) => one.index === index && one.from < one.to) ?? null;
  }

  /** Voids the later earmarks of all earlier coordinators. */
  fence(reign: number): void {
    this.reign = Math.max(this.reign, reign);
  }

  /** Applies the earmark in the entry at `index`. */
  begin(command: CommandOf<"earmark">, index: number): void {
    const { reign, sharePartition, worker, lastSequence, delivery, admittedTo } = command;
    if (reign < this.reign) return;
    this.reign = reign;
    this.earmarks = this.earmarks.filter((one) =>
      one.sharePartition === sharePartition && one.to > admittedTo
    );
    const offsets = { index: index + 1, from: 0, to: 0 };
    this.earmarks.push({ sharePartition, worker, lastSequence, delivery, ...offsets });
  }

  /** An earmark whose batch was overwritten, refused or a duplicate never gets offsets. */
  onAppended(index: number, from: number, count: number): void {
    const last = this.earmarks.at(-1);
    if (last?.index !== index) return;
    this.earmarks[this.earmarks.length - 1] = { ...last, from, to: from + count };
  }

  store(): Packable {
    return stored.encode({ reign: this.reign, earmarks: this.earmarks });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): EarmarkTable {
    const table = new EarmarkTable();
    const { reign, earmarks } = stored.decode(packed, "earmarks");
    table.reign = reign;
    table.earmarks = [...earmarks];
    return table;
  }
}
