/**
 * This test runs the commands of README.md, except for the test command, in order and in a clean
 * copy of the project. It compares their output with the output that the README shows.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { dirname, join } from "@std/path";
import { type Harness, ROOT, type RunningProcess, skippedIf } from "../e2e/harness.ts";
import { isFree } from "../e2e/ports.ts";
import { findProgram, outputOf } from "../programs.ts";

const README = Deno.readTextFileSync(join(ROOT, "README.md"));
const git = findProgram("git");
const npx = findProgram("npx");
const kcat = findProgram("kcat", ["kcat"], ["-V"]);

/** The build and the demonstration take a minute on an idle machine. */
const TIMEOUT_MS = 600_000;
/** The commands that keep running, and the line that shows that they have started. */
const SERVERS = /^trilog (server|up|atm --id|kv --id)\b/;
const STARTED = /listening on /;

interface Step {
  /** The name of the ATM at whose prompt the command is typed, or null for the shell. */
  readonly prompt: string | null;
  readonly command: string;
  readonly output: string[];
}

/** Extracts the commands. In a code block without `$` prompts, every line is a command. */
function stepsOf(markdown: string): Step[] {
  const steps: Step[] = [];
  for (const [, language, block] of markdown.matchAll(/^```(\w*)\n(.*?)\n```$/gms)) {
    if (language !== "") continue;
    const hasPrompts = /^(\$|a\d>) /.test(block);
    for (const line of block.split("\n")) {
      const typed = hasPrompts ? /^(?:\$|(a\d)>) (.*)$/.exec(line) : [line, undefined, line];
      if (typed === null) steps.at(-1)!.output.push(line);
      else steps.push({ prompt: typed[1] ?? null, command: withoutComment(typed[2]!), output: [] });
    }
  }
  return steps.filter(({ command }) => !command.endsWith(" task test"));
}

function withoutComment(line: string): string {
  return line.replace(/ +# .*/, "");
}

/** Removes times and rates, which differ from run to run. */
function withoutTimes(line: string): string {
  return line.replace(/ in [\d.]+m?s, [\d,]+\/s$/, "");
}

/**
 * Checks the README's ports, so that the test cannot write to a trilog that the user is running.
 */
function arePortsFree(): boolean {
  const ports = [...README.matchAll(/127\.0\.0\.1:(\d+)/g)].map(([, port]) => Number(port));
  const taken = ports.filter((port) => !isFree(port));
  if (taken.length > 0) {
    console.log(`The README's commands are skipped: port ${taken[0]} is in use.`);
  }
  return taken.length === 0;
}

/** Copies the files that a clone would contain if the working tree were committed. */
async function cleanCopy(harness: Harness): Promise<string> {
  const copy = harness.temporaryDirectory();
  const words = [git!, "ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const deleted = await outputOf([git!, "ls-files", "-z", "--deleted"], { cwd: ROOT });
  const files = new Set((await outputOf(words, { cwd: ROOT })).split("\0"));
  for (const file of files.difference(new Set(deleted.split("\0")))) {
    Deno.mkdirSync(dirname(join(copy, file)), { recursive: true });
    Deno.copyFileSync(join(ROOT, file), join(copy, file));
  }
  return copy;
}

/**
 * Simulates the reader's terminals. Each command runs in a new shell with the variables set so far.
 */
class Terminals {
  private readonly variables: string[] = [];
  private readonly servers: RunningProcess[] = [];

  constructor(private readonly harness: Harness, private readonly directory: string) {}

  async run({ prompt, command, output }: Step): Promise<void> {
    if (prompt !== null) await this.typeAt(prompt, command, output);
    else if (/^(export )?[A-Z_]+=\S+$/.test(command)) this.variables.push(command);
    else if (SERVERS.test(command)) await this.serve(command);
    else if (kcat !== null || !command.startsWith("kcat ")) await this.runToEnd(command, output);
  }

  private start(command: string): RunningProcess {
    const script = [`cd "$1" && unset TRILOG_BOOTSTRAP`, ...this.variables, command].join("\n");
    return this.harness.startCommand("bash", "-o", "pipefail", "-c", script, "-", this.directory);
  }

  private async serve(command: string): Promise<void> {
    const server = this.start(`exec ${command}`);
    this.servers.push(server);
    if (command.startsWith("trilog up")) await server.line("stdout", /^ready/);
    else await server.line("stderr", STARTED);
  }

  private async runToEnd(command: string, output: readonly string[]): Promise<void> {
    const process = this.start(command);
    await process.endInput();
    const status = await process.status(TIMEOUT_MS);
    const printed = [...process.lines("stderr"), ...process.lines("stdout")].map(withoutTimes);
    const told = `${command}\n${printed.slice(-30).join("\n")}`;
    assertEquals(status, 0, told);
    assertEquals(output.map(withoutTimes).filter((line) => !printed.includes(line)), [], told);
  }

  private async typeAt(id: string, command: string, output: readonly string[]): Promise<void> {
    const atm = this.servers.find(({ args }) => args.join(" ").includes(`atm --id ${id} `))!;
    const from = atm.lines("stdout").length;
    await atm.write(`${command}\n`);
    assertEquals([(await atm.line("stdout", /./, { from })).text], output, command);
  }

  /**
   * Stops the servers with SIGTERM, so that `up` also stops its children. Returns the error output
   * of servers that had already exited.
   */
  async close(): Promise<string[]> {
    const ended = this.servers.filter(({ exited }) => exited).map((one) => one.text("stderr"));
    await Promise.all(this.servers.map((server) => server.terminate()));
    return ended;
  }
}

const readme = skippedIf(git === null || npx === null || !arePortsFree());

readme.test("the README's commands work in their order, and leave a queue that delivers messages", async (harness) => {
  const steps = stepsOf(README);
  assertMatch(steps[0].command, /task compile$/);
  const terminals = new Terminals(harness, await cleanCopy(harness));
  try {
    for (const step of steps) await terminals.run(step);
    await terminals.run({ prompt: null, command: "echo last | trilog produce logs", output: [] });
    await terminals.run({
      prompt: null,
      command: "trilog consume logs | tail -1",
      output: ["last"],
    });
  } finally {
    assertEquals(await terminals.close(), [], "no server ends by itself");
  }
});
