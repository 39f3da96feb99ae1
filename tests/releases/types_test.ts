/**
 * These tests compile a strict program of each release against this build. `typed_program.ts`
 * generates the programs, and its opening comment says which changes they forbid.
 */

import { assert, assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { execute } from "../../tools/harness/programs.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { LEVEL_4_RELEASE, type Patch, patchedSources } from "./builds.ts";
import { readRecord, releasesWith } from "./records.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
const CLIENT = "lib/client";

/**
 * Passes each function that has one parameter to `map`, which also gives it an index. Such a function
 * can gain a second parameter only in an overload.
 */
function callbackLines(program: string): string[] {
  const withParameter = (at: number) =>
    new Set(
      program.matchAll(new RegExp(`= Parameters<(\\w+)>\\[${at}\\];`, "g")).map(([, name]) => name),
    );
  const called = new Set(program.matchAll(/^given<(\w+)>\(\)\(/gm).map(([, name]) => name));
  return [...called.intersection(withParameter(0)).difference(withParameter(1))]
    .map((name) => `given<never[]>().map(given<${name}>());`);
}

/** Returns the compiler's errors. Each quotes a line of the program, which names the changed type. */
async function compile(releases: readonly string[], sources: string): Promise<string> {
  const cwd = temporaryDirectory();
  const { exports, compilerOptions } = JSON.parse(
    Deno.readTextFileSync(join(sources, "deno.json")),
  );
  const imports = Object.fromEntries(
    Object.entries<string>(exports)
      .map(([name, path]) => [join("trilog", name), toFileUrl(join(sources, path)).href]),
  );
  const options = { ...compilerOptions, noUnusedLocals: false, types: [] };
  Deno.writeTextFileSync(
    join(cwd, "deno.json"),
    JSON.stringify({ imports, compilerOptions: options }),
  );
  const programOf = (release: string) => join(cwd, `program_${release}.ts`);
  for (const release of releases) {
    const program = readRecord(release, "types").join("\n");
    Deno.writeTextFileSync(programOf(release), [program, ...callbackLines(program)].join("\n"));
  }
  const command = [Deno.execPath(), "check", "--quiet", ...releases.map(programOf)];
  const { success, printed } = await execute(command, { cwd, env: { NO_COLOR: "1" } });
  if (success) return "";
  // The compiler does not quote long lines.
  const quote = (_: string, release: string, line: number) =>
    `${release}: ${Deno.readTextFileSync(programOf(release)).split("\n")[line - 1]}`;
  const quoted = printed.replaceAll(/\S*program_(\w+)\.ts:(\d+):\d+/g, quote);
  return `A program does not compile:\n${quoted}`;
}

/** Returns a patch that inserts text behind the only occurrence of `find`. */
function insert(file: string, find: string, text: string): Patch {
  return { file, find, put: `${find} ${text}` };
}

const releases = releasesWith("types");

// One run checks all programs, because most of its time goes into the library.
Deno.test(`strict programs that use all types of ${releases.join(", ")} still compile`, async () => {
  const errors = await compile(releases, ROOT);
  assert(errors === "", errors);
});

Deno.test("wrappers of a step compile", async () => {
  const program = join(import.meta.dirname!, "step_wrappers_program.ts");
  const command = [Deno.execPath(), "check", "--quiet", program];
  const { success, printed } = await execute(command, { cwd: ROOT, env: { NO_COLOR: "1" } });
  assert(success, printed);
});

Deno.test("the program refuses new members of unions and new required fields, and nothing else", async () => {
  const patches = [
    insert(`${CLIENT}/jobs/job_types.ts`, "export type JobState =", '"new" |'),
    insert(`${CLIENT}/jobs/job_types.ts`, "export interface JobCounts {", "added: number;"),
    insert("lib/base/time/clock.ts", "export interface Timer {", "added(): void;"),
    insert("lib/base/errors.ts", "export interface ErrorDetails {", "added?: number;"),
    insert("lib/base/errors.ts", "readonly answered?: boolean", "| null"),
    insert(
      "lib/base/errors.ts",
      "errorCodes = {",
      'added: { retryable: true, outcome: "certain" },',
    ),
    insert(`${CLIENT}/jobs/job_group.ts`, "export class JobGroup {", "added(): void {}"),
  ];
  const errors = await compile([LEVEL_4_RELEASE], await patchedSources(patches));
  const refused = [
    "reads<client_JobState,",
    "reads<client_ErrorDetails_answered,",
    "writes<client_JobCounts>",
    "writes<client_Timer_>",
  ];
  assertEquals(refused.filter((line) => !errors.includes(line)), [], errors);
  const allowed = [
    "<client_ErrorDetails>",
    "<client_ErrorCode",
    "<client_TrilogError",
    "<client_JobGroup,",
  ];
  assertEquals(allowed.filter((line) => errors.includes(line)), [], errors);
});
