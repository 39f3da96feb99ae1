/** This module writes the command that repeats one failed run. */

import { formatDuration } from "../../base/text/units.ts";
import type { Language } from "../languages/language.ts";

/** Where a submission is, as the reader of the command would name it. */
export interface RepeatPlace {
  readonly folder: string;
  /** The name of the submission, if the folder contains several. */
  readonly submission?: string;
  /** A folder for the results that keeps them from replacing those of the whole class. */
  readonly out?: string;
  /** The `--limit` that the user gave, without which the run could end differently. */
  readonly limitMs?: number | undefined;
}

/** The place for a student, who runs the command in the folder of their own files. */
export const OWN_FOLDER: RepeatPlace = { folder: "." };

export function repeatCommand(
  { folder, submission, out, limitMs }: RepeatPlace,
  scenario: string,
  seed: number,
  language?: Language,
): string {
  return [
    ...["trilog", "grade", folder.startsWith("-") ? `./${folder}` : folder],
    ...submission === undefined ? [] : [`--submission=${submission}`],
    ...["--only", scenario, "--seed", `${seed}`, "--seeds", "1", "--show-output"],
    ...limitMs === undefined ? [] : ["--limit", formatDuration(limitMs)],
    ...language === "python" ? ["--unsandboxed"] : [],
    ...out === undefined ? [] : [`--out=${out}`],
  ].map(shellWord).join(" ");
}

/** Prefers double quotes, which the shells of Windows understand too. */
function shellWord(word: string): string {
  if (/^[\w./:=-]+$/.test(word)) return word;
  return /["$`!]|\\(\\|$)/.test(word) ? `'${word.replaceAll("'", `'\\''`)}'` : `"${word}"`;
}
