/**
 * This module finds and kills the processes of a workspace. They are marked by an environment
 * variable, because process groups would miss the terminals and browsers that tests start. Windows
 * needs no search: Deno puts its children into a job object, which ends them with their parent.
 */

import { type ListedProcess, listProcesses } from "./process_table.ts";

/** The variable that holds the path of a process's workspace. */
export const WORKSPACE_VARIABLE = "TRILOG_TEST_WORKSPACE";

/** A process may start another while it is being killed, so the search is repeated. */
const MAX_SEARCHES = 100;

/** Returns the processes of a workspace and of those inside it, with all their descendants. */
export function markedProcesses(
  path: string,
  listed: readonly ListedProcess[] = listProcesses(),
): number[] {
  const all = listed.filter(({ pid }) => pid !== Deno.pid);
  const marks = [" ", "/"].map((end) => ` ${WORKSPACE_VARIABLE}=${path}${end}`);
  const marked = all.filter(({ words }) => marks.some((mark) => words.includes(mark)));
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
