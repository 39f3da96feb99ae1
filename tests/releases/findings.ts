/**
 * This module runs commands and records the keys of their `--json` output and their exit statuses.
 */

import { eventually, type ProcessResult } from "../../tools/harness/harness.ts";
import type { Started } from "./program.ts";

export interface Runner {
  run(words: readonly string[], input?: string): Promise<ProcessResult>;
  /** Starts a command, and resolves when it has produced output. */
  start(words: readonly string[]): Promise<Started>;
}

export interface Environment {
  readonly runner: Runner;
  /**
   * The runner for commands that start server processes. If it is absent, those commands are
   * skipped.
   */
  readonly processes?: Runner;
  /** An empty directory. */
  readonly folder: string;
  readonly freePort: () => number;
}

/** Yields the key paths of a value. For example, `[{ a: { b: 1 } }]` has `[].a` and `[].a.b`. */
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

  constructor(private readonly surroundings: Environment) {}

  /** Runs a command that must succeed, and records the keys that it prints. */
  async json(command: string, words: readonly string[], input?: string): Promise<void> {
    const all = [...command.split(" "), "--json", ...words];
    const { code, stdout, stderr } = await this.surroundings.runner.run(all, input);
    if (code !== 0) throw new Error(`trilog ${all.join(" ")} ended with ${code}: ${stderr}`);
    this.lines.add(`exit ${command}, done: 0`);
    this.keys(command, stdout);
  }

  /** Works like {@link json}, but retries the command until it succeeds. */
  async eventually(command: string, words: readonly string[]): Promise<void> {
    await eventually(`trilog ${command}`, () => this.json(command, words).then(() => true));
  }

  /** Runs a command and records its exit status. */
  async exit(
    command: string,
    end: string,
    words: readonly string[],
    input?: string,
  ): Promise<ProcessResult> {
    const ran = await this.surroundings.runner.run([...command.split(" "), ...words], input);
    this.lines.add(`exit ${command}, ${end}: ${ran.code}`);
    return ran;
  }

  /** Records a command's exit status after SIGINT and after SIGTERM. */
  async signals(command: string, words: (at: number) => readonly string[]): Promise<void> {
    for (const [at, signal] of (["SIGINT", "SIGTERM"] as const).entries()) {
      const started = await this.surroundings.runner.start([...command.split(" "), ...words(at)]);
      this.lines.add(`exit ${command}, ${signal}: ${await started.end(signal)}`);
    }
  }

  /** Works like {@link json} for a command that exits with a nonzero status. */
  async failing(command: string, end: string, words: readonly string[]): Promise<void> {
    const ran = await this.exit(command, end, ["--json", ...words]);
    this.keys(command, ran.stdout);
  }

  keys(what: string, text: string): void {
    for (const line of text.split("\n").filter((line) => line !== "")) {
      for (const key of keysOf(JSON.parse(line))) this.lines.add(`json ${what}: ${key}`);
    }
  }
}
