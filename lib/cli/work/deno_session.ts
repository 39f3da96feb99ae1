/** This module signals a command together with all processes of the session that it leads. */

import { displayText } from "../../base/bytes.ts";
import { FIND_GROUPS_SCRIPT } from "./session_groups.ts";

export class Session {
  /** The groups other than the leader's, as of the last search. */
  private otherGroups: number[] = [];

  constructor(private readonly leader: number) {}

  /** A search reads the state of every process, so it runs only when the known groups are gone. */
  get hasProcesses(): boolean {
    const exists = (group: number) => signalGroup(group, 0);
    return exists(this.leader) || this.otherGroups.some(exists) || this.search().some(exists);
  }

  signal(signal: Deno.Signal): void {
    signalGroup(this.leader, signal);
    // Resizing a window sends many signals, and a search delays the renewals of the lock.
    if (signal === "SIGWINCH") return;
    for (const group of this.search()) signalGroup(group, signal);
  }

  private search(): number[] {
    return this.otherGroups = otherGroupsOf([this.leader]) ?? this.otherGroups;
  }
}

/**
 * Returns the process groups of the leaders' sessions, except for the leaders' own groups. Returns
 * null if they cannot be found. The search blocks the event loop while it reads every process.
 */
export function otherGroupsOf(leaders: readonly number[]): number[] | null {
  if (Deno.build.os !== "linux") return null;
  const args = ["-c", `sessions=" ${leaders.join(" ")} "\n${FIND_GROUPS_SCRIPT}\necho $found`];
  try {
    const { stdout } = new Deno.Command("/bin/sh", { args, clearEnv: true }).outputSync();
    const groups = new Set(displayText(stdout).match(/\d+/g)?.map(Number));
    return [...groups].filter((group) => !leaders.includes(group));
  } catch {
    // The system has no shell, or cannot start another process.
    return null;
  }
}

/** Returns whether the group has a process. The signal 0 only checks that. */
export function signalGroup(leader: number, signal: Deno.Signal | 0): boolean {
  try {
    // Windows has no process groups.
    Deno.kill(Deno.build.os === "windows" ? leader : -leader, signal);
    return true;
  } catch {
    return false;
  }
}
