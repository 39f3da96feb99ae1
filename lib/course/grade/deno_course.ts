/**
 * This module provides the course material that `trilog grade` needs: the program that runs the
 * scenarios, and the starter files for students. The build embeds them in the single-file build.
 * In a checkout they are bundled on demand. This is one of the few files that may use `Deno`.
 */

import { bundle } from "../lab/deno_page.ts";
import { languageFilesIn } from "../languages/deno_files.ts";
import type { Language, LanguageFiles } from "../languages/language.ts";

export interface Course {
  /** The source of the program that runs scenarios, bundled into one module without imports. */
  readonly playerSource: string;
  /** The names of the scenarios, by assignment. */
  readonly assignments: Readonly<Record<string, readonly string[]>>;
  readonly languages: Readonly<Record<Language, LanguageFiles>>;
}

/** The build replaces this placeholder with the course as JSON. */
const EMBEDDED = "@COURSE@";

let bundled: Promise<Course> | undefined;

export async function course(): Promise<Course> {
  if (!EMBEDDED.startsWith("@COURSE")) return JSON.parse(EMBEDDED);
  return await (bundled ??= bundleCourse());
}

/** Bundles the course from this checkout. */
export async function bundleCourse(): Promise<Course> {
  const root = new URL("../../../", import.meta.url);
  const replacements = { "@std/assert": new URL("lib/course/grade/assertions.ts", root).href };
  const playerSource = new URL("lib/course/scenarios/player.ts", root);
  return {
    playerSource: await bundle("prepare the course", playerSource, replacements, [
      "--platform",
      "deno",
    ]),
    assignments: await assignmentsIn(root),
    languages: languageFilesIn(root),
  };
}

/** Returns the names of the scenarios of each assignment. */
async function assignmentsIn(root: URL): Promise<Course["assignments"]> {
  const module = new URL("lib/course/scenarios/assignments.ts", root).href;
  const { assignments } = await import(module) as {
    readonly assignments: Readonly<Record<string, readonly { readonly name: string }[]>>;
  };
  const lists = Object.entries(assignments);
  return Object.fromEntries(
    lists.map(([name, scenarios]) => [name, scenarios.map((scenario) => scenario.name)]),
  );
}
