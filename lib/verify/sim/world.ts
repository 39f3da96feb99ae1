/**
 * This module defines how all simulated systems manage their machines. The module crashes and
 * restarts the machines, and checks their invariants after each step.
 */

import type { Prng } from "../../base/prng.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { Counts } from "./counts.ts";
import type { CrashKind } from "./disk/disk.ts";
import type { Scheduler } from "./scheduler.ts";
import type { MachineWorld, SimMachine } from "./sim_machine.ts";

/** The error for a process that exited by itself, and not because of an injected fault. */
class NodeCrash extends Error {
  override readonly name = "NodeCrash";

  constructor(machine: string, error: unknown) {
    const description = error instanceof Error ? error.stack ?? error.message : error;
    super(`${machine} ended: ${description}`, { cause: error });
  }
}

/** The minimum and maximum delay before a node that exited by itself is restarted. */
const RESTART_MS = [20, 400] as const;

export abstract class World<Machine extends SimMachine> implements MachineWorld<Machine> {
  /** The counts of exits, rebuilds and similar events, for the run's report. */
  readonly events = new Counts();
  private readonly machinesToCheck = new Set<Machine>();
  /** The first failure that occurred inside an event. It ends the run after that step. */
  protected failure: Error | null = null;

  constructor(readonly scheduler: Scheduler, protected readonly random: Prng) {
    scheduler.afterEachStep(() => {
      if (this.machinesToCheck.size > 0) this.check(this.machinesToCheck);
      this.machinesToCheck.clear();
      if (this.failure !== null) throw this.failure;
    });
  }

  /** The machines, in the order in which faults number them. */
  abstract readonly machines: readonly Machine[];

  /** Starts a process on a machine that has none. */
  abstract restart(machine: Machine): void;

  /** Throws `BrokenInvariant` if these machines have violated an invariant in the last step. */
  protected abstract check(machines: Iterable<Machine>): void;

  /**
   * Reacts to an exit as a supervisor or an operator would. Returns false if no injected fault
   * explains the exit.
   */
  protected abstract recover(machine: Machine, error: unknown, restartDelayMs: number): boolean;

  /** Kills a machine's process and restarts it after `forMs`. */
  crash(machine: Machine, kind: CrashKind, forMs: number): void {
    machine.stop(kind);
    this.startLater(machine, forMs);
  }

  startLater(machine: Machine, afterMs: number): void {
    this.scheduler.after(afterMs, `start ${machine.name}`, () => this.restart(machine));
  }

  /** Restarts a machine with an empty disk, and therefore with a new identity. */
  rebuild(machine: Machine, forMs: number): void {
    machine.stop("power");
    machine.wipe();
    this.events.add("rebuild");
    this.startLater(machine, forMs);
  }

  handleExit(machine: Machine, error: unknown): void {
    machine.stop("kill");
    if (this.recover(machine, error, this.random.between(...RESTART_MS))) return;
    this.failure ??= new NodeCrash(machine.name, error);
  }

  markForCheck(machine: Machine): void {
    this.machinesToCheck.add(machine);
  }

  /** Returns the running replica of a group that leads in the highest term. */
  protected leaderBy(
    replicaOf: (machine: Machine) => Replica | undefined,
  ): { readonly machine: Machine; readonly replica: Replica } | null {
    let best = null;
    for (const machine of this.machines) {
      const replica = replicaOf(machine);
      if (!replica?.isLeader) continue;
      if (best === null || replica.raft.term > best.replica.raft.term) best = { machine, replica };
    }
    return best;
  }
}
