/**
 * This module implements process trees on Unix. Each command leads its own session, so that signals
 * from the terminal do not reach it, and its descendants can be found.
 */

import { childDirectory } from "./deno_child_directory.ts";
import { displayText } from "../encoding/bytes.ts";
import type { Clock, Timer } from "../time/clock.ts";
import type { ProcessTree, ProcessTrees, TreeOptions } from "./deno_process_tree_types.ts";
import { Watchdog } from "./deno_watchdog.ts";
import { type GroupSearch, killScript } from "./session_groups.ts";

export class Sessions implements ProcessTrees {
  private readonly watchdog: Watchdog | null;
  /** The groups of killed commands whose other groups have not been searched for yet. */
  private readonly unsearched: number[] = [];
  private searchTimer: Timer | null = null;

  constructor(private readonly clock: Clock, private readonly search: GroupSearch) {
    // Process 1 needs no watchdog, because the kernel kills all other processes when it ends.
    this.watchdog = Deno.pid === 1 ? null : Watchdog.start(search);
  }

  start([program, ...args]: readonly string[], options: TreeOptions): ProcessTree {
    const { isInterruptible: _, ...commandOptions } = options;
    const child = new Deno.Command(program, {
      args,
      ...childDirectory(),
      ...commandOptions,
      detached: true,
    }).spawn();
    const session = new Session(child.pid, this.search);
    const kill = () => this.kill(session.roots);
    return {
      child,
      guarded: this.watchdog?.add(child.pid) ?? Promise.resolve(),
      get hasProcesses() {
        return session.hasProcesses;
      },
      signal: (signal) => {
        if (signal !== "SIGKILL") return session.signal(signal);
        kill();
        this.finishKills();
      },
      kill,
      release: () => this.watchdog?.remove(child.pid),
    };
  }

  startInShell(line: string, options: Omit<TreeOptions, "stdin">): ProcessTree {
    return this.start(["sh", "-c", line], { ...options, stdin: "null" });
  }

  finishKills(): void {
    this.searchTimer?.cancel();
    this.searchTimer = null;
    const roots = this.unsearched.splice(0);
    if (roots.length === 0) return;
    // The script kills the stopped groups too, but there may be no shell to run it.
    if (runScript(roots, killScript(this.search)) !== null) return;
    for (const group of roots) signalGroup(group, "SIGKILL");
  }

  async close(): Promise<void> {
    this.finishKills();
    await this.watchdog?.stop();
  }

  /** Commands that are killed together share one search, because it delays the renewals of leases. */
  private kill(roots: readonly number[]): void {
    for (const group of roots) signalGroup(group, `SIG${this.search.firstSignal}`);
    this.unsearched.push(...roots);
    this.searchTimer ??= this.clock.after(0, () => this.finishKills());
  }
}

class Session {
  /** The groups other than the leader's, as of the last search. */
  private otherGroups: number[] = [];

  constructor(private readonly leader: number, private readonly groupSearch: GroupSearch) {}

  /** The groups from which a search starts. */
  get roots(): number[] {
    const remembered = this.groupSearch.needsParents ? this.otherGroups.filter(groupExists) : [];
    return [this.leader, ...remembered];
  }

  /** A search reads the state of every process, so it runs only when the known groups are gone. */
  get hasProcesses(): boolean {
    return groupExists(this.leader) || this.otherGroups.some(groupExists) ||
      this.search().some(groupExists);
  }

  signal(signal: Deno.Signal): void {
    // Resizing a window sends many signals, and a search delays the renewals of the lock.
    if (signal === "SIGWINCH") return void signalGroup(this.leader, signal);
    const foundEarly = this.groupSearch.needsParents ? this.search() : null;
    signalGroup(this.leader, signal);
    for (const group of foundEarly ?? this.search()) signalGroup(group, signal);
  }

  /** A search that fails finds nothing, because the ids of an earlier one may have been reused. */
  private search(): number[] {
    const output = runScript(this.roots, `${this.groupSearch.script}\necho $found`);
    const groups = new Set(output?.match(/\d+/g)?.map(Number));
    return this.otherGroups = [...groups].filter((group) => group !== this.leader);
  }
}

/**
 * Returns the output of a script, or null if it could not run to its end. It blocks the event loop
 * while the script reads every process.
 */
function runScript(roots: readonly number[], script: string): string | null {
  // The shell is in this process's group, so a repeated Ctrl-C reaches it too.
  const args = ["-c", `trap '' HUP INT QUIT TERM\nsessions=" ${roots.join(" ")} "\n${script}`];
  try {
    const { signal, stdout } = new Deno.Command("/bin/sh", { args, cwd: "/", clearEnv: true })
      .outputSync();
    return signal === null ? displayText(stdout) : null;
  } catch {
    // The system has no shell, or cannot start another process.
    return null;
  }
}

function groupExists(group: number): boolean {
  return signalGroup(group, 0);
}

/** Returns whether the group has a process. The signal 0 only checks that. */
function signalGroup(group: number, signal: Deno.Signal | 0): boolean {
  try {
    Deno.kill(-group, signal);
    return true;
  } catch {
    return false;
  }
}
