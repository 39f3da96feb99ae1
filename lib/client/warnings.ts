/** A process prints the warning about one subject only once. */

import { printWarning } from "./system_stderr.ts";

/** A subject may contain names from a program's data, so the set needs a limit. */
const MAX_SUBJECTS = 200;

const warnedSubjects = new Set<string>();

export function warnOnce(subject: string, line: string = subject): void {
  if (warnedSubjects.size >= MAX_SUBJECTS || warnedSubjects.has(subject)) return;
  warnedSubjects.add(subject);
  printWarning(line);
}

/** Lets a test see the warnings that earlier tests of its process have caused. */
export function forgetWarnings(): void {
  warnedSubjects.clear();
}
