/** This module runs a benchmark's server in a cgroup with a memory limit, if the machine allows one. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";

export interface MemoryLimit {
  /** Says what enforces the limit. */
  readonly description: string;
  /** The words that precede a command. The command keeps the process id of the first word. */
  readonly prefix: readonly string[];
}

/** The number of times that an exiting benchmark waits 100 ms for the kernel to empty its cgroup. */
const REMOVAL_ATTEMPTS = 100;

/** Returns null if no cgroup can be created. Either kind ends with the benchmark. */
export function enforcedLimit(bytes: number): MemoryLimit | null {
  return systemdScope(bytes) ?? childCgroup(bytes);
}

/** In version 2, a cgroup with processes cannot limit its children, so systemd must create one. */
function systemdScope(bytes: number): MemoryLimit | null {
  const prefix = ["systemd-run", "--user", "--scope", "--quiet"]
    .concat(`--property=MemoryMax=${bytes}`, "--property=MemorySwapMax=0");
  const readLimit = 'cat "/sys/fs/cgroup$(sed -n "s/^0:://p" /proc/self/cgroup)/memory.max"';
  try {
    const args = [...prefix.slice(1), "sh", "-c", readLimit];
    const { stdout } = new Deno.Command(prefix[0], { args }).outputSync();
    const isLimited = Number(new TextDecoder().decode(stdout)) === bytes;
    return isLimited ? { description: "a scope of systemd", prefix } : null;
  } catch {
    return null;
  }
}

/** Creates a child of this process's cgroup of version 1, so that the limits above it still apply. */
function childCgroup(bytes: number): MemoryLimit | null {
  const own = /^\d+:memory:(.*)$/m.exec(Deno.readTextFileSync("/proc/self/cgroup"))?.[1];
  if (own === undefined) return null;
  const folder = join("/sys/fs/cgroup/memory", own, `trilog-bench-${Deno.pid}`);
  try {
    Deno.mkdirSync(folder);
    addEventListener("unload", () => removeCgroup(folder));
    Deno.writeTextFileSync(join(folder, "memory.limit_in_bytes"), `${bytes}`);
    // This file limits memory and swap together. Kernels that do not account for swap lack it.
    const withSwap = join(folder, "memory.memsw.limit_in_bytes");
    if (existsSync(withSwap)) Deno.writeTextFileSync(withSwap, `${bytes}`);
  } catch (thrown) {
    console.error(`Cannot create a cgroup: ${(thrown as Error).message}`);
    return null;
  }
  const prefix = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', join(folder, "cgroup.procs")];
  return { description: "a cgroup of version 1", prefix };
}

/** A cgroup can be removed only after its killed processes have released their memory. */
function removeCgroup(folder: string): void {
  for (let attempt = 1;; attempt += 1) {
    try {
      return Deno.removeSync(folder);
    } catch (thrown) {
      if (attempt === REMOVAL_ATTEMPTS) {
        return console.error(`Cannot remove the cgroup ${folder}: ${(thrown as Error).message}`);
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    }
  }
}
