/**
 * This module asks the operating system how much processor time and memory another process uses. On Unix
 * it starts a program of the system for that, because Deno lets only a process with all permissions
 * read `/proc`.
 */

import { OS } from "./deno_os.ts";
import { win32, withProcess } from "./deno_win32.ts";

export interface ProcessUsage {
  readonly processorMs: number;
  /** Whether the process waits for an event. It is false if it only waits for a processor. */
  readonly isBlocked: boolean;
}

/** The unit of the times in `/proc`, which is the same on every Linux system. */
const TICK_MS = 10;
const WINDOWS_TICKS_PER_MS = 10_000;
const PROCESS_QUERY_LIMITED_INFORMATION = 0x1000;

/** Returns null if the process has exited, or if the system has no program that can tell. */
export async function usageOf(pid: number): Promise<ProcessUsage | null> {
  switch (OS) {
    case "linux":
      return usageInProcStat(await outputOf("/bin/cat", [`/proc/${pid}/stat`]));
    case "windows":
      return usageOnWindows(pid);
    default:
      return usageInPs(await outputOf("/bin/ps", ["-o", "state=", "-o", "time=", "-p", `${pid}`]));
  }
}

/** Returns the resident memory of a process, or 0 if it has exited or the system cannot tell. */
export async function residentMiBOf(pid: number): Promise<number> {
  if (OS === "windows") return 0;
  const kiB = OS === "linux"
    ? /^VmRSS:\s*(\d+)/m.exec(await outputOf("/bin/cat", [`/proc/${pid}/status`]))?.[1]
    : await outputOf("/bin/ps", ["-o", "rss=", "-p", `${pid}`]);
  return Number(kiB ?? 0) / 1_024;
}

function usageOnWindows(pid: number): ProcessUsage | null {
  const [created, exited, kernel, user] = Array.from({ length: 4 }, () => new BigUint64Array(1));
  const read = (process: bigint) =>
    win32().GetProcessTimes(process, created, exited, kernel, user) !== 0;
  if (!withProcess(pid, PROCESS_QUERY_LIMITED_INFORMATION, read)) return null;
  return { processorMs: Number(kernel[0] + user[0]) / WINDOWS_TICKS_PER_MS, isBlocked: false };
}

export function usageInProcStat(text: string): ProcessUsage | null {
  // The name of the program comes before these fields, and may contain spaces.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const ticks = Number(fields[11]) + Number(fields[12]);
  return Number.isNaN(ticks)
    ? null
    : { processorMs: ticks * TICK_MS, isBlocked: fields[0] === "S" };
}

/** Parses a state and a time, such as `R+ 1:02.50`. */
export function usageInPs(text: string): ProcessUsage | null {
  const [, state, time] = /^(\S)\S*\s+([\d:.]+)$/.exec(text) ?? [];
  if (time === undefined) return null;
  const seconds = time.split(":").reduce((sum, part) => 60 * sum + Number(part), 0);
  return { processorMs: Math.round(1_000 * seconds), isBlocked: state === "S" || state === "I" };
}

async function outputOf(program: string, args: string[]): Promise<string> {
  try {
    const { stdout } = await new Deno.Command(program, { args, stdin: "null" }).output();
    return new TextDecoder().decode(stdout).trim();
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) return "";
    throw thrown;
  }
}
