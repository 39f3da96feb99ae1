/**
 * This module kills the commands that this process has started on Unix, if it dies before it can
 * kill them itself. That happens after kill -9 or when memory runs out. The commands would otherwise
 * keep running while other workers retry their jobs. The *watchdog* is a small shell process that
 * reads the ids of the commands' process groups from a pipe. The pipe closes when this process ends
 * for any reason, and the watchdog then kills those groups, and the other groups of their sessions.
 */

import { ignoreBecause } from "../async/ignored_failures.ts";
import { utf8 } from "../encoding/bytes.ts";
import { type GroupSearch, killScript } from "./session_groups.ts";

export function watchdogScript(search: GroupSearch): string {
  return `trap '' HUP INT TERM
groups=' '
while read -r change group; do
  case $change in
    +) groups="$groups$group " ;;
    -) groups="\${groups%% $group *} \${groups#* $group }" ;;
  esac
done
for group in $groups; do kill -s ${search.firstSignal} -- "-$group"; done
[ "$groups" != ' ' ] || exit 0
sessions=$groups
${killScript(search)}`;
}

export class Watchdog {
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;

  private constructor(private readonly shell: Deno.ChildProcess) {
    this.writer = shell.stdin.getWriter();
  }

  /** Returns null on a system without a POSIX shell. */
  static start(search: GroupSearch): Watchdog | null {
    const streams = { stdin: "piped", stdout: "null", stderr: "null" } as const;
    const args = ["-c", watchdogScript(search), "trilog-work-watchdog"];
    try {
      // The watchdog has its own process group, so it survives a signal to that of this process.
      return new Watchdog(
        new Deno.Command("/bin/sh", { args, cwd: "/", ...streams, detached: true }).spawn(),
      );
    } catch {
      return null;
    }
  }

  /** Resolves when the group is certain to be killed if this process dies. */
  add(group: number): Promise<void> {
    return this.send(`+ ${group}\n`);
  }

  remove(group: number): void {
    void this.send(`- ${group}\n`);
  }

  async stop(): Promise<void> {
    await this.writer.close().catch(ignoreBecause("the watchdog has been killed"));
    await this.shell.status;
  }

  private send(line: string): Promise<void> {
    return this.writer.write(utf8(line)).catch(
      ignoreBecause("this process outlives a killed watchdog"),
    );
  }
}
