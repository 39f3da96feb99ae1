/** This module runs the Node.js programs of this folder, which answer each line with a line of JSON. */

import { join } from "@std/path";
import type { Harness, RunningProcess } from "../../harness/harness.ts";

const TIMEOUT_MS = 600_000;

/** Starts a program, and returns its {@link askerOf}. */
export function startNodeProgram(harness: Harness, file: string, ...args: (string | number)[]) {
  const node = harness.startCommand("node", join(import.meta.dirname!, file), ...args.map(String));
  return askerOf(node);
}

/** Returns a function that sends a program a line and resolves with the answer. */
export function askerOf(program: RunningProcess) {
  return async (...words: (string | number)[]) => {
    const from = program.lines("stdout").length;
    await program.write(`${words.join(" ")}\n`);
    return JSON.parse((await program.line("stdout", /./, { from, timeoutMs: TIMEOUT_MS })).text);
  };
}
