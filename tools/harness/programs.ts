/**
 * This module finds and runs optional programs that tests use. It searches only the PATH, so a test
 * can hide programs by changing the PATH. A missing program is reported, and the tests that need it
 * are skipped.
 */

import { join } from "@std/path";
import { delimiter } from "node:path";
import { skipIf } from "./skipping.ts";

const cache = new Map<string, string | null>();

/**
 * Returns the path of the first program with one of these names that succeeds with the arguments
 * `probe`. If there is none, prints a line that names `what` and returns null.
 */
export function findProgram(
  what: string,
  names: readonly string[] = [what],
  probe: readonly string[] = ["--version"],
): string | null {
  const path = cache.getOrInsertComputed(what, () => search(what, names, probe));
  skipIf(path === null, `not installed: ${what}`);
  return path;
}

function search(what: string, names: readonly string[], probe: readonly string[]): string | null {
  const directories = (Deno.env.get("PATH") ?? "").split(delimiter).filter((path) => path !== "");
  const places = names.flatMap((name) => directories.map((directory) => join(directory, name)));
  const path = places.find((commandOptions) => succeeds(commandOptions, probe)) ?? null;
  if (path === null) console.log(`not installed: ${what}`);
  return path;
}

function succeeds(command: string, args: readonly string[]): boolean {
  try {
    const quiet = { stdin: "null", stdout: "null", stderr: "null" } as const;
    return new Deno.Command(command, { args: [...args], ...quiet }).outputSync().success;
  } catch {
    return false;
  }
}

/** Finds Chromium or Google Chrome for the browser tests. */
export function findChromium(): string | null {
  return findProgram("chromium", ["chromium", "chromium-browser", "google-chrome"]);
}

/**
 * Finds util-linux's script(1), which runs a process in a pseudo-terminal. Other versions have
 * different flags.
 */
export function findScript(): string | null {
  return findProgram("script (util-linux)", ["script"], ["-qec", "true", "/dev/null"]);
}

/** Finds a Go with which `trilog grade` can build. */
export function findGo(): string | null {
  const module = `${import.meta.dirname}/../../lib/course/languages/go/module`;
  return findProgram("Go 1.27 or later", ["go"], ["-C", module, "list", "-m"]);
}

/** Finds a Python interpreter that has this module. */
export function findPython(module: string): string | null {
  return findProgram(`python3 with ${module}`, ["python3"], ["-c", `import ${module}`]);
}

interface ExecuteOptions extends Pick<Deno.CommandOptions, "cwd" | "env"> {
  readonly timeoutMs?: number;
}

/**
 * Runs a program until it exits or times out. `printed` holds its standard output and standard
 * error.
 */
export async function execute(
  [command, ...args]: readonly string[],
  { timeoutMs = 1_200_000, ...commandOptions }: ExecuteOptions = {},
) {
  const signal = AbortSignal.timeout(timeoutMs);
  const options = { args, ...commandOptions, signal, stdin: "null" } as const;
  const { success, code, ...output } = await new Deno.Command(command, options).output();
  // A failing test of franz-go can print more than a string can hold, so only the end is kept.
  const [stdout, stderr] = [output.stdout, output.stderr]
    .map((bytes) => new TextDecoder().decode(bytes.subarray(-128 * 2 ** 20)));
  return { success, code, stdout, stderr, printed: stdout + stderr, timedOut: signal.aborted };
}

/** Runs a program that must succeed, and returns its standard output. */
export async function outputOf(
  words: readonly string[],
  options?: ExecuteOptions,
): Promise<string> {
  const { success, stdout, printed } = await execute(words, options);
  if (success) return stdout;
  throw new Error(`Cannot run ${words.join(" ")}: ${printed.slice(-2_000)}`);
}

/** Runs the deno executable of this test run with {@link execute}. */
export function runDeno(args: readonly string[], options: ExecuteOptions = {}) {
  return execute([Deno.execPath(), ...args], { env: { NO_COLOR: "1" }, ...options });
}
