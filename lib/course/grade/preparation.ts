/**
 * This module prepares the copy of a submission for the player: it compiles Go, and finds the
 * interpreter for Python.
 */

import { join } from "@std/path";
import { writeFiles } from "../languages/deno_files.ts";
import { buildGo } from "../languages/go/deno_build.ts";
import { BuildError } from "../languages/go/sources.ts";
import { CannotRun, languageOf } from "../languages/language.ts";
import { findPython } from "../languages/python/deno_interpreter.ts";
import type { Course } from "./deno_course.ts";
import {
  type PlayRequest,
  type ScenarioResult,
  unfinishedScenario,
  ungradedScenario,
} from "./results.ts";

/** The folder for our own files of the submission's language, beside the submission's copy. */
export const SUPPORT_FOLDER = "support";
const MAX_COMPILE_ERRORS = 10;
const MAX_LOCATIONS = 5;
const MAX_MESSAGE_CHARACTERS = 500;

export type Preparation =
  /** `python` is the path of the interpreter, if the submission needs one. */
  | { readonly python: string | null }
  | { readonly resultOf: (scenario: PlayRequest["scenarios"][number]) => ScenarioResult };

/** `entry` is the path of the Raft module inside the copy, which is `directory/submission`. */
export async function prepare(
  directory: string,
  entry: string,
  files: Course["languages"],
  allowsUnsandboxed: boolean,
): Promise<Preparation> {
  const language = languageOf(entry);
  const { support } = files[language];
  const workspace = join(directory, SUPPORT_FOLDER);
  try {
    if (language === "go") await buildGo(join(directory, "submission"), entry, workspace, support);
    if (language !== "python") return { python: null };
    if (!allowsUnsandboxed) {
      throw new CannotRun(
        "Python has no sandbox, so this submission could do anything that you can; " +
          "add --unsandboxed if you trust it",
      );
    }
    writeFiles(workspace, support);
    return { python: await findPython(workspace) };
  } catch (thrown) {
    if (thrown instanceof CannotRun) {
      return { resultOf: (scenario) => ungradedScenario(scenario, thrown.message) };
    }
    if (!(thrown instanceof BuildError)) throw thrown;
    const [{ message, stack }, ...others] = [thrown, ...thrown.others].slice(0, MAX_COMPILE_ERRORS)
      .map((error) => ({
        message: error.message.slice(0, MAX_MESSAGE_CHARACTERS),
        stack: error.locations.slice(0, MAX_LOCATIONS),
      }));
    const exception = {
      name: "compile error",
      message,
      stack,
      seed: null,
      ...others.length > 0 && { others },
    };
    return {
      resultOf: (scenario) => unfinishedScenario(scenario, `compile error: ${message}`, exception),
    };
  }
}
