/**
 * This script (`deno task release`) does the work of the release workflow, so that it can also be
 * run by hand. It uses the folder dist/release.
 *
 *     build [--tag TAG] [TARGET...]   builds a binary for each target (default: all), the npm package
 *                                     and their checksums; the tag must name the version
 *     try                             checks the binary for this machine, and sends a message with it
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { TextLineStream } from "@std/streams";
import { createHash } from "node:crypto";
import { VERSION } from "../lib/base/version.ts";

const ROOT = join(import.meta.dirname!, "..");
const CHECKSUMS = "SHA256SUMS";
/** The time limit for each process of a trial, which allows for a slow first start. */
const TRIAL_TIMEOUT_MS = 120_000;

export const TARGETS: readonly string[] = [
  "x86_64-unknown-linux-gnu",
  "aarch64-unknown-linux-gnu",
  "x86_64-apple-darwin",
  "aarch64-apple-darwin",
  "x86_64-pc-windows-msvc",
];

function suffixOf(target: string): string {
  return target.includes("-windows-") ? ".exe" : "";
}

/** Returns the file name under which the binary for a target is published. */
export function binaryName(target: string): string {
  return `trilog-${VERSION}-${target}${suffixOf(target)}`;
}

async function run(command: string, ...args: string[]): Promise<void> {
  const options = { args, cwd: ROOT, env: { DENO: Deno.execPath() }, stdin: "null" } as const;
  const { code } = await new Deno.Command(command, options).spawn().status;
  if (code !== 0) {
    throw new Error(`Cannot run ${command} ${args.join(" ")}: it exited with ${code}`);
  }
}

/** Returns the line for a file in the format of sha256sum(1). */
function checksumLine(folder: string, name: string): string {
  const hash = createHash("sha256").update(Deno.readFileSync(join(folder, name)));
  return `${hash.digest("hex")}  ${name}\n`;
}

export function writeChecksums(folder: string): void {
  const names = [...Deno.readDirSync(folder)].map(({ name }) => name);
  const lines = names.filter((name) => name !== CHECKSUMS).sort()
    .map((name) => checksumLine(folder, name));
  Deno.writeTextFileSync(join(folder, CHECKSUMS), lines.join(""));
}

export async function build(folder: string, targets: readonly string[], tag?: string) {
  if (tag !== undefined && tag !== `v${VERSION}`) {
    throw new Error(`Cannot release ${tag}: deno.json has version ${VERSION}. Use v${VERSION}`);
  }
  const unknown = targets.find((target) => !TARGETS.includes(target));
  if (unknown !== undefined) {
    throw new Error(`Cannot build for ${unknown}: the targets are ${TARGETS.join(", ")}`);
  }
  if (existsSync(folder)) Deno.removeSync(folder, { recursive: true });
  Deno.mkdirSync(folder, { recursive: true });
  for (const target of targets) {
    await run("sh", "compile.sh", "--target", target);
    const built = target === Deno.build.target ? "trilog" : `trilog-${target}`;
    Deno.copyFileSync(
      join(ROOT, "dist", built + suffixOf(target)),
      join(folder, binaryName(target)),
    );
  }
  await run(Deno.execPath(), "run", "--quiet", "-A", "--no-check", "tools/package_client.ts");
  const archive = `trilog-${VERSION}.tgz`;
  Deno.copyFileSync(join(ROOT, "dist", archive), join(folder, archive));
  writeChecksums(folder);
}

function start(binary: string, args: string[]): Deno.ChildProcess {
  const signal = AbortSignal.timeout(TRIAL_TIMEOUT_MS);
  return new Deno.Command(binary, { args, signal, stdin: "piped", stdout: "piped" }).spawn();
}

/** Runs a command, which must succeed and print a text that starts with `expected`. */
async function expect(binary: string, args: string[], expected: string, input = "") {
  const child = start(binary, args);
  await new Blob([input]).stream().pipeTo(child.stdin);
  const { code, stdout } = await child.output();
  const printed = new TextDecoder().decode(stdout);
  if (code === 0 && printed.startsWith(expected)) return;
  const reason = `it exited with ${code} and printed ${JSON.stringify(printed)}`;
  throw new Error(`Cannot confirm that trilog ${args.join(" ")} works: ${reason}`);
}

/** Starts a server on a free port, passes the flags for its clients to `use`, and stops it. */
async function withServer(binary: string, data: string, use: (flags: string[]) => Promise<void>) {
  const server = start(binary, ["server", "--json", "--listen", "127.0.0.1:0", "--data", data]);
  const lines = server.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .getReader();
  const { value } = await lines.read();
  if (value === undefined) throw new Error("Cannot start a server: it printed no address");
  try {
    await use(["--bootstrap", JSON.parse(value).address]);
  } finally {
    server.kill("SIGKILL");
    await Promise.all([server.status, server.stdin.close(), lines.cancel()]);
  }
}

/** Verifies the checksum of this machine's binary, and that a message survives a killed server. */
export async function tryBinary(folder: string): Promise<void> {
  const name = binaryName(Deno.build.target);
  if (!Deno.readTextFileSync(join(folder, CHECKSUMS)).includes(checksumLine(folder, name))) {
    throw new Error(`Cannot try ${name}: its checksum is not in ${CHECKSUMS}. Build it again`);
  }
  const binary = join(folder, name);
  // A downloaded file has lost its mode.
  if (Deno.build.os !== "windows") Deno.chmodSync(binary, 0o755);
  await expect(binary, ["--version"], `trilog ${VERSION} (`);
  const data = Deno.makeTempDirSync({ prefix: "trilog-release-" });
  try {
    await withServer(binary, data, async (flags) => {
      await expect(binary, ["topic", "create", "trial", ...flags], "created topic trial");
      await expect(binary, ["produce", "trial", ...flags], "", "hello\n");
    });
    await withServer(binary, data, (flags) => {
      return expect(binary, ["consume", "trial", ...flags], "hello\n");
    });
  } finally {
    Deno.removeSync(data, { recursive: true });
  }
}

async function main(): Promise<void> {
  const { _: [step, ...targets], tag, ...unknown } = parseArgs(Deno.args, { string: ["tag"] });
  const folder = join(ROOT, "dist", "release");
  if ((step !== "build" && step !== "try") || Object.keys(unknown).length > 0) {
    console.error("Usage: deno task release build [--tag TAG] [TARGET...] | try");
    Deno.exit(2);
  }
  if (step === "build") {
    await build(
      folder,
      targets.length > 0 ? targets.map(String) : TARGETS,
      tag as string | undefined,
    );
    console.log(Deno.readTextFileSync(join(folder, CHECKSUMS)).trimEnd());
  } else {
    await tryBinary(folder);
    console.log(`${binaryName(Deno.build.target)} works`);
  }
}

if (import.meta.main) {
  await main().catch((thrown) => {
    console.error(thrown instanceof Error ? thrown.message : thrown);
    Deno.exit(1);
  });
}
