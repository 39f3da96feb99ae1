/** This module holds the keys of all groups of a coordinator that have the setting `perKey`. */

import type { GroupMachine } from "../../machine.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { GroupKeys, type GroupKeysOptions } from "./group_keys.ts";

export interface FairGroupsOptions extends GroupKeysOptions {
  readonly machine: GroupMachine;
}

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
    return this.groups.getOrInsertComputed(group.name, () => new GroupKeys(this.options));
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
}
