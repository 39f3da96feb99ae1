/**
 * This helper defines what both scripts share, which is numbered disk operations and the ways to
 * crash after one.
 */

import { Rejections } from "../../lib/verify/sim/rejections.ts";
import type { CrashKind } from "../../lib/verify/sim/disk/disk.ts";
import type { DiskAttempt, DiskOperation } from "../../lib/verify/sim/disk/process_disk.ts";
import type { Scanner } from "../../lib/verify/sim/disk/windows_rules.ts";
import { type Attempt, DISK_ERRORS, type DiskError, type ErrorPlan } from "./disk_errors.ts";

/** One disk operation of the observed process. */
export interface Operation {
  readonly stage: string;
  readonly operation: DiskOperation;
  readonly path: string;
}

/** The crash modes. Unsynced data survives entirely, not at all, or in random sectors and names. */
export const CRASH_MODES: Readonly<Record<CrashKind, string>> = {
  kill: "kept",
  lost: "lost",
  power: "torn",
};
export const CRASH_KINDS = Object.keys(CRASH_MODES) as readonly CrashKind[];

/** The system whose rules the disks follow. */
export type System = "unix" | "windows";

/** The scanner of a run under Windows's rules. It lets go before a server gives up waiting. */
export const SCANNER: Scanner = { chance: 0.5, holdMs: [1, 30] };

export interface Script {
  readonly stages: readonly string[];
  /**
   * Runs the script without a crash. Throws if a stage does not perform its expected disk
   * operations.
   */
  record(): Promise<readonly Operation[]>;
  /** Runs the script with a crash after `count` operations, and checks that nothing was lost. */
  crashAfter(count: number, how: CrashKind): Promise<void>;
  /** Returns the disk operations that the observed process attempts in a run without a crash. */
  attempts(): Promise<readonly Attempt[]>;
  /** Runs the script with a disk error and a later crash, and checks that nothing was lost. */
  crashAfterError(plan: ErrorPlan): Promise<void>;
}

/** The duration of a lasting error, which is long enough for a vote. */
const LASTING_MS = 500;

/**
 * Returns two plans for every error that each attempt can encounter. In one, the error lasts until
 * an early crash. In the other, it affects a single operation, and the crash comes after the
 * process has continued.
 */
export function errorPlansOf(attempts: readonly Attempt[]): ErrorPlan[] {
  const errors = Object.keys(DISK_ERRORS) as DiskError[];
  return attempts.flatMap(({ operation }, index) => {
    const at = index + 1;
    const isTorn = at % 2 === 0;
    return errors
      .filter((error) => (DISK_ERRORS[error] as readonly DiskAttempt[]).includes(operation))
      .flatMap((error): ErrorPlan[] => [
        { at, error, lastsMs: LASTING_MS, between: 6, how: isTorn ? "power" : "kill" },
        { at, error, lastsMs: 0, between: 16, how: isTorn ? "power" : "lost" },
      ]);
  });
}

/** Runs one crash. Any error that it throws names the operation. */
export function sweepOne(
  script: Script,
  operations: readonly Operation[],
  count: number,
  how: CrashKind,
): Promise<void> {
  const { stage, operation, path } = operations[count - 1];
  const where = `${stage}: crash after operation ${count} (${operation} ${path}), ${
    CRASH_MODES[how]
  }`;
  return withContext(where, () => script.crashAfter(count, how));
}

/** Runs one disk error and its crash. Any error that it throws names both. */
export function sweepError(
  script: Script,
  attempts: readonly Attempt[],
  plan: ErrorPlan,
): Promise<void> {
  const { at, error, lastsMs, between, how } = plan;
  const { stage, operation, path } = attempts[at - 1];
  const where = `${stage}: ${error} for ${lastsMs} ms at attempt ${at} (${operation} ${path}), ` +
    `crash ${between} attempts later, ${CRASH_MODES[how]}`;
  return withContext(where, () => script.crashAfterError(plan));
}

/** Adds `where` to errors that `run` throws and to unhandled rejections that it causes. */
export async function withContext<T>(where: string, run: () => Promise<T>): Promise<T> {
  const rejections = new Rejections();
  const result = await run().catch(async (cause) => {
    await rejections.end();
    throw new Error(where, { cause });
  });
  const rejection = await rejections.end();
  if (rejection !== undefined) throw new Error(where, { cause: rejection });
  return result;
}
