/**
 * MACHINE. The deliveries of each group with a rate limit are counted as their entries are applied,
 * so that the successor of a failed coordinator knows how much of the limit has been used.
 */

import * as t from "../../../base/encoding/codec.ts";
import type { Change, ChangeKind } from "../table/changes.ts";
import type { WorkGroup } from "../table/work_group.ts";
import type { Starts } from "./rate_limit.ts";

/** One period has about this many slots. */
const SLOTS = 100;
const DELIVERIES: ReadonlySet<ChangeKind> = new Set(["lease", "prefetch", "hide"]);

export const storedStarts = t.nullable(t.list(t.record({
  group: t.name,
  slots: t.list(t.record({ lastMs: t.whole, count: t.whole })),
})));
type StoredStarts = t.Decoded<typeof storedStarts>;

export function slotOf(timeMs: number, periodMs: number): number {
  return Math.floor(timeMs / Math.ceil(periodMs / SLOTS));
}

export class StartTable {
  /** The slots of each group, oldest first, in log time. */
  private readonly groups: Map<string, Starts[]>;

  constructor(stored: StoredStarts = null) {
    this.groups = new Map(stored?.map(({ group, slots }) => [group, [...slots]]));
  }

  /** Returns the starts of the period before the group's last delivery. */
  of(group: string): readonly Starts[] {
    return this.groups.get(group) ?? [];
  }

  record({ name, settings }: WorkGroup, changes: readonly Change[], timeMs: number): void {
    if (settings.rateLimit === 0) return;
    let count = 0;
    for (const { kind, from, to } of changes) if (DELIVERIES.has(kind)) count += to - from;
    if (count === 0) return;
    const { ratePeriodMs } = settings;
    const slots = this.groups.getOrInsert(name, []);
    while (slots.length > 0 && slots[0].lastMs + ratePeriodMs <= timeMs) slots.shift();
    const last = slots.at(-1);
    if (last && slotOf(last.lastMs, ratePeriodMs) === slotOf(timeMs, ratePeriodMs)) {
      count += slots.pop()!.count;
    }
    slots.push({ lastMs: timeMs, count });
  }

  forget(group: string): void {
    this.groups.delete(group);
  }

  store(): StoredStarts {
    if (this.groups.size === 0) return null;
    return [...this.groups.keys()].sort().map((group) => ({ group, slots: this.of(group) }));
  }
}
