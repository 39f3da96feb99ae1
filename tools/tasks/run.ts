/**
 * This script implements `deno task bench [NAME]` and `deno task suite NAME`. The arguments after
 * the name go to the script of that name. `--list` prints the names.
 */

import { join } from "@std/path";
import { watchMachine } from "../bench/disturbance.ts";
import { BENCHMARKS, DEFAULT_BENCHMARK, type Scripts, SUITES } from "./scripts.ts";

const ROOT = join(import.meta.dirname!, "../..");
const USAGE_ERROR = 2;

function listOf(scripts: Scripts): string {
  return Object.entries(scripts).map(([name, { description }]) => name.padEnd(20) + description)
    .join("\n");
}

/** Runs deno, and returns its exit status. */
async function deno(...args: string[]): Promise<number> {
  const { code } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).spawn().status;
  return code;
}

const [task, ...words] = Deno.args;
const scripts = task === "bench" ? BENCHMARKS : SUITES;
const isNamed = words.length > 0 && !words[0].startsWith("-");
const name = isNamed ? words.shift()! : task === "bench" ? DEFAULT_BENCHMARK : "";

if (!isNamed && words[0] === "--list") console.log(listOf(scripts));
else if (Object.hasOwn(scripts, name)) {
  // Ctrl-C reaches the script too, which must stop its servers before the prompt returns.
  Deno.addSignalListener("SIGINT", () => {});
  if (scripts[name].needsBinary && !Deno.env.has("TRILOG_BINARY")) {
    const code = await deno("task", "compile");
    if (code !== 0) Deno.exit(code);
  }
  const verdict = task === "bench" ? watchMachine() : null;
  const code = await deno("run", "--quiet", "-A", "--no-check", scripts[name].script, ...words);
  if (verdict !== null && code !== USAGE_ERROR) console.log(verdict());
  Deno.exit(code);
} else {
  console.error(`usage: deno task ${task} NAME, with one of these names:\n${listOf(scripts)}`);
  Deno.exit(USAGE_ERROR);
}
