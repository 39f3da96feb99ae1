/**
 * This module finds and kills the processes of a workspace. They are marked by an environment
 * variable, because process groups would miss the terminals and browsers that tests start. Only
 * Linux shows the environment of other processes, so nothing is found elsewhere.
 */

/** The variable that holds the path of a process's workspace. */
export const WORKSPACE_VARIABLE = "TRILOG_TEST_WORKSPACE";

/** A process may start another while it is being killed, so the search is repeated. */
const MAX_SEARCHES = 100;

interface Process {
  readonly pid: number;
  readonly parentPid: number;
  readonly workspace: string | undefined;
}

function readProcess(pid: number): Process[] {
  try {
    const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
    const [state, parentPid] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (state === "Z") return [];
    const workspace = Deno.readTextFileSync(`/proc/${pid}/environ`).split("\0")
      .find((entry) => entry.startsWith(`${WORKSPACE_VARIABLE}=`))
      ?.slice(WORKSPACE_VARIABLE.length + 1);
    return [{ pid, parentPid: Number(parentPid), workspace }];
  } catch {
    // The process has ended, or belongs to another user.
    return [];
  }
}

/** Returns the processes of a workspace and of those inside it, with all their descendants. */
export function markedProcesses(path: string): number[] {
  if (Deno.build.os !== "linux") return [];
  const all = [...Deno.readDirSync("/proc")].filter(({ name }) => /^\d+$/.test(name))
    .flatMap(({ name }) => readProcess(Number(name))).filter(({ pid }) => pid !== Deno.pid);
  const marked = all.filter(({ workspace }) => `${workspace}/`.startsWith(`${path}/`));
  const found = new Set(marked.map(({ pid }) => pid));
  for (const parent of found) {
    for (const { pid, parentPid } of all) if (parentPid === parent) found.add(pid);
  }
  return [...found];
}

export function killMarkedProcesses(path: string): void {
  for (let search = 0; search < MAX_SEARCHES; search += 1) {
    const pids = markedProcesses(path);
    if (pids.length === 0) return;
    for (const pid of pids) {
      try {
        Deno.kill(pid, "SIGKILL");
      } catch {
        // The process has ended by itself.
      }
    }
  }
}
