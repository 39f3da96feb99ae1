/**
 * This module defines the base class of simulated machines. A machine has a disk and a clock, which
 * outlive the machine's successive processes. Subclasses define the program of those processes.
 *
 * A promise, in this module, is a vote or an acknowledgement that a process sends.
 */

import type { Prng } from "../../base/prng.ts";
import { SimClock } from "./clock.ts";
import { type CrashKind, SimDisk, type SimDiskOptions } from "./disk/disk.ts";
import type { WorldOptions } from "./options.ts";
import { SimProcess } from "./process.ts";
import type { Scheduler } from "./scheduler.ts";

/** The delay between a promise and a fault that waits for it. It is shorter than any sync. */
const FAULT_AFTER_PROMISE_MS = 0.02;

/** The parts of the simulation that a machine uses. */
export interface MachineWorld<Machine> {
  readonly scheduler: Scheduler;
  /** Called when a machine's process has exited by itself. */
  handleExit(machine: Machine, error: unknown): void;
  /** Called when a machine has run, so that its replicas are checked. */
  markForCheck(machine: Machine): void;
}

export abstract class SimMachine {
  readonly disk: SimDisk;
  /** The current process, or the last one while the machine is down. */
  process: SimProcess;
  clock: SimClock;
  /**
   * A fault that runs once. It runs just after the process next sends a promise, or stores a
   * snapshot that its log does not refer to yet.
   */
  onPromise: (() => void) | null = null;
  private readonly clockRate: number;
  private wallOffsetMs: number;

  constructor(
    readonly name: string,
    private readonly machineWorld: MachineWorld<SimMachine>,
    private readonly options:
      & Pick<WorldOptions, "clockError" | "syncMs" | "turnMs">
      & Pick<SimDiskOptions, "syncsDirectoriesInBackground">,
    protected readonly random: Prng,
  ) {
    const { clockError, syncMs, syncsDirectoriesInBackground } = options;
    this.clockRate = 1 + (2 * random.next() - 1) * clockError;
    this.wallOffsetMs = random.between(-5_000, 5_000);
    this.process = new SimProcess(machineWorld.scheduler, name);
    this.process.kill();
    this.disk = new SimDisk(this.process, random.fork(), {
      syncMs,
      capacityBytes: null,
      syncsDirectoriesInBackground,
    });
    this.clock = this.newClock();
  }

  abstract get running(): boolean;

  /** Replaces the disk with an empty one. Call it only while no process is running. */
  abstract wipe(): void;

  /** Discards the program's state after the process has ended. */
  protected abstract unload(): void;

  /** Kills the process. Unless `kind` is `kill`, unsynced data may also be lost. */
  stop(kind: CrashKind): void {
    this.process.kill();
    this.unload();
    this.disk.crash(kind);
  }

  /** Ends the active faults and cancels the pending ones. */
  heal(): void {
    this.process.resume();
    this.disk.heal();
  }

  /**
   * Ends a process because of its own error. It does nothing if that process has already ended or
   * been replaced.
   */
  protected exit(error: unknown, process: SimProcess = this.process): void {
    if (!process.alive || process !== this.process) return;
    process.kill();
    this.unload();
    this.machineWorld.handleExit(this, error);
  }

  /** Creates a new process on the current disk contents. */
  protected newProcess(): SimProcess {
    const { scheduler } = this.machineWorld;
    const process = new SimProcess(scheduler, this.name, (thrown) => this.exit(thrown, process));
    process.onRun(() => this.machineWorld.markForCheck(this));
    this.onPromise = null;
    this.process = process;
    this.disk.attach(process);
    this.clock = this.newClock();
    return process;
  }

  /** Called when the process sends a promise. It triggers the fault that was waiting for one. */
  protected triggerPromiseFault(): void {
    const fault = this.onPromise;
    this.onPromise = null;
    if (fault !== null) this.process.after(FAULT_AFTER_PROMISE_MS, "fault after promise", fault);
  }

  /** Moves the wall clock. */
  jumpClock(byMs: number): void {
    this.wallOffsetMs += byMs;
    this.clock.jumpWall(byMs);
  }

  /** See `SimClock.skip`. */
  skipTime(durationMs: number): void {
    this.wallOffsetMs += durationMs;
    this.clock.skip(durationMs);
  }

  private newClock(): SimClock {
    return new SimClock(this.process, {
      rate: this.clockRate,
      wallOffsetMs: this.wallOffsetMs,
      turnMs: this.options.turnMs,
    });
  }
}
