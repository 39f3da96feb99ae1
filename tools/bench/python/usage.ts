/** This module reads from Linux's /proc what processes use. */

/** The unit of the times in /proc is the same on all of Linux's platforms. */
const TICKS_PER_SECOND = 100;

export interface Usage {
  /** This includes the children that the processes have reaped. */
  readonly processorSeconds: number;
  readonly memoryMib: number;
  readonly threads: number;
  readonly descriptors: number;
}

/** Returns the children that the main thread of a process has started. */
export function childrenOf(pid: number): number[] {
  const text = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`);
  return text.split(" ").filter((word) => word !== "").map(Number);
}

export function withChildren(pid: number): number[] {
  return [pid, ...childrenOf(pid).flatMap(withChildren)];
}

export function usageOf(pids: readonly number[]): Usage {
  const sum = (read: (pid: number) => number) => pids.reduce((total, pid) => total + read(pid), 0);
  const status = (pid: number, field: string) =>
    parseInt(Deno.readTextFileSync(`/proc/${pid}/status`).split(`${field}:`)[1]);
  return {
    processorSeconds: sum(ticksOf) / TICKS_PER_SECOND,
    memoryMib: sum((pid) => status(pid, "VmRSS")) / 1_024,
    threads: sum((pid) => status(pid, "Threads")),
    descriptors: sum((pid) => [...Deno.readDirSync(`/proc/${pid}/fd`)].length),
  };
}

function ticksOf(pid: number): number {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ").at(-1)!.split(" ");
  return fields.slice(11, 15).reduce((total, ticks) => total + Number(ticks), 0);
}
