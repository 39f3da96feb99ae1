/** This module reads the flags of the build, which `run.ts` describes. */

import { COMMENT_ADVICE } from "../../lib/base/text/shell_words.ts";
import { type Form, FORMS, isWindows } from "./paths.ts";

const VALUE_FLAGS = ["target", "form", "output", "modules", "deno"] as const;

export interface Options {
  readonly target: string;
  /** Without a form, the build falls back from the compiled one. */
  readonly form: Form | undefined;
  readonly output: string | undefined;
  readonly modules: string | undefined;
  readonly deno: string;
  readonly hasTrial: boolean;
}

export class UsageError extends Error {}

function parseForm(text: string | undefined, target: string): Form | undefined {
  const form = FORMS.find((form) => form === text);
  if (form === undefined && text !== undefined) {
    throw new UsageError(`unknown form ${text}; the forms are ${FORMS.join(", ")}`);
  }
  if (form === "self-extracting" && isWindows(target)) {
    const advice = "use --form folder, or set DENORT_BIN to a downloaded denort.exe";
    throw new Error(`Cannot build for ${target}: that form needs a Unix shell; ${advice}`);
  }
  if (form === "folder" && !isWindows(target)) {
    const advice = "use --form self-extracting";
    throw new Error(`Cannot build for ${target}: the folder form is for Windows; ${advice}`);
  }
  return form;
}

/** The standard library's parser refuses empty values, and ignores everything after `--`. */
function valuesIn(words: readonly string[]): Map<string, string> {
  const values = new Map<string, string>();
  const rest = [...words];
  while (rest.length > 0) {
    const word = rest.shift()!;
    if (word === "--no-trial") continue;
    if (word === "#") throw new UsageError(`unknown argument #; ${COMMENT_ADVICE}`);
    const name = VALUE_FLAGS.find((name) => word.split("=")[0] === `--${name}`);
    if (name === undefined) {
      throw new UsageError(`unknown argument ${word}; did you mean --target?`);
    }
    const isJoined = word.includes("=");
    if (!isJoined && (rest[0] ?? "--").startsWith("--")) throw new Error(`${word} needs a value`);
    values.set(name, isJoined ? word.slice(word.indexOf("=") + 1) : rest.shift()!);
  }
  return values;
}

export function parseOptions(words: readonly string[]): Options {
  const values = valuesIn(words);
  // An empty value selects the default, so that a script can pass a variable that is not set.
  const [target = Deno.build.target, form, output, modules, deno] = VALUE_FLAGS
    .map((name) => values.get(name) || undefined);
  return {
    target,
    form: parseForm(form, target),
    output,
    modules,
    deno: deno ?? Deno.execPath(),
    hasTrial: !words.includes("--no-trial") && target === Deno.build.target,
  };
}
