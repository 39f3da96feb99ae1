/**
 * This module reads and writes the files named by flags and arguments, and has helpers for files
 * that may not exist.
 */

import { attempt } from "./system_errors.ts";
import { fileText } from "../base/text/text_encoding.ts";

/**
 * Returns the text of a file, without a byte order mark. Throws `usage` if the file cannot be read
 * or is not UTF-8. The error message refers to the file as `name`.
 */
export function readTextFile(path: string, name: string = path): string {
  return fileText(readBytes(path, name), name, "usage");
}

/** Returns the bytes of a file. Throws `usage` if it cannot be read. */
export function readBytes(path: string, name: string = path): Uint8Array {
  return attempt("usage", `read ${name}`, () => Deno.readFileSync(path));
}

/** Creates or overwrites a file. Throws `usage` on failure. */
export function writeTextFile(path: string, text: string): void {
  attempt("usage", `write ${path}`, () => Deno.writeTextFileSync(path, text));
}

/** Returns whether `path` exists. Throws on any error other than "not found". */
export function exists(path: string): boolean {
  return unlessMissing(() => Deno.statSync(path)) !== null;
}

/** Returns the result of `use`, or null if it fails because a file does not exist. */
export function unlessMissing<T>(use: () => T): T | null {
  try {
    return use();
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) return null;
    throw thrown;
  }
}
