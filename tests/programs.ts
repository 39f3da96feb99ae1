/**
 * Programs that tests use and that not every machine has. They are looked for on the PATH alone, so
 * that a PATH without them hides them. A missing one is named, and what needs it is skipped.
 */

import { join } from "@std/path";

const found = new Map<string, string | null>();

/**
 * Path of the first program with one of these names that succeeds with the words `probe`; null,
 * after a line that names `what`, where there is none.
 */
export function findProgram(
  what: string,
  names: readonly string[] = [what],
  probe: readonly string[] = ["--version"],
): string | null {
  const known = found.get(what);
  if (known !== undefined) return known;
  const directories = (Deno.env.get("PATH") ?? "").split(":").filter((path) => path !== "");
  const places = names.flatMap((name) => directories.map((directory) => join(directory, name)));
  const path = places.find((place) => succeeds(place, probe)) ?? null;
  if (path === null) console.log(`not installed: ${what}`);
  found.set(what, path);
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

/** A browser for tests of pages, from Debian or from its makers. */
export function findChromium(): string | null {
  return findProgram("chromium", ["chromium", "chromium-browser", "google-chrome"]);
}

/** util-linux's script(1), which lends a terminal to a process; others have no such flags. */
export function findScript(): string | null {
  return findProgram("script (util-linux)", ["script"], ["-qec", "true", "/dev/null"]);
}

/** A Python that has this module. */
export function findPython(module: string): string | null {
  return findProgram(`python3 with ${module}`, ["python3"], ["-c", `import ${module}`]);
}

interface Execution extends Pick<Deno.CommandOptions, "cwd" | "env"> {
  readonly longestMs?: number;
}

/** Runs a program to its end, or until its time is over. `printed`: both of its streams. */
export async function execute(
  [command, ...args]: readonly string[],
  { longestMs = 1_200_000, ...place }: Execution = {},
) {
  const signal = AbortSignal.timeout(longestMs);
  const options = { args, ...place, signal, stdin: "null" } as const;
  const { success, code, ...output } = await new Deno.Command(command, options).output();
  const decoder = new TextDecoder();
  const [stdout, stderr] = [decoder.decode(output.stdout), decoder.decode(output.stderr)];
  return { success, code, stdout, stderr, printed: stdout + stderr, timedOut: signal.aborted };
}

/** The standard output of a program that must succeed. */
export async function outputOf(words: readonly string[], options?: Execution): Promise<string> {
  const { success, stdout, printed } = await execute(words, options);
  if (success) return stdout;
  throw new Error(`Cannot run ${words.join(" ")}: ${printed.slice(-2_000)}`);
}

/** The same as {@link execute} for the deno that runs the tests. */
export function runDeno(args: readonly string[], options: Execution = {}) {
  return execute([Deno.execPath(), ...args], { env: { NO_COLOR: "1" }, ...options });
}
