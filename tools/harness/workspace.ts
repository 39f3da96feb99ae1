/**
 * A workspace is the temporary folder of one run of tests, and owns the processes of that run.
 * Closing it kills them and removes the folder. Its owner holds a file lock, which the system
 * releases however the owner ends, so the next run can recognise and close an abandoned workspace.
 */

import { tmpdir } from "node:os";
import { join } from "@std/path";
import { hasProc } from "./process_table.ts";
import { killMarkedProcesses, WORKSPACE_VARIABLE } from "./workspace_processes.ts";

/** The variable that holds the workspace of a whole run, which contains those of its batches. */
export const RUN_VARIABLE = "TRILOG_TEST_RUN";

const PREFIX = "trilog-run-";
const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 } as const;

export class Workspace implements Disposable {
  readonly path: string;
  private readonly lock: Deno.FsFile;

  constructor(parent: string = tmpdir()) {
    closeAbandoned(parent);
    // The temporary folder of macOS is behind a link, and programs report paths without links.
    this.path = Deno.makeTempDirSync({ dir: Deno.realPathSync(parent), prefix: PREFIX });
    // Some tests start a program as another user, who must be able to reach its files.
    if (Deno.build.os !== "windows") Deno.chmodSync(this.path, 0o711);
    // The lock gets its name only when it is held, so that no other run can take it first.
    this.lock = Deno.createSync(join(this.path, "new-lock"));
    this.lock.lockSync(true);
    Deno.renameSync(join(this.path, "new-lock"), join(this.path, "lock"));
  }

  /** The variables that make a process and its temporary files part of this workspace. */
  get env(): Record<string, string> {
    const names = Deno.build.os === "windows" ? ["TMP", "TEMP"] : ["TMPDIR"];
    return Object.fromEntries([...names, WORKSPACE_VARIABLE].map((name) => [name, this.path]));
  }

  [Symbol.dispose](): void {
    close(this.path, this.lock);
  }
}

function close(path: string, lock: Deno.FsFile): void {
  killMarkedProcesses(path);
  unmountBelow(path);
  // Windows may refuse to remove a folder in which a file is open.
  if (Deno.build.os === "windows") lock.close();
  try {
    Deno.removeSync(path, { recursive: true });
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) return;
    console.error(`Cannot remove the temporary folder ${path}: ${(thrown as Error).message}`);
  } finally {
    if (Deno.build.os !== "windows") lock.close();
  }
}

/** The tests of full disks mount small file systems. */
function unmountBelow(path: string): void {
  if (!hasProc()) return;
  for (const line of Deno.readTextFileSync("/proc/self/mounts").split("\n")) {
    const mountPoint = line.split(" ")[1];
    if (!mountPoint?.startsWith(`${path}/`)) continue;
    new Deno.Command("sh", { args: ["-c", 'umount -l "$0"', mountPoint] }).outputSync();
  }
}

function closeAbandoned(parent: string): void {
  for (const { name, isDirectory } of Deno.readDirSync(parent)) {
    if (!isDirectory || !name.startsWith(PREFIX)) continue;
    const path = join(parent, name);
    try {
      if (Deno.lstatSync(path).uid !== Deno.uid()) continue;
      const lock = Deno.openSync(join(path, "lock"), { write: true });
      if (lock.tryLockSync(true)) close(path, lock);
      else lock.close();
    } catch (thrown) {
      // Another run is creating or removing this workspace.
      if (!(thrown instanceof Deno.errors.NotFound)) throw thrown;
    }
  }
}

/**
 * Moves this script and all that it starts into a new workspace, which is closed when the script
 * exits or receives a signal to stop.
 */
export function enterWorkspace(): void {
  const workspace = new Workspace();
  for (const [name, value] of Object.entries(workspace.env)) Deno.env.set(name, value);
  Deno.env.set(RUN_VARIABLE, workspace.path);
  addEventListener("unload", () => workspace[Symbol.dispose]());
  for (const [signal, number] of Object.entries(SIGNAL_NUMBERS)) {
    Deno.addSignalListener(signal as Deno.Signal, () => Deno.exit(128 + number));
  }
}

let current: string | undefined;

/**
 * Returns the path of the workspace of this process. A test file that was started with `deno test`
 * instead of the runner opens its own.
 */
export function currentWorkspace(): string {
  current ??= Deno.env.get(WORKSPACE_VARIABLE);
  if (current !== undefined) return current;
  const workspace = new Workspace();
  addEventListener("unload", () => workspace[Symbol.dispose]());
  return current = workspace.path;
}
