/** What both scripted runs have in common: numbered disk operations, and ways to crash after one. */

import { Rejections } from "../../lib/tools/sim/rejections.ts";
import type { CrashKind } from "../../lib/tools/sim/disk.ts";
import type { DiskAttempt, DiskOperation } from "../../lib/tools/sim/process_disk.ts";
import { type Attempt, DISK_ERRORS, type DiskError, type ErrorPlan } from "./disk_errors.ts";

/** One disk operation of the watched process. */
export interface Operation {
  readonly stage: string;
  readonly operation: DiskOperation;
  readonly path: string;
}

/** Everything survives, nothing unsynced survives, or any part of it: sectors and names at random. */
export const WAYS: Readonly<Record<CrashKind, string>> = {
  kill: "kept",
  lost: "lost",
  power: "torn",
};
export const CRASH_KINDS = Object.keys(WAYS) as readonly CrashKind[];

export interface Script {
  readonly stages: readonly string[];
  /** The run without a crash; throws where a stage does not do to the disk what it is there for. */
  record(): Promise<readonly Operation[]>;
  /** The run with a crash after so many operations, and the proof that nothing was lost by it. */
  crashAfter(count: number, how: CrashKind): Promise<void>;
  /** What the watched process is about to do to its disk in the run without a crash. */
  attempts(): Promise<readonly Attempt[]>;
  /** The run with an error of the disk and a later crash, and the same proof. */
  crashAfterError(plan: ErrorPlan): Promise<void>;
}

/** A lack that lasts: time enough for a vote. */
const LASTING_MS = 500;

/**
 * All errors that the attempts of a run may meet, each in two ways: it is there until a crash that
 * comes soon, or it is over with the operation, and the crash comes when the process has gone on.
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

/** Runs one crash; what it throws names the operation. */
export function sweepOne(
  script: Script,
  operations: readonly Operation[],
  count: number,
  how: CrashKind,
): Promise<void> {
  const { stage, operation, path } = operations[count - 1];
  const where = `${stage}: crash after operation ${count} (${operation} ${path}), ${WAYS[how]}`;
  return naming(where, () => script.crashAfter(count, how));
}

/** Runs one error with its crash; what it throws names both. */
export function sweepError(
  script: Script,
  attempts: readonly Attempt[],
  plan: ErrorPlan,
): Promise<void> {
  const { at, error, lastsMs, between, how } = plan;
  const { stage, operation, path } = attempts[at - 1];
  const where = `${stage}: ${error} for ${lastsMs} ms at attempt ${at} (${operation} ${path}), ` +
    `crash ${between} attempts later, ${WAYS[how]}`;
  return naming(where, () => script.crashAfterError(plan));
}

/** Names `where` in what `run` throws, and in a promise that it leaves rejected. */
export async function naming<T>(where: string, run: () => Promise<T>): Promise<T> {
  const rejections = new Rejections();
  const result = await run().catch(async (cause) => {
    await rejections.end();
    throw new Error(where, { cause });
  });
  const rejection = await rejections.end();
  if (rejection !== undefined) throw new Error(where, { cause: rejection });
  return result;
}
