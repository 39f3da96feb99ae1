/**
 * This script runs Amazon's SDKs and the job frameworks that use them against trilog, and writes
 * the table in docs/sqs.md. If a program cannot be installed, it is reported and its row
 * is left unchanged. Each program runs with its servers in a network namespace that has only
 * loopback, so that no SDK can reach Amazon or a metadata address.
 *
 *     deno task suite sqs                            all programs
 *     deno task suite sqs --only celery --only go    only these
 */

import { join } from "@std/path";
import { binary, ROOT } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import {
  markdownTable,
  readReadmeTable,
  writeReadmeTable,
} from "../../../tools/harness/readme_table.ts";
import { SOURCES } from "./install.ts";
import { type Program, programs } from "./programs.ts";

const PAGE = join(ROOT, "docs/sqs.md");
/** The flags of `unshare`. The process namespace ends the children of workers too. */
const ISOLATED = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"]
  .concat("sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh");
/** The variables that programs inherit. They exclude the user's AWS settings and proxies. */
const INHERITED = /^(PATH|HOME|TMPDIR|NO_COLOR|DENO_DIR|XDG_CACHE_HOME|JAVA_HOME)$/;

async function isInstalled({ title, install }: Program): Promise<boolean> {
  try {
    return await install();
  } catch (thrown) {
    console.log(`Cannot install ${title}: ${thrown instanceof Error ? thrown.message : thrown}`);
    return false;
  }
}

/** Returns the text of the program's row, or null if it fails. */
async function runIsolated(unshare: string, name: string): Promise<string | null> {
  const inherited = Object.entries(Deno.env.toObject()).filter(([key]) => INHERITED.test(key));
  const script = [Deno.execPath(), "run", "-A", "--no-check", join(SOURCES, "isolated.ts"), name];
  const { success, stdout } = await new Deno.Command(unshare, {
    args: [...ISOLATED, ...script],
    clearEnv: true,
    env: { ...Object.fromEntries(inherited), TRILOG_BINARY: await binary() },
    stderr: "inherit",
  }).output();
  const printed = new TextDecoder().decode(stdout).trim();
  if (!success) console.log(printed);
  return success ? printed : null;
}

async function write(title: string, text: string): Promise<void> {
  const known = new Map(readReadmeTable("programs", PAGE).map(([title, text]) => [title, text]));
  known.set(title, text);
  const cells = Object.values(programs).map(({ title }) => [title, known.get(title) ?? "not run"]);
  await writeReadmeTable("programs", markdownTable(["program", "result"], cells), PAGE);
}

const only = Deno.args.filter((_, index) => Deno.args[index - 1] === "--only");
const names = only.length > 0 ? only : Object.keys(programs);
if (Deno.args.length !== 2 * only.length || names.some((name) => !Object.hasOwn(programs, name))) {
  console.error(
    `usage: deno task suite sqs [--only NAME]..., of ${Object.keys(programs).join(", ")}`,
  );
  Deno.exit(2);
}
const unshare = findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]);
if (unshare === null) {
  console.error("Cannot run the SDKs: they need a network namespace. Run this task on Linux.");
  Deno.exit(1);
}
for (const name of names) {
  const { title } = programs[name];
  if (!await isInstalled(programs[name])) {
    console.log(`${title}: skipped`);
    continue;
  }
  const result = await runIsolated(unshare, name);
  console.log(`${title}: ${result ?? "fails"}`);
  await write(title, result ?? "fails");
  if (result === null) Deno.exitCode = 1;
}
