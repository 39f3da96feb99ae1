/**
 * This module holds the committed offsets that a partition stores in its own log at feature level
 * 1, for consumer groups and for consumers of the HTTP API.
 *
 * Logs that earlier releases wrote can also contain "summaries". A summary is a copy of all
 * committed offsets at its position in the log. It makes the offset commands before it redundant,
 * so their entries may have been "emptied": the entry remains in the log, but its command is
 * erased. A replica that applies emptied entries has incorrect offsets until the next summary, and
 * correct ones after it. The handling of record batches never depends on committed offsets.
 */

import * as t from "../../base/encoding/codec.ts";
import { concatBytes } from "../../base/encoding/bytes.ts";
import { levelOf } from "../../base/levels.ts";
import { COORDINATOR_LEVEL } from "../../base/stored_levels.ts";
import { type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { GroupOffsetTable } from "../offsets/committed_offsets.ts";
import { applyOffsetCommand, type OffsetTables } from "../offsets/offset_tables.ts";
import { type CommandOf, type OffsetCommand } from "../commands.ts";
import { ConsumerTable, type OffsetBounds } from "../offsets/consumer_offsets.ts";

export class StoredOffsets implements OffsetTables {
  groups = new GroupOffsetTable();
  consumers = new ConsumerTable();
  /**
   * The index of the last entry with an offset command, including emptied entries, or 0 if there is
   * none.
   */
  private lastCommandIndex = 0;
  /**
   * The index of the last complete summary, or 0 if there is none. Offset commands before it are
   * redundant.
   */
  summarizedAt = 0;
  /**
   * Whether the offsets are correct. It is false from an emptied entry until the next summary,
   * because offsets may then be outdated or missing.
   */
  isExact = true;
  /** The parts of an incomplete summary that have been applied so far. */
  private parts: readonly Uint8Array[] = [];

  /** Whether no group and no consumer has a committed offset here. */
  get isEmpty(): boolean {
    return this.groups.size + this.consumers.size === 0;
  }

  /**
   * Applies an offset command at feature level 1. At higher feature levels the command has no
   * effect, and the result is null.
   */
  apply(command: OffsetCommand, context: ApplyContext, bounds: OffsetBounds): Packable {
    if (levelOf(context) >= COORDINATOR_LEVEL) return null;
    this.recordCommand(context.index);
    return applyOffsetCommand(this, command, bounds);
  }

  /**
   * Records that entry `index` holds an offset command, which invalidates an incomplete summary.
   */
  private recordCommand(index: number): void {
    this.lastCommandIndex = index;
    this.parts = [];
  }

  /** Applies entry `index`, which held an offset command and has been emptied. */
  applyEmptied(index: number): void {
    this.recordCommand(index);
    this.isExact = false;
  }

  /**
   * Applies one part of a summary from entry `index`, and returns whether the summary is now
   * complete. A summary has no effect if a part is missing, or if an offset command was applied
   * after the summary was taken.
   */
  applySummaryPart({ asOf, part, parts, content }: CommandOf<"summary">, index: number): boolean {
    const earlierParts = part === 0 ? [] : this.parts;
    this.parts = [];
    if (this.lastCommandIndex > asOf || earlierParts.length !== part) return false;
    if (part + 1 < parts) {
      this.parts = [...earlierParts, content.slice()];
      return false;
    }
    const tables = storedTables.decode(unpack(concatBytes([...earlierParts, content])), "summary");
    const groups = GroupOffsetTable.restore(tables.groups);
    const consumers = ConsumerTable.restore(tables.consumers);
    Object.assign(this, { groups, consumers });
    this.summarizedAt = index;
    this.isExact = true;
    return true;
  }

  /** Encodes the state that a snapshot contains in addition to the two tables. */
  store(): Packable {
    const { lastCommandIndex, summarizedAt, isExact, parts } = this;
    return storedState.encode({ lastCommandIndex, summarizedAt, isExact, parts });
  }

  /**
   * Restores the offsets from a snapshot. `state` is null if the snapshot predates summaries.
   * Throws `malformed`.
   */
  static restore(groups: Packable, consumers: Packable, state: Packable): StoredOffsets {
    const offsets = new StoredOffsets();
    offsets.groups = GroupOffsetTable.restore(groups);
    offsets.consumers = ConsumerTable.restore(consumers);
    if (state !== null) Object.assign(offsets, storedState.decode(state, "positions"));
    return offsets;
  }
}

const storedTables = t.record({ groups: t.packed, consumers: t.packed });
const storedState = t.record({
  lastCommandIndex: t.whole,
  summarizedAt: t.whole,
  isExact: t.flag,
  parts: t.list(t.binary),
});
