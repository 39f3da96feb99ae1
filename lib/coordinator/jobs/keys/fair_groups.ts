/** This module holds the keys of all groups of a coordinator that have the setting `perKey`. */

import { STORED_STARTS_LEVEL } from "../../../base/levels.ts";
import type { MonotonicMs } from "../../../base/time/time_kinds.ts";
import { type CoordinatorLeadership, monotonicTimeOf } from "../../leadership.ts";
import type { EntryKeyStarts, KeySlot } from "../limits/key_start_table.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { GroupKeys, type GroupKeysOptions } from "./group_keys.ts";

export interface FairGroupsOptions
  extends GroupKeysOptions, Pick<CoordinatorLeadership, "machine" | "logTimeMs" | "level"> {}

export function isFair({ settings }: WorkGroup): boolean {
  return Boolean(settings.perKey) && !settings.ordered;
}

export class FairGroups {
  private readonly groups = new Map<string, GroupKeys>();

  constructor(private readonly options: FairGroupsOptions) {}

  all(): IteratorObject<GroupKeys> {
    return this.groups.values();
  }

  /** Returns the keys of a group, or null if it does not have the setting. */
  of(group: WorkGroup): GroupKeys | null {
    if (!isFair(group)) return null;
    return this.groups.getOrInsertComputed(group.name, (name) => {
      const keys = new GroupKeys(this.options, this.storedSlots(name));
      // A key gets its earlier starts when it is listed, which can precede the first round.
      keys.prepare(group.settings.perKey!);
      return keys;
    });
  }

  /** Returns the starts since the last call, for the entry that delivers their jobs. */
  takeStarts(): EntryKeyStarts {
    const starts = [];
    for (const [group, { unstoredStarts }] of this.groups) {
      if (unstoredStarts.length > 0) starts.push({ group, hashes: unstoredStarts.splice(0) });
    }
    return starts.length > 0 && this.options.level() >= STORED_STARTS_LEVEL ? starts : null;
  }

  /** Forgets expired rate counters, and the groups that have lost the setting. */
  check(): void {
    for (const [name, keys] of this.groups) {
      const group = this.options.machine.group(name);
      if (group !== undefined && isFair(group)) keys.check(group.settings.perKey!);
      else this.forget(name);
    }
  }

  forget(group: string): void {
    this.groups.get(group)?.stop();
    this.groups.delete(group);
  }

  stop(): void {
    for (const group of this.groups.keys()) this.forget(group);
  }

  /** Returns the stored starts of a group's keys, in monotonic time. */
  private storedSlots(group: string): KeySlot<MonotonicMs>[] {
    return this.options.machine.keyStarts.of(group).map(({ lastMs, counts }) => (
      { lastMs: monotonicTimeOf(this.options, lastMs), counts }
    ));
  }
}
