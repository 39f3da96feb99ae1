/**
 * What every simulated machine is: a disk and a clock that outlive the processes that run on it one
 * after the other. What its processes run, subclasses know.
 */

import type { Prng } from "../../base/prng.ts";
import { SimClock } from "./clock.ts";
import { type CrashKind, SimDisk } from "./disk.ts";
import type { WorldOptions } from "./options.ts";
import { SimProcess } from "./process.ts";
import type { Scheduler } from "./scheduler.ts";

/** From a promise to the fault that waited for it: shorter than any sync. */
const PROMISE_MS = 0.02;

/** What a machine shares with the rest of its simulation. */
export interface MachineWorld<Machine> {
  readonly scheduler: Scheduler;
  /** A machine's process ended by itself. */
  ended(machine: Machine, error: unknown): void;
  /** A machine ran: its replicas are to be checked. */
  touched(machine: Machine): void;
}

export abstract class SimMachine {
  readonly disk: SimDisk;
  /** The present process or, while the machine is down, the last one. */
  process: SimProcess;
  clock: SimClock;
  /** Runs once, just after the process next made a promise or stored a snapshot it has not adopted. */
  onPromise: (() => void) | null = null;
  private readonly clockRate: number;
  private wallOffsetMs: number;

  constructor(
    readonly name: string,
    private readonly surroundings: MachineWorld<SimMachine>,
    private readonly options: WorldOptions,
    protected readonly random: Prng,
  ) {
    const { clockError, syncMs } = options;
    this.clockRate = 1 + (2 * random.next() - 1) * clockError;
    this.wallOffsetMs = random.between(-5_000, 5_000);
    this.process = new SimProcess(surroundings.scheduler, name);
    this.process.kill();
    this.disk = new SimDisk(this.process, random.fork(), { syncMs, capacityBytes: null });
    this.clock = this.newClock();
  }

  abstract get running(): boolean;

  /** The disk is a new one. Between processes only. */
  abstract wipe(): void;

  /** The process has ended: nothing of its program is left. */
  protected abstract unload(): void;

  /** The process is gone; `power`: and so may be what it had not synced. */
  stop(kind: CrashKind): void {
    this.process.kill();
    this.unload();
    this.disk.crash(kind);
  }

  /** Faults end, and those that wait for their moment do not happen any more. */
  heal(): void {
    this.process.resume();
    this.disk.heal();
  }

  /** Ends the process by an error of its own; one that was replaced already has ended before. */
  protected exit(error: unknown, process: SimProcess = this.process): void {
    if (!process.alive || process !== this.process) return;
    process.kill();
    this.unload();
    this.surroundings.ended(this, error);
  }

  /** A new process begins on what the disk holds. */
  protected newProcess(): SimProcess {
    const { scheduler } = this.surroundings;
    const process = new SimProcess(scheduler, this.name, (thrown) => this.exit(thrown, process));
    process.onRun(() => this.surroundings.touched(this));
    this.onPromise = null;
    this.process = process;
    this.disk.attach(process);
    this.clock = this.newClock();
    return process;
  }

  /** The process promises something now: a fault that waited for this follows. */
  protected promised(): void {
    const fault = this.onPromise;
    this.onPromise = null;
    if (fault !== null) this.process.after(PROMISE_MS, "fault after promise", fault);
  }

  /** The wall clock is set. */
  jumpClock(byMs: number): void {
    this.wallOffsetMs += byMs;
    this.clock.jumpWall(byMs);
  }

  private newClock(): SimClock {
    return new SimClock(this.process, {
      rate: this.clockRate,
      wallOffsetMs: this.wallOffsetMs,
      turnMs: this.options.turnMs,
    });
  }
}
