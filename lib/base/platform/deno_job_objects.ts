/**
 * This module implements process trees on Windows. Each command is put into a *job object*, a
 * kernel object that also contains every process that the command starts. Windows kills them when
 * the job's handle closes, which includes the death of this process.
 */

import { ignoreBecause } from "../async/ignored_failures.ts";
import { TrilogError } from "../errors.ts";
import type { ProcessTree, ProcessTrees, TreeOptions } from "./deno_process_tree_types.ts";
import { win32, withProcess } from "./deno_win32.ts";

const PROCESS_SET_QUOTA_AND_TERMINATE = 0x100 | 0x1;
const KILL_ON_JOB_CLOSE = 0x2000;
/** The class of each structure, its size, and the position of one field, in 32-bit words. */
const EXTENDED_LIMITS = { id: 9, words: 36, flagsAt: 4 };
const ACCOUNTING = { id: 1, words: 12, activeProcessesAt: 10 };
/** A shell reports SIGKILL with this status. */
const KILLED_STATUS = 137;

export class JobObjects implements ProcessTrees {
  private readonly jobs = new Set<Job>();

  start([program, ...args]: readonly string[], options: TreeOptions): ProcessTree {
    return this.spawn(program, { args, ...options });
  }

  startInShell(line: string, options: Omit<TreeOptions, "stdin">): ProcessTree {
    // `set /p` waits for the end of the input, so the shell starts nothing before it is in the job.
    const args = ["/d", "/s", "/c", `"set /p unused=& ${line}"`];
    const tree = this.spawn("cmd", { args, windowsRawArguments: true, ...options, stdin: "piped" });
    tree.child.stdin.close().catch(ignoreBecause("the shell has exited, which its status reports"));
    return tree;
  }

  finishKills(): void {}

  close(): Promise<void> {
    for (const job of this.jobs) job.close();
    this.jobs.clear();
    return Promise.resolve();
  }

  private spawn(program: string, options: TreeOptions & Deno.CommandOptions): ProcessTree {
    const { isInterruptible = false, ...commandOptions } = options;
    // A detached command would have no console, and each of its children would open a window.
    const spawn = () => new Deno.Command(program, commandOptions).spawn();
    const job = new Job(isInterruptible ? spawn : () => ignoringCtrlC(spawn), () => this.sweep());
    this.jobs.add(job);
    return job;
  }

  private sweep(): void {
    for (const job of this.jobs) {
      if (!job.isReleased || job.hasProcesses) continue;
      job.close();
      this.jobs.delete(job);
    }
  }
}

/** Ctrl-C reaches every process of a console, except for those that inherit this setting. */
function ignoringCtrlC<T>(spawn: () => T): T {
  win32().SetConsoleCtrlHandler(0n, 1);
  try {
    return spawn();
  } finally {
    win32().SetConsoleCtrlHandler(0n, 0);
  }
}

class Job implements ProcessTree {
  readonly child: Deno.ChildProcess;
  readonly guarded = Promise.resolve();
  isReleased = false;
  private handle: bigint | null = createJobObject();
  private isInterrupted = false;
  private hasExited = false;
  /** A command that has already exited cannot join a job, nor can one that is elevated. */
  private readonly isInJob: boolean;

  constructor(spawn: () => Deno.ChildProcess, private readonly onRelease: () => void) {
    try {
      this.child = spawn();
    } catch (thrown) {
      this.close();
      throw thrown;
    }
    const assign = (process: bigint) =>
      win32().AssignProcessToJobObject(this.handle!, process) !== 0;
    this.isInJob = withProcess(this.child.pid, PROCESS_SET_QUOTA_AND_TERMINATE, assign);
    void this.child.status.then(() => this.hasExited = true);
  }

  get hasProcesses(): boolean {
    if (this.handle === null || !this.isInJob) return !this.hasExited;
    const accounting = new Uint32Array(ACCOUNTING.words);
    const isRead = win32()
      .QueryInformationJobObject(this.handle, ACCOUNTING.id, accounting, accounting.byteLength, 0n);
    return isRead === 0 || accounting[ACCOUNTING.activeProcessesAt] > 0;
  }

  /**
   * The console has already delivered a Ctrl-C, after which the processes get time to clean up.
   * Windows has no other request to stop, so SIGTERM otherwise kills.
   */
  signal(signal: Deno.Signal): void {
    if (signal === "SIGINT") this.isInterrupted = true;
    else if (signal === "SIGKILL" || (signal === "SIGTERM" && !this.isInterrupted)) this.kill();
  }

  kill(): void {
    if (this.handle === null) return;
    if (this.isInJob) win32().TerminateJobObject(this.handle, KILLED_STATUS);
    else if (!this.hasExited) void this.child[Symbol.asyncDispose]();
  }

  release(): void {
    this.isReleased = true;
    this.onRelease();
  }

  close(): void {
    if (this.handle !== null) win32().CloseHandle(this.handle);
    this.handle = null;
  }
}

function createJobObject(): bigint {
  const { CreateJobObjectW, SetInformationJobObject, CloseHandle } = win32();
  const limits = new Uint32Array(EXTENDED_LIMITS.words);
  limits[EXTENDED_LIMITS.flagsAt] = KILL_ON_JOB_CLOSE;
  const job = CreateJobObjectW(0n, 0n);
  if (job !== 0n) {
    if (SetInformationJobObject(job, EXTENDED_LIMITS.id, limits, limits.byteLength) !== 0) {
      return job;
    }
    CloseHandle(job);
  }
  throw new TrilogError("unavailable", "Cannot create a job object: Windows has refused it");
}
