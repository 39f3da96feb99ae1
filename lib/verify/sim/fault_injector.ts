/**
 * This module injects the faults of a schedule, and heals the system by ending them all.
 * `SharedFields` in `faults.ts` describes each kind of fault. For example, `rot` corrupts a byte,
 * `clog` delays a link, and a `promised` crash waits until the process has sent a vote or an
 * acknowledgement.
 */

import { unreachable } from "../../base/assert.ts";
import { Counts } from "./counts.ts";
import type { Fault, FaultTarget, SharedFault, Timed } from "./faults.ts";
import type { LinkFaults } from "./network/links.ts";
import type { SimMachine } from "./sim_machine.ts";
import type { World } from "./world.ts";

/**
 * Injects the faults that all systems share. `SystemFault` is the type of the faults that are
 * specific to one system.
 */
export abstract class FaultInjector<SystemFault extends Timed, Machine extends SimMachine> {
  /** The number of faults of each kind that took effect. */
  protected readonly fired = new Counts();
  private healed = false;

  constructor(private readonly world: World<Machine>, private readonly links: LinkFaults) {}

  /** Injects a fault, and returns whether it had a target to act on. */
  protected abstract inject(fault: SystemFault | SharedFault): boolean;

  /** Returns the machine that a fault names, or the leader of the group that it names. */
  protected abstract machineOf(fault: FaultTarget): Machine;

  /** Returns the names of all machines, in the order in which link faults number them. */
  protected abstract names(): readonly string[];

  /**
   * Called before a fault damages durable data in a file, or anywhere on the disk if `path` is
   * null. Returns whether the damage is allowed, which requires that an intact replica of the
   * affected data remains.
   */
  protected abstract tryDamage(machine: Machine, path: string | null): boolean;

  schedule(faults: readonly (SystemFault | SharedFault)[]): void {
    for (const fault of faults) {
      this.world.scheduler.at(fault.atMs, `fault ${fault.kind}`, () => {
        if (this.inject(fault)) this.fired.add(fault.kind);
      });
    }
  }

  /** Ends every fault and restarts the machines that are down. */
  heal(): void {
    this.healed = true;
    this.links.heal();
    for (const machine of this.world.machines) {
      machine.heal();
      this.world.restart(machine);
    }
  }

  /** Returns the counts of all faults and events that occurred. */
  report(): Record<string, number> {
    const all = new Map(this.fired);
    const disks = this.world.machines.map(({ disk }) => disk.faultsFired);
    for (const source of [this.links.faultsFired, this.world.events, ...disks]) {
      for (const [name, count] of source) all.set(name, Math.max(count, all.get(name) ?? 0));
    }
    return Object.fromEntries([...all].sort(([left], [right]) => left < right ? -1 : 1));
  }

  protected injectShared(fault: SharedFault): boolean {
    if (fault.kind === "partition" || fault.kind === "clog") return this.injectLinkFault(fault);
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
        this.afterUnlessHealed(fault.forMs, () => process.resume());
        return true;
      case "clock":
        machine.jumpClock(fault.byMs);
        return true;
      case "slow_disk":
        disk.setSlow(fault.extraMs, fault.everyMs);
        this.afterUnlessHealed(fault.forMs, () => disk.setSlow(0));
        return true;
      case "disk_full":
        disk.fill(fault.freeBytes);
        this.afterUnlessHealed(fault.forMs, () => disk.setCapacity(null));
        return true;
      case "sync_error":
        disk.failSyncs(1);
        return true;
      case "read_error":
        if (!this.tryDamage(machine, null)) return false;
        disk.failReads(1);
        return true;
      case "rot":
        return this.corruptByte(machine, fault.place, fault.mask);
      case "misdirected_write":
        if (!this.tryDamage(machine, null)) return false;
        disk.misdirectWrite(fault.how);
        return true;
      case "wipe":
        if (!this.tryDamage(machine, null)) return false;
        this.world.rebuild(machine, fault.forMs);
        return true;
      default:
        return unreachable(fault);
    }
  }

  private injectLinkFault(fault: Fault<"partition" | "clog">): boolean {
    const { links } = this;
    const names = this.names();
    const namedLinks = fault.links.map(([from, to]) => [names[from], names[to]] as const);
    for (const link of namedLinks) {
      if (fault.kind === "clog") links.clog(...link, fault.extraMs);
      else links.cut(...link);
    }
    this.afterUnlessHealed(fault.forMs, () => {
      for (const link of namedLinks) {
        if (fault.kind === "clog") links.clog(...link, 0);
        else links.restore(...link);
      }
    });
    return namedLinks.length > 0;
  }

  /** Repeatedly pauses and resumes the machine's current process until the fault ends. */
  private starve(machine: Machine, { forMs, onMs, offMs }: Fault<"starve">): void {
    const { scheduler } = this.world;
    const untilMs = scheduler.nowMs + forMs;
    const stop = () => {
      const { process } = machine;
      process.pause();
      this.afterUnlessHealed(offMs, () => {
        process.resume();
        if (scheduler.nowMs < untilMs) this.afterUnlessHealed(onMs, stop);
      });
    };
    stop();
  }

  private corruptByte(machine: Machine, fraction: number, mask: number): boolean {
    const files = machine.disk.durableFiles();
    let at = Math.floor(fraction * files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
    for (const { path, sizeBytes } of files) {
      if (at >= sizeBytes) at -= sizeBytes;
      else {
        if (!this.tryDamage(machine, path)) return false;
        machine.disk.corrupt(path, at, mask);
        return true;
      }
    }
    return false;
  }

  /** Runs `end` after a delay, unless the faults have healed by then. */
  protected readonly afterUnlessHealed = (afterMs: number, end: () => void): void => {
    this.world.scheduler.after(afterMs, "fault ends", () => {
      if (!this.healed) end();
    });
  };
}
