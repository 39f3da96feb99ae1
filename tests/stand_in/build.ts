/**
 * This module builds the stand-in for the compiled form, whose runtime (denort) cannot be downloaded
 * everywhere. It needs Linux.
 *
 * `compile.sh` runs the real `deno compile` with `true` as the runtime. The modules, permissions and
 * V8 flags are then read from the output and given to `deno run`, so they cannot differ from those
 * of a real build. No launcher runs, and `runtime.js` imitates the differences of the runtime.
 */

import { emptyDirSync } from "@std/fs";
import { join } from "@std/path";
import { Buffer } from "node:buffer";
import { outputOf } from "../../tools/harness/programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

/** `deno` changes these flags of V8 and the compiled runtime does not, so they are set back. */
const V8_DEFAULTS = ["--stack-size=984", "--external-memory-max-reasonable-size=32"];

/** Parses what `deno compile` has embedded. Each part is preceded by its length in eight bytes. */
export function embeddedIn(binary: string) {
  const bytes = Buffer.from(Deno.readFileSync(binary));
  const partAt = (at: number) => bytes.subarray(at, at + Number(bytes.readBigUInt64LE(at - 8)));
  const metadata = JSON.parse(partAt(bytes.indexOf('{"argv":')).toString());
  const listStart = bytes.indexOf('[{"File":');
  const list = partAt(listStart);
  const contents = partAt(listStart + list.length + 8);
  const files = new Map<string, Uint8Array>();
  for (const { File: { n: name, o: [offset, length] } } of JSON.parse(list.toString())) {
    files.set(name, contents.subarray(offset, offset + length));
  }
  return { metadata, files };
}

function flagsOf({ permissions, v8_flags, code_cache_key }): string[] {
  const granted = Object.entries<string[] | null>(permissions)
    .filter(([name, values]) => /^(allow|deny)_/.test(name) && values !== null)
    .map(([name, values]) => `--${name.replace("_", "-")}${values!.length ? `=${values}` : ""}`);
  return [
    ...granted,
    ...permissions.prompt ? [] : ["--no-prompt"],
    ...code_cache_key === null ? ["--no-code-cache"] : [],
    `--v8-flags=${[...V8_DEFAULTS, ...v8_flags.slice(1)]}`,
  ];
}

function quoted(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Fills the folder, and returns the path of the executable. `compiled` is kept beside it. */
export async function buildStandIn(folder: string): Promise<string> {
  emptyDirSync(folder);
  const [compiled, program, cache, executable] = ["compiled", "program", "cache", "trilog"]
    .map((name) => join(folder, name));
  await outputOf(
    ["sh", join(ROOT, "compile.sh"), "--form", "compiled", "--no-trial", "--output", compiled],
    { env: { DENO: Deno.execPath(), DENORT_BIN: "/bin/true" } },
  );
  const { metadata, files } = embeddedIn(compiled);
  Deno.mkdirSync(program);
  for (const [name, content] of files) Deno.writeFileSync(join(program, name), content);
  Deno.copyFileSync(join(import.meta.dirname!, "runtime.js"), join(folder, "runtime.js"));
  const command = [
    ...[Deno.execPath(), "run", "--quiet", "--no-config", "--no-lock", "--no-remote", "--no-npm"],
    // A compiled binary loads a module only when it is imported.
    "--unstable-lazy-dynamic-imports",
    ...flagsOf(metadata),
    ...["--preload", join(folder, "runtime.js"), join(program, metadata.entrypoint_key)],
  ];
  const script = `#!/bin/sh
# This is the stand-in for the compiled form. runtime.js removes these variables again.
TRILOG_STAND_IN="$(ulimit -Sn) \${DENO_DIR+given} $0" DENO_DIR=\${DENO_DIR-${quoted(cache)}} \\
  DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1 \\
  exec ${command.map(quoted).join(" ")} "$@"
`;
  Deno.writeTextFileSync(executable, script, { mode: 0o755 });
  return executable;
}
