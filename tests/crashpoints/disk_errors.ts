/**
 * This helper injects an error into one disk operation of a process and crashes the process later.
 * Everything that the process considered durable after the error must survive the crash.
 */

import { TrilogError } from "../../lib/base/errors.ts";
import { FileInUseError, NoDescriptorError } from "../../lib/consensus/storage/disks/disk.ts";
import type { Machine } from "../../lib/verify/sim/deployment/machine.ts";
import type { CrashKind } from "../../lib/verify/sim/disk/disk.ts";
import type { DiskAttempt } from "../../lib/verify/sim/disk/process_disk.ts";
import type { Scheduler } from "../../lib/verify/sim/scheduler.ts";

/** The errors, and the operations that can fail with each. */
export const DISK_ERRORS = {
  "no descriptor": ["create", "open", "sync", "sync_directory"],
  "no space": ["create", "make_directory", "rename", "write"],
  "failed sync": ["sync", "sync_later", "sync_directory"],
  "in use": ["open", "remove", "rename"],
} as const satisfies Readonly<Record<string, readonly DiskAttempt[]>>;
export type DiskError = keyof typeof DISK_ERRORS;

/** An operation that the observed process is about to perform. */
export interface Attempt {
  readonly stage: string;
  readonly operation: DiskAttempt;
  readonly path: string;
}

export interface ErrorPlan {
  /** The number of the attempt that fails, counted from 1. */
  readonly at: number;
  readonly error: DiskError;
  readonly lastsMs: number;
  /** The number of attempts between the error and the crash, at least 1. */
  readonly between: number;
  readonly how: CrashKind;
}

/** The environment that the script provides. */
export interface ErrorWorld {
  readonly scheduler: Scheduler;
  readonly stage: string;
  /** Stops the process and restarts it shortly afterwards. */
  crash(how: CrashKind): void;
}

/** Observes a machine's disk operations and executes an error plan. */
export class DiskErrors {
  readonly attempts: Attempt[] = [];
  private state: "before" | "failing" | "after" | "crashed" = "before";
  /** The process that encountered the error. */
  private process: Machine["process"] | null = null;

  constructor(
    private readonly machine: Machine,
    private readonly plan: ErrorPlan | null,
    private readonly world: ErrorWorld,
  ) {
    machine.beforeOperation = (operation, path) => this.before(operation, path);
  }

  /** Whether the error has happened, and the crash has not. */
  get isPending(): boolean {
    return this.state === "failing" || this.state === "after";
  }

  /** Triggers the pending crash now. The script also calls this if it ends before the crash. */
  crashNow(): void {
    if (!this.isPending) return;
    this.end();
    this.state = "crashed";
    this.machine.disk.failSyncs(0);
    this.world.crash(this.plan!.how);
  }

  private before(operation: DiskAttempt, path: string): void {
    this.attempts.push({ stage: this.world.stage, operation, path });
    const { plan } = this;
    if (plan === null || this.state === "crashed") return;
    const since = this.attempts.length - plan.at;
    if (since < 0) return;
    if (since === 0) this.begin(plan);
    else if (plan.lastsMs === 0) this.end();
    // If the error stopped the process, the power fails before the next process does anything.
    if (since === plan.between || this.process !== this.machine.process) return this.crashNow();
    if (this.state === "failing") fail(plan.error, operation, path, since === 0);
  }

  private begin({ error, lastsMs }: ErrorPlan): void {
    this.state = "failing";
    const { disk, process } = this.machine;
    this.process = process;
    if (error === "failed sync") disk.failSyncs(1);
    if (error === "no space") disk.fill(0);
    this.world.scheduler.after(lastsMs, "the disk error ends", () => this.end());
  }

  private end(): void {
    if (this.state !== "failing") return;
    this.state = "after";
    this.machine.disk.setCapacity(null);
  }
}

function fail(error: DiskError, operation: DiskAttempt, path: string, isFirst: boolean): void {
  if (!(DISK_ERRORS[error] as readonly DiskAttempt[]).includes(operation)) return;
  // The sync of an open file needs a descriptor only while another sync holds the file.
  const mayBeOut = isFirst || operation !== "sync";
  if (error === "no descriptor" && mayBeOut) throw new NoDescriptorError(operation, path, null);
  if (error === "in use") throw new FileInUseError(operation, path, null);
  // A write fails without injection if it needs space.
  if (error === "no space" && operation !== "write") {
    throw new TrilogError("disk_full", `Cannot ${operation} ${path}: no space left`);
  }
}
