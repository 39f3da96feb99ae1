/**
 * A desk is the folder in which a reader does one task. It has its own network namespace, so that
 * several readers can use the default ports at once, and it records the pages that are opened.
 */

import { basename, dirname, join } from "@std/path";
import { execute, outputOf } from "../../../tools/harness/programs.ts";
import { eventually } from "../../../tools/harness/waiting.ts";

/** Builds a checkout's program and libraries, and installs them and its manual for all desks. */
export async function install(checkout: string, folder: string): Promise<void> {
  const script = `
    deno task compile && deno task package
    mkdir -p "$1/bin" "$1/manual" && cp dist/trilog "$1/bin" && cp -r README.md docs deploy "$1/manual"
    npm install --prefix "$1" "$(ls -t "$PWD"/dist/trilog-*.tgz | head -1)" tsx
    python3 -m venv "$1/venv" && "$1/venv/bin/pip" install ./python`;
  await outputOf(["bash", "-ec", script, "-", folder], { cwd: checkout });
}

const READ = `cd "$(dirname "$0")/../manual" && cat "$1" && echo "$1" >> "$OLDPWD/.opened"`;
/** Like a search engine, it shows where the words occur, and not the text around them. */
const SEARCH = `cd "$(dirname "$0")/../manual" &&
  grep -rciE --include='*.md' -e "$1" . | grep -v ':0$' | sort -t: -k2 -nr | head -8`;

export class Desk {
  constructor(readonly folder: string) {}

  async create(): Promise<void> {
    Deno.mkdirSync(this.folder);
    const holder = "unshare -n sh -c 'ip link set lo up; echo $$ > .holder; exec sleep 1d'";
    await outputOf(["bash", "-c", `setsid ${holder} > /dev/null 2>&1 &`], { cwd: this.folder });
    const pid = await eventually("a namespace", () => this.text(".holder").trim() || null);
    const installed = dirname(this.folder);
    const variables = `PATH="${installed}/bin:${installed}/venv/bin:$PATH" NO_COLOR=1`;
    const scripts = {
      read: `cd '${this.folder}' && ${READ}`,
      search: SEARCH,
      run: `cd '${this.folder}' && exec nsenter -t ${pid} -n env ${variables} bash -c "$1"`,
      start: `setsid '${this.folder}/run' "$2" > '${this.folder}'/"$1.log" 2>&1 < /dev/null &`,
    };
    for (const [name, script] of Object.entries(scripts)) {
      Deno.writeTextFileSync(join(this.folder, name), `#!/bin/bash\n${script}\n`, { mode: 0o755 });
    }
  }

  get name(): string {
    return basename(this.folder);
  }

  write(file: string, text: string): void {
    Deno.writeTextFileSync(join(this.folder, file), text);
  }

  text(file: string): string {
    return Deno.readTextFileSync(join(this.folder, file));
  }

  /** Returns the lines that a task's stand-in for an outside service has logged. */
  calls(): string[] {
    return this.text("calls.txt").split("\n").filter(Boolean);
  }

  run(command: string): Promise<string> {
    return outputOf([join(this.folder, "run"), command], { timeoutMs: 120_000 });
  }

  async json(command: string) {
    return JSON.parse((await execute([join(this.folder, "run"), `${command} --json`])).stdout);
  }

  async start(name: string, command: string): Promise<void> {
    await outputOf([join(this.folder, "start"), `check-${name}`, command]);
  }

  async startServer(): Promise<void> {
    await this.start("server", `trilog server --data check-${crypto.randomUUID()}`);
    await eventually("the server", () => this.run("trilog cluster status"));
  }

  /** Returns the processes in this desk's namespace whose command lines match. */
  async processes(pattern: string): Promise<number[]> {
    const holder = this.text(".holder").trim();
    const { stdout } = await execute(["pgrep", "--ns", holder, "--nslist", "net", "-f", pattern]);
    return stdout.split("\n").filter((pid) => pid !== "" && pid !== holder).map(Number);
  }

  async kill(pattern = "."): Promise<void> {
    await eventually("the end of the processes", async () => {
      const pids = await this.processes(pattern);
      for (const pid of pids) Deno.kill(pid, "SIGKILL");
      return pids.length === 0;
    });
  }

  /** Returns the distinct pages that the reader has opened, and the sum of their words. */
  opened(): { pages: string[]; words: number } {
    const paths = this.text(".opened").trimEnd().split("\n").filter(Boolean);
    const pages = [...new Set(paths.map((path) => join(path)))];
    const words = pages.map((page) => this.text(join("..", "manual", page)).match(/\S+/g)!.length);
    return { pages, words: words.reduce((sum, count) => sum + count, 0) };
  }

  async close(): Promise<void> {
    await this.kill();
    Deno.kill(Number(this.text(".holder")), "SIGKILL");
  }
}

export interface Task {
  /** What the reader is asked to do, without trilog's terms. */
  readonly text: string;
  readonly prepare?: (desk: Desk) => Promise<void> | void;
  /** Throws unless the task is done. */
  readonly check: (desk: Desk) => Promise<void>;
}
