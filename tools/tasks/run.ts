/**
 * This script implements `deno task bench [NAME]` and `deno task suite NAME`. The arguments after
 * the name go to the script of that name. `--list` prints the names.
 */

import { join } from "@std/path";
import { BENCHMARKS, DEFAULT_BENCHMARK, type Scripts, SUITES } from "./scripts.ts";

const ROOT = join(import.meta.dirname!, "../..");

function listOf(scripts: Scripts): string {
  return Object.entries(scripts).map(([name, { description }]) => name.padEnd(20) + description)
    .join("\n");
}

/** Runs deno, and exits with its status if it fails. */
async function deno(...args: string[]): Promise<void> {
  const { code } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).spawn().status;
  if (code !== 0) Deno.exit(code);
}

const [task, ...words] = Deno.args;
const scripts = task === "bench" ? BENCHMARKS : SUITES;
const isNamed = words.length > 0 && !words[0].startsWith("-");
const name = isNamed ? words.shift()! : task === "bench" ? DEFAULT_BENCHMARK : "";

if (!isNamed && words[0] === "--list") console.log(listOf(scripts));
else if (Object.hasOwn(scripts, name)) {
  // Ctrl-C reaches the script too, which must stop its servers before the prompt returns.
  Deno.addSignalListener("SIGINT", () => {});
  if (scripts[name].needsBinary) await deno("task", "compile");
  await deno("run", "--quiet", "-A", "--no-check", scripts[name].script, ...words);
} else {
  console.error(`usage: deno task ${task} NAME, with one of these names:\n${listOf(scripts)}`);
  Deno.exit(2);
}
