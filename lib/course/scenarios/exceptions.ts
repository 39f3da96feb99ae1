/** This module describes an exception of a submission for the grader. */

import { AssertionError } from "@std/assert";
import { FLAG_ADVICE, type SubmissionException } from "../grade/results.ts";
import { locationsIn } from "./excerpts.ts";
import { errorOf } from "./world.ts";

const MAX_NAME_CHARACTERS = 100;
const MAX_MESSAGE_CHARACTERS = 500;
const MAX_LOCATIONS = 5;

/** Describes a thrown value. Returns null if it is a failed check of the scenario itself. */
export function exceptionOf(thrown: unknown, seed: number | null): SubmissionException | null {
  if (thrown instanceof AssertionError) return null;
  const { name, message, stack } = unwrapped(errorOf(thrown));
  return {
    name: String(name).slice(0, MAX_NAME_CHARACTERS),
    message: withoutPaths(String(message).slice(0, MAX_MESSAGE_CHARACTERS)).replace(
      FLAG_ADVICE,
      "",
    ),
    stack: [...new Set(locationsIn(String(stack)))].slice(0, MAX_LOCATIONS),
    seed,
  };
}

/** Deno reports a syntax error in an imported module as a `TypeError` that quotes it. */
function unwrapped(error: Error): Error {
  const message = /^SyntaxError: (.*)/s.exec(error.message)?.[1];
  if (error.name !== "TypeError" || message === undefined) return error;
  return { name: "SyntaxError", message, stack: error.stack ?? "" };
}

/**
 * Removes the temporary directory from paths, because it means nothing to the student. The location
 * at the end of a syntax error is removed too, because the stack repeats it.
 */
function withoutPaths(message: string): string {
  return message.replace(/\s+at file:\S*\s*$/, "").replaceAll(/[^\s"']*\/submission\//g, "");
}
