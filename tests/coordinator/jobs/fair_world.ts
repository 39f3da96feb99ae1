/** This module simulates a group with the setting `perKey`, whose invariants each round checks. */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { busiestKeys } from "../../../lib/coordinator/jobs/keys/key_list.ts";
import type { WorkJob, WorkSettings } from "../../../lib/protocol/jobs/work.ts";
import type { PerKeySetting } from "../../../lib/protocol/jobs/work_features.ts";
import { WorkWorld } from "./work_world.ts";

export class FairWorld extends WorkWorld {
  private broken: unknown = null;

  constructor(
    perKey: Partial<PerKeySetting> = {},
    partitions = 1,
    more: Partial<WorkSettings> = {},
  ) {
    super({ perKey: { concurrency: null, rate: null, ...perKey }, ...more }, partitions);
    this.pageRecords = 500;
    // A round would take the error for a failed entry.
    this.afterRound = (coordinator) => {
      try {
        coordinator.checkInvariants();
      } catch (thrown) {
        this.broken ??= thrown;
      }
    };
    this.createGroup();
  }

  add(key: string | null, count = 1, partition = 0, headers: Record<string, string> = {}): void {
    for (let at = 0; at < count; at += 1) this.produce(partition, key, headers);
  }

  setPerKey(perKey: Partial<PerKeySetting> | null): void {
    const settings = {
      ...this.machine.group("g")!.settings,
      perKey: perKey && { concurrency: null, rate: null, ...perKey },
    };
    this.apply({ kind: "set_group", group: "g", settings });
  }

  /** Returns the waiting and running jobs of each key, and whether the list is complete. */
  async keys() {
    const { keys, isComplete } = busiestKeys(await this.settle(this.leader.countKeys("g")), 1_000);
    const rows = keys.map(({ key, waiting, running }) => [key && textOf(key), waiting, running]);
    return { rows, isComplete };
  }

  /** The leader's state of the keys of the group. */
  get groupKeys() {
    return this.leader["supply"]["fairGroups"].of(this.machine.group("g")!)!;
  }

  override async runTo(atMs: number, isDone?: () => boolean): Promise<boolean> {
    const result = await super.runTo(atMs, isDone);
    if (this.broken !== null) throw this.broken;
    return result;
  }
}

/** Returns the keys of some jobs, with a dash for a job without one. */
export function keysOf(jobs: readonly WorkJob[]): string {
  return jobs.map(({ key }) => key === null ? "-" : textOf(key)).join("");
}
