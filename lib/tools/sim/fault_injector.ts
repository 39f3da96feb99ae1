/** Makes the faults of a schedule happen, and ends them all when the system is to heal. */

import type { Fault } from "./faults.ts";
import type { LinkFaults } from "./link_faults.ts";
import type { Scheduler } from "./scheduler.ts";

export abstract class FaultInjector<Kind extends { readonly atMs: number; readonly kind: string }> {
  /** Kinds of faults that really happened, with how often. */
  protected readonly fired = new Map<string, number>();
  private healed = false;

  constructor(private readonly scheduler: Scheduler, private readonly links: LinkFaults) {}

  /** Whether the fault found something to act on. */
  protected abstract inject(fault: Kind): boolean;

  /** What disks, the network and the system itself have counted. */
  protected abstract otherCounts(): ReadonlyMap<string, number>[];

  schedule(faults: readonly Kind[]): void {
    for (const fault of faults) {
      this.scheduler.at(fault.atMs, `fault ${fault.kind}`, () => {
        if (this.inject(fault)) this.count(fault.kind);
      });
    }
  }

  /** Ends every fault; machines that are down start again. */
  heal(): void {
    this.healed = true;
    this.links.heal();
  }

  /** Counts of everything that fired. */
  report(): Record<string, number> {
    const all = new Map(this.fired);
    for (const source of this.otherCounts()) {
      for (const [name, count] of source) all.set(name, Math.max(count, all.get(name) ?? 0));
    }
    return Object.fromEntries([...all].sort(([left], [right]) => left < right ? -1 : 1));
  }

  /** `names`: of the machines, as the fault numbers them. */
  protected onLinks(
    fault: Extract<Fault, { kind: "partition" | "clog" }>,
    names: readonly string[],
  ): boolean {
    const { links } = this;
    const named = fault.links.map(([from, to]) => [names[from], names[to]] as const);
    for (const link of named) {
      if (fault.kind === "clog") links.clog(...link, fault.extraMs);
      else links.cut(...link);
    }
    this.later(fault.forMs, () => {
      for (const link of named) {
        if (fault.kind === "clog") links.clog(...link, 0);
        else links.mend(...link);
      }
    });
    return named.length > 0;
  }

  /** Ends a fault after a while, unless everything was healed before. */
  protected readonly later = (afterMs: number, end: () => void): void => {
    this.scheduler.after(afterMs, "fault ends", () => {
      if (!this.healed) end();
    });
  };

  protected count(kind: string): void {
    this.fired.set(kind, (this.fired.get(kind) ?? 0) + 1);
  }
}
