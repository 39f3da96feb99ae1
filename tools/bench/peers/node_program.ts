/** This module runs the Node.js programs of this folder, which answer each line with a line of JSON. */

import { join } from "@std/path";
import type { Harness } from "../../../tests/e2e/harness.ts";

const TIMEOUT_MS = 600_000;

/** Starts a program, and returns a function that sends it a line and resolves with the answer. */
export function startNodeProgram(harness: Harness, file: string, ...args: (string | number)[]) {
  const node = harness.startCommand("node", join(import.meta.dirname!, file), ...args.map(String));
  return async (...words: (string | number)[]) => {
    const from = node.lines("stdout").length;
    await node.write(`${words.join(" ")}\n`);
    return JSON.parse((await node.line("stdout", /./, { from, timeoutMs: TIMEOUT_MS })).text);
  };
}
