/**
 * This script tries a built binary: it passes a message through a server, and grades a submission
 * without Deno on the PATH. The build and the release use its functions. Run it with the path of a
 * binary that was built on another platform. It prints one line, and exits with 1 if the binary fails.
 */

import { existsSync } from "@std/fs";
import { dirname, join, resolve } from "@std/path";
import { TextLineStream } from "@std/streams";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter } from "node:path";
import { ignoreBecause } from "../lib/base/async/ignored_failures.ts";
import { awaitedLater } from "../lib/base/async/awaited_later.ts";
import { VERSION } from "../lib/base/version.ts";
import { directCommand } from "./build/folder.ts";
import { formOf } from "./build/paths.ts";

/** The time limit for each process of a trial, which allows for a slow first start. */
const TIMEOUT_MS = 300_000;
const SUBMISSION = "submission";

function start(
  [program, ...args]: readonly string[],
  { env = {}, cwd = Deno.cwd() }: Pick<Deno.CommandOptions, "env" | "cwd"> = {},
): Deno.ChildProcess {
  // The user's own settings, such as TRILOG_TOKEN_FILE, are meant for another cluster.
  const variables = Object.entries({ ...Deno.env.toObject(), ...env });
  const child = new Deno.Command(program, {
    args,
    cwd,
    clearEnv: true,
    env: Object.fromEntries(variables.filter(([name]) => !name.startsWith("TRILOG_"))),
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  // A server handles SIGTERM, so that signal would not end one that hangs.
  const timer = setTimeout(() => child.kill("SIGKILL"), TIMEOUT_MS);
  child.status.finally(() => clearTimeout(timer));
  return child;
}

/** Describes how a process has ended, with the line of its log that most likely gives the cause. */
function endOf({ code, signal }: Deno.CommandStatus, log: string): string {
  const lines = log.trim().split("\n");
  const cause = lines.find((line) => line.startsWith("error")) ?? lines.at(-1);
  return `it ended with ${signal ?? `status ${code}`}${cause ? ` (${cause})` : ""}`;
}

/** Runs a command, which must succeed and print a text that starts with `expected`. */
export async function expect(
  binary: string,
  args: readonly string[],
  expected: string,
  input = "",
): Promise<void> {
  const child = start([binary, ...args]);
  await new Blob([input]).stream().pipeTo(child.stdin).catch(
    ignoreBecause("an early exit is reported below"),
  );
  const output = await child.output();
  const [printed, log] = [output.stdout, output.stderr]
    .map((bytes) => new TextDecoder().decode(bytes));
  if (output.success && printed.startsWith(expected)) return;
  const reason = `${endOf(output, log)} and printed ${JSON.stringify(printed)}`;
  throw new Error(`Cannot confirm that trilog ${args.join(" ")} works: ${reason}`);
}

/** Starts a server on a free port, passes the flags for its clients to `use`, and kills it. */
export async function withServer(
  binary: string,
  data: string,
  use: (flags: readonly string[]) => Promise<void>,
): Promise<void> {
  const args = ["server", "--json", "--listen", "127.0.0.1:0", "--data", data];
  // The server would create a secret in the user's home directory, which a build may not write to.
  const server = start([...directCommand(binary), ...args], {
    env: { XDG_STATE_HOME: dirname(data) },
  });
  const log = awaitedLater(new Response(server.stderr).text());
  const lines = server.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .getReader();
  try {
    const { value } = await lines.read();
    if (value === undefined) {
      throw new Error(`Cannot start a server: ${endOf(await server.status, await log)}`);
    }
    await use(["--bootstrap", JSON.parse(value).address]);
  } finally {
    try {
      server.kill("SIGKILL");
    } catch {
      // The server has already exited.
    }
    await Promise.allSettled([server.status, server.stdin.close(), lines.cancel(), log]);
  }
}

/**
 * Produces a message and consumes it. With `restart`, the server is killed and started again
 * between the two.
 */
async function passMessage(binary: string, folder: string, restart: boolean): Promise<void> {
  const data = join(folder, "data");
  const consume = (flags: readonly string[]) =>
    expect(binary, ["consume", "trial", ...flags], "hello\n");
  await withServer(binary, data, async (flags) => {
    await expect(binary, ["topic", "create", "trial", ...flags], "created topic trial");
    await expect(binary, ["produce", "trial", ...flags], "", "hello\n");
    if (!restart) await consume(flags);
  });
  if (restart) await withServer(binary, data, consume);
}

/** The directories of the system's own tools stay, because the self-extracting form needs those. */
function directoriesWithoutDeno(): string[] {
  const has = (directory: string, ...names: string[]) =>
    names.some((name) => existsSync(join(directory, name), { isFile: true }));
  const hides = (directory: string) => {
    try {
      return has(directory, "deno", "deno.exe") && !has(directory, "cksum");
    } catch {
      // A directory that cannot be read offers no program.
      return false;
    }
  };
  return (Deno.env.get("PATH") ?? "").split(delimiter).filter((directory) => !hides(directory));
}

/** Grades the starter files, which must run until their first missing function. */
async function gradeStarterFiles(binary: string, cwd: string): Promise<void> {
  await expect(binary, ["grade", "--hand-out", join(cwd, SUBMISSION)], "");
  // Windows may spell the name differently, and two spellings would compete.
  const name = Object.keys(Deno.env.toObject()).find((name) => /^path$/i.test(name)) ?? "PATH";
  const grade = async (directories: readonly string[]) => {
    const words = ["grade", SUBMISSION, "--assignment", "election", "--only", "initial election"];
    const env = { [name]: directories.join(delimiter), TMPDIR: cwd };
    const child = start([...directCommand(binary), ...words, "--seeds", "1"], { env, cwd });
    await child.stdin.close();
    const output = await child.output();
    const decoder = new TextDecoder();
    return { ...output, text: decoder.decode(output.stdout) + decoder.decode(output.stderr) };
  };
  const directories = directoriesWithoutDeno();
  let result = await grade(directories);
  // The compiled form cannot start a sandbox by itself, and must say what to install.
  if (formOf(binary) === "compiled" && /install .*\(unavailable\)/.test(result.text)) {
    result = await grade([dirname(Deno.execPath()), ...directories]);
  }
  if (result.text.includes("is not written yet")) return;
  throw new Error(`Cannot confirm that trilog grade works: ${endOf(result, result.text)}`);
}

/** Runs the whole trial, and rejects with the reason if the binary fails it. */
export async function tryBuild(binary: string, { restart = false } = {}): Promise<void> {
  // TMPDIR may name /dev/shm, where no build can keep its data.
  const dir = tmpdir().startsWith("/dev/") ? "/tmp" : tmpdir();
  const folder = Deno.makeTempDirSync({ dir, prefix: "trilog-trial-" });
  try {
    // This command runs alone, because the first run of the self-extracting form unpacks it.
    await expect(binary, ["--version"], `trilog ${VERSION} (`);
    const outcomes = await Promise.allSettled([
      passMessage(binary, folder, restart),
      gradeStarterFiles(binary, folder),
    ]);
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  } finally {
    await removeFolder(folder);
  }
}

/** On Windows, a virus scanner may still have a file open. That does not fail the trial. */
async function removeFolder(folder: string): Promise<void> {
  await rm(folder, { recursive: true, maxRetries: 10 }).catch((thrown: Error) =>
    console.error(`Cannot remove ${folder}: ${thrown.message}`)
  );
}

if (import.meta.main) {
  await tryBuild(resolve(Deno.args[0])).then(
    () => console.log(`${Deno.args[0]} works`),
    (thrown) => {
      console.error(thrown instanceof Error ? thrown.message : thrown);
      Deno.exit(1);
    },
  );
}
