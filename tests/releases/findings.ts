/** What running commands shows: the keys that `--json` prints, and exit statuses. */

import { eventually, type Finished } from "../e2e/harness.ts";
import type { Started } from "./program.ts";

export interface Runner {
  run(words: readonly string[], input?: string): Promise<Finished>;
  /** Resolves when it has written something. */
  start(words: readonly string[]): Promise<Started>;
}

export interface Surroundings {
  readonly runner: Runner;
  /** For commands that start servers as processes; without it they are left out. */
  readonly processes?: Runner;
  /** Names of the commands that there are. */
  readonly commands: ReadonlySet<string>;
  /** An empty directory. */
  readonly folder: string;
  readonly freePort: () => number;
}

/** `[{ a: { b: 1 } }]` has the keys `[].a` and `[].a.b`. */
function* keysOf(value: unknown, path = ""): Generator<string> {
  if (Array.isArray(value)) {
    for (const item of value) yield* keysOf(item, `${path}[]`);
  } else if (typeof value === "object" && value !== null) {
    for (const [key, inner] of Object.entries(value)) {
      const name = /^[0-9a-f]{16}$/.test(key) ? "ID" : key;
      const next = path === "" ? name : `${path}.${name}`;
      yield next;
      yield* keysOf(inner, next);
    }
  }
}

export class Findings {
  readonly lines = new Set<string>();

  constructor(private readonly surroundings: Surroundings) {}

  has(command: string): boolean {
    return this.surroundings.commands.has(command);
  }

  /** Runs a command that must succeed; notes the keys that it prints. */
  async json(command: string, words: readonly string[], input?: string): Promise<void> {
    if (!this.has(command)) return;
    const all = [...command.split(" "), "--json", ...words];
    const { code, stdout, stderr } = await this.surroundings.runner.run(all, input);
    if (code !== 0) throw new Error(`trilog ${all.join(" ")} ended with ${code}: ${stderr}`);
    this.lines.add(`exit ${command}, done: 0`);
    this.keys(command, stdout);
  }

  /** The same for one that may be repeated until it succeeds. */
  async eventually(command: string, words: readonly string[]): Promise<void> {
    await eventually(`trilog ${command}`, () => this.json(command, words).then(() => true));
  }

  /** Notes the exit status of a command. */
  async exit(
    command: string,
    end: string,
    words: readonly string[],
    input?: string,
  ): Promise<Finished | null> {
    if (!this.has(command)) return null;
    const ran = await this.surroundings.runner.run([...command.split(" "), ...words], input);
    this.lines.add(`exit ${command}, ${end}: ${ran.code}`);
    return ran;
  }

  /** Notes the exit status after each signal. */
  async signals(command: string, words: (at: number) => readonly string[]): Promise<void> {
    for (const [at, signal] of (["SIGINT", "SIGTERM"] as const).entries()) {
      const started = await this.surroundings.runner.start([...command.split(" "), ...words(at)]);
      this.lines.add(`exit ${command}, ${signal}: ${await started.end(signal)}`);
    }
  }

  /** As {@link json}, for a command that ends with another status. */
  async failing(command: string, end: string, words: readonly string[]): Promise<void> {
    const ran = await this.exit(command, end, ["--json", ...words]);
    if (ran !== null) this.keys(command, ran.stdout);
  }

  keys(what: string, text: string): void {
    for (const line of text.split("\n").filter((line) => line !== "")) {
      for (const key of keysOf(JSON.parse(line))) this.lines.add(`json ${what}: ${key}`);
    }
  }
}
