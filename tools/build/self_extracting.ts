/**
 * This module builds the self-extracting form, which consists of a shell stub, a tar archive of the
 * program's modules, and deno. It uses the same `tar` and `cksum` as the stub does.
 */

import { join } from "@std/path";
import { Buffer } from "node:buffer";
import { modulesOf } from "./modules.ts";
import { targetDeno } from "./runtime.ts";
import { type Build, denoOptions, outputOf, readLauncherFile, shortHash } from "./steps.ts";

const STUB_PARTS = ["save_environment.sh", "self_extracting.sh", "start_deno.sh"];
const SIZE_DIGITS = 10;
/** Scripts repeat these commands, so the stub verifies only the modules that they can load. */
const SHORT_COMMANDS = ["--version", "atm", "kv", "produce", "job", "topic"];

async function checksumOf(path: string): Promise<string> {
  return (await outputOf(["sh", "-c", 'cksum <"$0"', path])).trim();
}

/** Returns the branch of the stub's `case` that names a command's modules and their checksum. */
async function branchOf(command: string, { modules }: Build): Promise<string> {
  const names = modulesOf(modules, command);
  const sum = await outputOf(["sh", "-c", 'cksum -- "$@" | cksum', "sh", ...names], {
    cwd: modules,
  });
  return `${command}) modules='${names.join(" ")}' sum='${sum.trim()}' ;;`;
}

function stubWith(values: Readonly<Record<string, string | number>>): string {
  const template = STUB_PARTS.map(readLauncherFile).join("");
  const withSize = (size: number) => {
    const all = { ...values, STUB_SIZE: String(size).padStart(SIZE_DIGITS, "0") };
    return Object.entries(all)
      .reduce((text, [name, value]) => text.replaceAll(`@${name}@`, () => String(value)), template);
  };
  // The stub contains its own size, which is padded so that the value does not affect the size.
  return withSize(Buffer.byteLength(withSize(0)));
}

/** Returns the path of the file, which is in the build's folder. */
export async function buildSelfExtracting(build: Build): Promise<string> {
  if (Deno.build.os === "windows") {
    const reason = "the self-extracting form is built with Unix tools";
    throw new Error(`Cannot build for ${build.target}: ${reason}. Build it on Linux or macOS`);
  }
  const [sumsPath, archivePath, output] = ["sums", "archive", "trilog"]
    .map((name) => join(build.folder, name));
  const denoPath = await targetDeno(build);
  const [sums, deno, denoSum] = await Promise.all([
    outputOf(["sh", "-c", "cksum -- *.js"], { cwd: build.modules, env: { LC_ALL: "C" } }),
    Deno.readFile(denoPath),
    checksumOf(denoPath),
    outputOf(["tar", "-cf", archivePath, "-C", build.modules, "."]),
  ]);
  Deno.writeTextFileSync(sumsPath, sums);
  const archive = Deno.readFileSync(archivePath);
  const branches = await Promise.all(SHORT_COMMANDS.map((command) => branchOf(command, build)));
  const stub = stubWith({
    SHORT_COMMANDS: branches.map((branch) => `${branch}\n    `).join(""),
    PROGRAM_HASH: shortHash(sums),
    PROGRAM_SUM: await checksumOf(sumsPath),
    ARCHIVE_SIZE: archive.length,
    DENO_HASH: shortHash(deno),
    DENO_SIZE: deno.length,
    DENO_SUM: denoSum,
    OPTIONS: denoOptions().map((option) => `'${option}'`).join(" "),
  });
  Deno.writeTextFileSync(output, stub);
  for (const part of [archive, deno]) Deno.writeFileSync(output, part, { append: true });
  Deno.chmodSync(output, 0o755);
  return output;
}
