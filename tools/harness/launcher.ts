/**
 * This module starts the self-extracting binary without verifying its unpacked files every time,
 * which takes a quarter of the processor time of a short command. The launcher that it writes is
 * the binary's own stub, with the results of one verification in place of that part.
 */

import { join } from "@std/path";
import { currentWorkspace } from "./workspace.ts";
import { isSelfExtracting } from "./forms.ts";

/** `.ci/run` sets this variable for its last step. All other runs start the binary itself. */
const IS_ENABLED = Deno.env.get("TRILOG_TEST_VERIFY_ONCE") === "1";

const MAX_STUB_BYTES = 32_768;
/** The three parts save the environment, unpack and verify the files, and start deno. */
const STUB =
  /^(.*?)^(# This script is the stub .*?)^(# This fragment is appended .*?^exec .*?"\$@"\n)/ms;

const scripts = new Map<string, (self: string) => string>();
const launchers = new Map<string, string>();

function quoted(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** Runs the verification, and returns a function that gives the launcher's text for a path. */
function verify(binary: string): (self: string) => string {
  using file = Deno.openSync(binary);
  const start = new Uint8Array(MAX_STUB_BYTES);
  file.readSync(start);
  const parts = STUB.exec(new TextDecoder().decode(start));
  if (parts === null) throw new Error(`Cannot divide the stub of ${binary}: its comments differ`);
  const [, saving, unpacking, starting] = parts;
  const args = ["-c", `${unpacking}printf '%s\\n' "$deno" "$program" "$DENO_DIR"`, binary];
  const { success, stdout } = new Deno.Command("sh", { args, stderr: "inherit" }).outputSync();
  if (!success) throw new Error(`Cannot unpack ${binary}: the reason is printed above`);
  const [deno, program, cache] = new TextDecoder().decode(stdout).split("\n").map(quoted);
  const variables = `deno=${deno} program=${program}\nexport DENO_DIR=${cache}\n`;
  return (self) => `${saving}self=${quoted(self)} ${variables}${starting}`;
}

function needsLauncher(binary: string): boolean {
  return IS_ENABLED && isSelfExtracting(binary);
}

function writeLauncher(path: string, binary: string, self: string): void {
  Deno.writeTextFileSync(path, scripts.getOrInsertComputed(binary, verify)(self), { mode: 0o755 });
}

/** Returns the program that starts `binary`. The started process knows only the path `binary`. */
export function launcherOf(binary: string): string {
  return launchers.getOrInsertComputed(binary, () => {
    if (!needsLauncher(binary)) return binary;
    const path = join(Deno.makeTempDirSync({ dir: currentWorkspace() }), "trilog");
    writeLauncher(path, binary, binary);
    return path;
  });
}

/** Creates a command at `path` that behaves like a symbolic link to `binary`. */
export function linkCommand(binary: string, path: string): void {
  if (needsLauncher(binary)) writeLauncher(path, binary, path);
  else Deno.symlinkSync(binary, path);
}
