/** This module remembers which tests have passed, as empty files that are named by a hash. */

import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "@std/path";
import { type FileResult, passedCompletely } from "../runner/batch.ts";

/** This bounds the folder, and the time for which a change outside the inputs can go unnoticed. */
const LIFETIME_MS = 14 * 24 * 3_600_000;

export class Memory {
  /** `keyOf` returns the hash of all inputs of a test. */
  constructor(private readonly folder: string, private readonly keyOf: (test: string) => string) {
    Deno.mkdirSync(folder, { recursive: true });
    for (const name of readdirSync(folder)) {
      const path = join(folder, name);
      const writtenMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
      if (Date.now() - writtenMs > LIFETIME_MS) rmSync(path, { force: true });
    }
  }

  hasPassed(test: string): boolean {
    return existsSync(join(this.folder, this.keyOf(test)));
  }

  /** Records the results of one batch. A failure erases an earlier success with the same inputs. */
  record(results: readonly FileResult[]): void {
    // A module that several files import reports a missing program only to the first of them.
    const lacksProgram = results
      .some(({ reasons }) => reasons.some((reason) => reason.startsWith("not installed")));
    for (const result of results) {
      const path = join(this.folder, this.keyOf(result.path));
      if (passedCompletely(result) && !lacksProgram) Deno.writeTextFileSync(path, "");
      else rmSync(path, { force: true });
    }
  }
}
