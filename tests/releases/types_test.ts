/**
 * These tests compile a strict program of the last release against this build. `typed_program.ts`
 * generates the program, and its opening comment says which changes they forbid.
 */

import { assert, assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { execute } from "../../tools/harness/programs.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { type Patch, patchedSources } from "./builds.ts";
import { readRecord } from "./records.ts";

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
async function compile(sources: string): Promise<string> {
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
  const recorded = readRecord("types");
  const lines = [...recorded, ...callbackLines(recorded.join("\n"))];
  Deno.writeTextFileSync(join(cwd, "program.ts"), lines.join("\n"));
  const command = [Deno.execPath(), "check", "--quiet", "program.ts"];
  const { success, printed } = await execute(command, { cwd, env: { NO_COLOR: "1" } });
  if (success) return "";
  // The compiler does not quote long lines.
  const quoted = printed.replaceAll(/\S*program\.ts:(\d+):\d+/g, (_, line) => lines[line - 1]);
  return `A program does not compile:\n${quoted}`;
}

/** Returns a patch that inserts text behind the only occurrence of `find`. */
function insert(file: string, find: string, text: string): Patch {
  return { file, find, put: `${find} ${text}` };
}

Deno.test("a strict program that uses all types of the last release still compiles", async () => {
  const errors = await compile(ROOT);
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
  const errors = await compile(await patchedSources(patches));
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
