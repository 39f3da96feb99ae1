/** What all simulated systems do with their machines: crashes, restarts, a check after each step. */

import type { Prng } from "../../base/prng.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { Counts } from "./counts.ts";
import type { CrashKind } from "./disk.ts";
import type { Scheduler } from "./scheduler.ts";
import type { MachineWorld, SimMachine } from "./sim_machine.ts";

/** A node's process ended by itself, and not because of an injected fault. */
class NodeCrash extends Error {
  override readonly name = "NodeCrash";

  constructor(machine: string, error: unknown) {
    super(`${machine} ended: ${error instanceof Error ? error.stack ?? error.message : error}`);
  }
}

/** Shortest and longest time until a node that ended by itself is started again. */
const RESTART_MS = [20, 400] as const;

export abstract class World<Machine extends SimMachine> implements MachineWorld<Machine> {
  /** Kinds of ends and rebuilds that happened, for the run's report. */
  readonly events = new Counts();
  private readonly touchedMachines = new Set<Machine>();
  /** The first failure noticed inside an event; the next step ends the run with it. */
  private failure: NodeCrash | null = null;

  constructor(readonly scheduler: Scheduler, protected readonly random: Prng) {
    scheduler.afterEachStep(() => {
      if (this.touchedMachines.size > 0) this.check(this.touchedMachines);
      this.touchedMachines.clear();
      if (this.failure !== null) throw this.failure;
    });
  }

  /** As faults number them. */
  abstract readonly machines: readonly Machine[];

  /** Starts a process on a machine that has none. */
  abstract restart(machine: Machine): void;

  /** Throws `BrokenInvariant` for what these machines have done in the last step. */
  protected abstract check(machines: Iterable<Machine>): void;

  /** Does what a supervisor or an operator does after such an end; false: no fault explains it. */
  protected abstract recover(machine: Machine, error: unknown, againMs: number): boolean;

  /** Ends a machine's process and starts it again later. */
  crash(machine: Machine, kind: CrashKind, forMs: number): void {
    machine.stop(kind);
    this.startLater(machine, forMs);
  }

  startLater(machine: Machine, afterMs: number): void {
    this.scheduler.after(afterMs, `start ${machine.name}`, () => this.restart(machine));
  }

  /** The machine returns with an empty disk, and so with a new identity. */
  rebuild(machine: Machine, forMs: number): void {
    machine.stop("power");
    machine.wipe();
    this.events.add("rebuild");
    this.startLater(machine, forMs);
  }

  ended(machine: Machine, error: unknown): void {
    machine.stop("kill");
    if (this.recover(machine, error, this.random.between(...RESTART_MS))) return;
    this.failure ??= new NodeCrash(machine.name, error);
  }

  touched(machine: Machine): void {
    this.touchedMachines.add(machine);
  }

  /** Of one group's running replicas, the one that leads in the highest term. */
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
