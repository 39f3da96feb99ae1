/**
 * Positions of consumer groups and of HTTP consumers, and the summaries of them in logs that releases
 * wrote. A summary holds all positions as they are at its place in the log. So the commands before it are
 * superfluous, and may be emptied: a replica that applies emptied entries has wrong positions up to the
 * next summary, and the right ones from there on. What batches do never depends on positions.
 */

import * as t from "../../base/codec.ts";
import { concatBytes } from "../../base/bytes.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import {
  type CommandOf,
  deletedAnswer,
  dequeueAnswer,
  groupAnswer,
  type PositionCommand,
} from "./commands.ts";
import { ConsumerTable, type OffsetBounds } from "./consumers.ts";
import { GroupTable, type KeptOffset } from "./groups.ts";

export interface PositionTables {
  readonly groups: GroupTable;
  readonly consumers: ConsumerTable;
}

/**
 * Moves a group or a consumer in a partition that has these offsets; throws the refusal. A committed
 * offset records `index`, the log index of the command.
 */
export function changePosition(
  { groups, consumers }: PositionTables,
  command: PositionCommand,
  offsets: OffsetBounds,
  index = 0,
): Packable {
  switch (command.kind) {
    case "claim":
      return groupAnswer.encode(groups.claim(command));
    case "commit":
      return groupAnswer.encode(groups.commit(command, offsets.endOffset, index));
    case "keep_offset":
      return groupAnswer.encode(groups.keep(command, index));
    case "delete_group":
      return deletedAnswer.encode({ existed: groups.delete(command.group, command.below) });
    case "dequeue":
      return dequeueAnswer.encode(consumers.dequeue(command, offsets));
    case "delete_consumer":
      return deletedAnswer.encode({ existed: consumers.delete(command.consumer) });
  }
}

/** Where a group and a consumer are in a partition, whether it keeps that itself or a home does. */
export function positionIn(
  tables: PositionTables | null,
  { group, consumer }: { readonly group: string | null; readonly consumer: number | null },
  born = 0,
): { readonly kept: KeptOffset | null; readonly next: number | null; readonly turn: number } {
  return {
    kept: group === null ? null : tables?.groups.kept(group, born) ?? null,
    next: consumer === null ? null : tables?.consumers.next(consumer) ?? null,
    turn: consumer === null ? 0 : tables?.consumers.turn(consumer) ?? 0,
  };
}

/** All positions of a partition, for metrics. */
export function shownIn(tables: PositionTables | null) {
  return {
    groups: tables?.groups.list().map(({ group, offset }) => ({ group, offset })) ?? [],
    consumers: tables?.consumers.list().map(({ nextOffset }) => nextOffset) ?? [],
  };
}

export class Positions implements PositionTables {
  groups = new GroupTable();
  consumers = new ConsumerTable();
  /** The last entry with a position command, emptied or not; 0 before the first. */
  private last = 0;
  /** The last whole summary: position commands before it are superfluous. 0: there is none. */
  summarizedAt = 0;
  /** False from an emptied entry up to the next summary: positions may be old or missing. */
  known = true;
  /** Parts of a summary whose others follow. */
  private parts: readonly Uint8Array[] = [];

  /** Whether no group and no consumer has a position here. */
  get isEmpty(): boolean {
    return this.groups.size + this.consumers.size === 0;
  }

  /** A position command is in entry `index`: nothing of a summary that was begun before counts. */
  note(index: number): void {
    this.last = index;
    this.parts = [];
  }

  /** Entry `index` was a position command and is emptied. */
  passOver(index: number): void {
    this.note(index);
    this.known = false;
  }

  /**
   * Takes a part of a summary from entry `index`; true: the summary is whole. One that a position
   * command has overtaken, or of which a part is missing, has no effect.
   */
  take({ asOf, part, parts, content }: CommandOf<"summary">, index: number): boolean {
    const before = part === 0 ? [] : this.parts;
    this.parts = [];
    if (this.last > asOf || before.length !== part) return false;
    if (part + 1 < parts) {
      this.parts = [...before, content.slice()];
      return false;
    }
    const tables = storedTables.decode(unpack(concatBytes([...before, content])), "summary");
    const groups = GroupTable.restore(tables.groups);
    const consumers = ConsumerTable.restore(tables.consumers);
    Object.assign(this, { groups, consumers });
    this.summarizedAt = index;
    this.known = true;
    return true;
  }

  /** What snapshots hold beside the two tables. */
  store(): Packable {
    const { last, summarizedAt, known, parts } = this;
    return storedState.encode({ last, summarizedAt, known, parts });
  }

  /** `state`: null for a snapshot of a version that knew no summaries. Throws `malformed`. */
  static restore(groups: Packable, consumers: Packable, state: Packable): Positions {
    const positions = new Positions();
    positions.groups = GroupTable.restore(groups);
    positions.consumers = ConsumerTable.restore(consumers);
    if (state !== null) Object.assign(positions, storedState.decode(state, "positions"));
    return positions;
  }
}

const storedTables = t.record({ groups: t.packed, consumers: t.packed });
const storedState = t.record({
  last: t.whole,
  summarizedAt: t.whole,
  known: t.flag,
  parts: t.list(t.binary),
});
