/**
 * A job whose last attempt crashes its worker, or loses its lease, dies without a worker that could
 * call `onDead`. The leader remembers such jobs until a worker with that callback claims them.
 *
 * They are kept only in memory, like the callback's call after a worker's own report. An application
 * that must learn of every dead job reads the dead-letter topic or the topic of outcomes.
 */

import type { GroupMachine } from "../../machine.ts";
import type { UnseenDeath } from "./failure_batch.ts";

/** No worker of a group may ever claim them, so the oldest are dropped. */
const MAX_PER_GROUP = 1_000;

export class UnseenDeaths {
  private readonly byGroup = new Map<string, UnseenDeath[]>();

  constructor(private readonly machine: GroupMachine) {}

  /** Call it when the entry that has ended these attempts is committed. */
  record(deaths: readonly UnseenDeath[]): void {
    for (const death of deaths) {
      const group = this.machine.sharePartition(death.sharePartition)?.group;
      if (group === undefined) continue;
      const list = this.byGroup.getOrInsert(group, []);
      if (list.push(death) > MAX_PER_GROUP) list.shift();
    }
  }

  has(group: string): boolean {
    return this.byGroup.size > 0 && this.byGroup.has(group);
  }

  /** Returns and forgets the oldest job in one of `topics` that is still dead after the same attempt. */
  claim(group: string, topics: readonly string[]): UnseenDeath | null {
    const stillDead = (this.byGroup.get(group) ?? []).filter((death) => this.isDead(death));
    const at = stillDead.findIndex(({ sharePartition }) =>
      topics.includes(this.machine.sharePartition(sharePartition)!.topic)
    );
    const [claimed = null] = at === -1 ? [] : stillDead.splice(at, 1);
    if (stillDead.length === 0) this.byGroup.delete(group);
    else this.byGroup.set(group, stillDead);
    return claimed;
  }

  forget(group: string): void {
    this.byGroup.delete(group);
  }

  private isDead({ sharePartition, offset, attempt }: UnseenDeath): boolean {
    const job = this.machine.sharePartition(sharePartition)?.table.at(offset);
    return (job?.state === "dead" || job?.state === "copied") && job.attempts === attempt;
  }
}
