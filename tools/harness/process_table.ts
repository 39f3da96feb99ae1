/**
 * This module lists the processes of this machine. It reads /proc where that exists, because a small
 * Linux may lack `ps`, and otherwise asks `ps`, as on macOS. On Windows it finds nothing.
 */

import { existsSync } from "@std/fs";
import process from "node:process";

export interface ListedProcess {
  readonly pid: number;
  readonly parentPid: number;
  /** The arguments and then the environment's entries, with a space after each. */
  readonly words: string;
}

function readProc(pid: number): ListedProcess[] {
  const read = (name: string) => Deno.readTextFileSync(`/proc/${pid}/${name}`);
  try {
    const stat = read("stat");
    const [state, parentPid] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (state === "Z") return [];
    const words = (read("cmdline") + read("environ")).replaceAll("\0", " ");
    return [{ pid, parentPid: Number(parentPid), words }];
  } catch {
    // The process has ended, or belongs to another user.
    return [];
  }
}

function printedBy(command: string, ...args: string[]): string {
  const { success, stdout, stderr } = new Deno.Command(command, { args }).outputSync();
  if (success) return new TextDecoder().decode(stdout);
  throw new Error(`Cannot run ${command}: ${new TextDecoder().decode(stderr)}`);
}

/** The BSD options mean the same to the `ps` of macOS and to that of Linux. */
export function listWithPs(): ListedProcess[] {
  const columns = ["pid", "ppid", "state", "command"].flatMap((name) => ["-o", `${name}=`]);
  return [...printedBy("ps", "axeww", ...columns).matchAll(/^ *(\d+) +(\d+) +[^Z ]\S* +(.*)$/gm)]
    .map(([, pid, parentPid, words]) => ({
      pid: Number(pid),
      parentPid: Number(parentPid),
      words: `${words} `,
    }))
    .filter(({ parentPid, words }) => parentPid !== Deno.pid || !/^\S*ps axeww /.test(words));
}

export function hasProc(): boolean {
  return Deno.build.os === "linux" && existsSync("/proc/self/stat");
}

/** Zombies are left out, because a test machine may never reap them. */
export function listProcesses(): ListedProcess[] {
  if (Deno.build.os === "windows") return [];
  if (!hasProc()) return listWithPs();
  return [...Deno.readDirSync("/proc")].filter(({ name }) => /^\d+$/.test(name))
    .flatMap(({ name }) => readProc(Number(name)));
}

/** Returns whether a process exists. A zombie does. */
export function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** Returns whether a process runs. A zombie does not. */
export function isAlive(pid: number | string): boolean {
  if (Deno.build.os === "windows") return exists(Number(pid));
  const listed = hasProc() ? readProc(Number(pid)) : listWithPs();
  return listed.some((entry) => entry.pid === Number(pid));
}

/** Returns the most memory that a process has used, or without /proc what it uses now. */
export function residentMiB(pid: number): number {
  const kib = hasProc()
    ? /VmHWM:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]
    : printedBy("ps", "-o", "rss=", "-p", String(pid));
  return Number(kib) / 1_024;
}

export function openFileCount(pid: number): number {
  if (hasProc()) return [...Deno.readDirSync(`/proc/${pid}/fd`)].length;
  return printedBy("lsof", "-p", String(pid), "-F", "f").match(/^f\d+$/gm)!.length;
}
