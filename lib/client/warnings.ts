/** This module warns about mistakes that released programs may make, and that therefore stay allowed. */

import { visible } from "../base/text/visible.ts";
import { printWarning } from "./system_stderr.ts";

/** A subject may contain names from a program's data, so the set needs a limit. */
const MAX_SUBJECTS = 200;

const warnedSubjects = new Set<string>();

/** Returns whether a warning about a subject would still be printed in this process. */
export function mayWarnAbout(subject: string): boolean {
  return warnedSubjects.size < MAX_SUBJECTS && !warnedSubjects.has(subject);
}

export function warnOnce(subject: string, line: string = subject): void {
  if (!mayWarnAbout(subject)) return;
  warnedSubjects.add(subject);
  printWarning(line);
}

/** Lets a test see the warnings that earlier tests of its process have caused. */
export function forgetWarnings(): void {
  warnedSubjects.clear();
}

/** The names of all fields of a type. The compiler refuses a list that misses one. */
export type FieldNames<T> = { readonly [Name in keyof Required<T>]: true };

/**
 * Warns about each field that has no effect. `owner` is the option or the call that takes `given`.
 * An instance of a class, such as a lock that serves as a fence, has other fields by design.
 */
export function warnAboutUnknownFields(owner: string, given: unknown, known: object): void {
  if (typeof given !== "object" || given === null) return;
  // Jest runs a program in a realm that has another `Object.prototype`.
  const prototype = Object.getPrototypeOf(given);
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return;
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || Object.hasOwn(known, name)) continue;
    const advice = "Correct its name, or remove it";
    warnOnce(`The field ${visible(name)} of ${owner} is unknown, and has no effect. ${advice}`);
  }
}
