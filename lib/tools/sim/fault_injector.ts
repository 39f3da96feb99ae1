/** Makes the faults of a schedule happen, and ends them all when the system is to heal. */

import { unreachable } from "../../base/assert.ts";
import { Counts } from "./counts.ts";
import type { Aim, Fault, SharedFault, Timed } from "./faults.ts";
import type { LinkFaults } from "./links.ts";
import type { SimMachine } from "./sim_machine.ts";
import type { World } from "./world.ts";

/** It knows the faults that all systems have; `Own`: those of one of them. */
export abstract class FaultInjector<Own extends Timed, Machine extends SimMachine> {
  /** Kinds of faults that really happened, with how often. */
  protected readonly fired = new Counts();
  private healed = false;

  constructor(private readonly world: World<Machine>, private readonly links: LinkFaults) {}

  /** Whether the fault found something to act on. */
  protected abstract inject(fault: Own | SharedFault): boolean;

  /** The machine that a fault names, or the one that leads a group. */
  protected abstract machineOf(fault: Aim): Machine;

  /** Of all machines, as faults of links number them. */
  protected abstract names(): readonly string[];

  /**
   * Durable bytes of a file (or, for null, any) are about to change: whether one good copy stays
   * of everything that they belong to.
   */
  protected abstract damage(machine: Machine, path: string | null): boolean;

  schedule(faults: readonly (Own | SharedFault)[]): void {
    for (const fault of faults) {
      this.world.scheduler.at(fault.atMs, `fault ${fault.kind}`, () => {
        if (this.inject(fault)) this.fired.add(fault.kind);
      });
    }
  }

  /** Ends every fault; machines that are down start again. */
  heal(): void {
    this.healed = true;
    this.links.heal();
    for (const machine of this.world.machines) {
      machine.heal();
      this.world.restart(machine);
    }
  }

  /** Counts of everything that fired. */
  report(): Record<string, number> {
    const all = new Map(this.fired);
    const disks = this.world.machines.map(({ disk }) => disk.faultsFired);
    for (const source of [this.links.faultsFired, this.world.events, ...disks]) {
      for (const [name, count] of source) all.set(name, Math.max(count, all.get(name) ?? 0));
    }
    return Object.fromEntries([...all].sort(([left], [right]) => left < right ? -1 : 1));
  }

  protected injectShared(fault: SharedFault): boolean {
    if (fault.kind === "partition" || fault.kind === "clog") return this.onLinks(fault);
    if (fault.kind === "starve") {
      for (const number of fault.nodes) this.starve(this.world.machines[number], fault);
      return true;
    }
    const machine = this.machineOf(fault);
    if (!machine.running) return false;
    const { process, disk } = machine;
    switch (fault.kind) {
      case "crash":
      case "power": {
        const crash = () =>
          this.world.crash(machine, fault.kind === "power" ? "power" : "kill", fault.forMs);
        if (fault.promised) machine.onPromise = crash;
        else crash();
        return true;
      }
      case "pause":
        process.pause();
        this.later(fault.forMs, () => process.resume());
        return true;
      case "clock":
        machine.jumpClock(fault.byMs);
        return true;
      case "slow_disk":
        disk.setSlow(fault.extraMs);
        this.later(fault.forMs, () => disk.setSlow(0));
        return true;
      case "disk_full":
        disk.fill(fault.freeBytes);
        this.later(fault.forMs, () => disk.setCapacity(null));
        return true;
      case "sync_error":
        disk.failSyncs(1);
        return true;
      case "read_error":
        if (!this.damage(machine, null)) return false;
        disk.failReads(1);
        return true;
      case "rot":
        return this.rot(machine, fault.place, fault.mask);
      case "misdirected_write":
        if (!this.damage(machine, null)) return false;
        disk.misdirectWrite(fault.how);
        return true;
      case "wipe":
        if (!this.damage(machine, null)) return false;
        this.world.rebuild(machine, fault.forMs);
        return true;
      default:
        return unreachable(fault);
    }
  }

  private onLinks(fault: Fault<"partition" | "clog">): boolean {
    const { links } = this;
    const names = this.names();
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

  /** Stops and continues a process, whichever runs on the machine, until the time is over. */
  private starve(machine: Machine, { forMs, onMs, offMs }: Fault<"starve">): void {
    const { scheduler } = this.world;
    const untilMs = scheduler.nowMs + forMs;
    const stop = () => {
      const { process } = machine;
      process.pause();
      this.later(offMs, () => {
        process.resume();
        if (scheduler.nowMs < untilMs) this.later(onMs, stop);
      });
    };
    stop();
  }

  private rot(machine: Machine, place: number, mask: number): boolean {
    const files = machine.disk.durableFiles();
    let at = Math.floor(place * files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
    for (const { path, sizeBytes } of files) {
      if (at >= sizeBytes) at -= sizeBytes;
      else {
        if (!this.damage(machine, path)) return false;
        machine.disk.rot(path, at, mask);
        return true;
      }
    }
    return false;
  }

  /** Ends a fault after a while, unless everything was healed before. */
  protected readonly later = (afterMs: number, end: () => void): void => {
    this.world.scheduler.after(afterMs, "fault ends", () => {
      if (!this.healed) end();
    });
  };
}
