/** This module remembers which steps of a long run have passed, so that the run can be resumed. */

import { existsSync } from "@std/fs";
import { dirname } from "@std/path";

/** This is less than a day, or a daily run that starts a little early would omit every step. */
const RESUME_MS = 20 * 3_600_000;

export function isResumable(started: string | undefined, nowMs: number): boolean {
  return nowMs - Date.parse(started ?? "") < RESUME_MS;
}

/** A step that has passed with one chosen seed must run again for another. */
export function stepKey(name: string, chosenSeed: number | undefined): string {
  return chosenSeed === undefined ? name : `${name}@${chosenSeed}`;
}

/** A file with one line of the form `NAME: RESULT` for each step that has passed. */
export class Progress {
  private readonly results: Map<string, string>;

  /** Nothing is remembered if `path` is undefined. */
  constructor(private readonly path: string | undefined) {
    const text = path !== undefined && existsSync(path) ? Deno.readTextFileSync(path) : "";
    const lines = [...text.matchAll(/^(\S+): (.*)\n/gm)];
    this.results = new Map(lines.map(([, name, result]) => [name, result]));
  }

  resultOf(name: string): string | undefined {
    return this.results.get(name);
  }

  record(name: string, result: string): void {
    this.results.set(name, result);
    if (this.path === undefined) return;
    Deno.mkdirSync(dirname(this.path), { recursive: true });
    Deno.writeTextFileSync(this.path, `${name}: ${result}\n`, { append: true });
  }
}
