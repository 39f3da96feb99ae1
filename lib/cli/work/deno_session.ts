/** This module signals a command together with all processes of the session that it leads. */

import { displayText } from "../../base/encoding/bytes.ts";
import { FIND_GROUPS_SCRIPT, KILL_GROUPS_SCRIPT } from "./session_groups.ts";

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
    if (signal === "SIGKILL") return killOtherGroupsOf([this.leader]);
    for (const group of this.search()) signalGroup(group, signal);
  }

  /** A search that fails finds nothing, because the ids of an earlier one may have been reused. */
  private search(): number[] {
    const output = runForSessions([this.leader], `${FIND_GROUPS_SCRIPT}\necho $found`);
    const groups = new Set(output.match(/\d+/g)?.map(Number));
    return this.otherGroups = [...groups].filter((group) => group !== this.leader);
  }
}

/** Kills the process groups of the leaders' sessions, except for the leaders' own groups. */
export function killOtherGroupsOf(leaders: readonly number[]): void {
  runForSessions(leaders, KILL_GROUPS_SCRIPT);
}

/** Returns the output of a script. It blocks the event loop while the script reads every process. */
function runForSessions(leaders: readonly number[], script: string): string {
  if (Deno.build.os !== "linux") return "";
  // The shell is in this process's group, so a repeated Ctrl-C reaches it too.
  const args = ["-c", `trap '' HUP INT QUIT TERM\nsessions=" ${leaders.join(" ")} "\n${script}`];
  try {
    return displayText(new Deno.Command("/bin/sh", { args, clearEnv: true }).outputSync().stdout);
  } catch {
    // The system has no shell, or cannot start another process.
    return "";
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
