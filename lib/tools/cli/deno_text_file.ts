/** Text files that flags and arguments name, read and written; files that may be missing. */

import { attempt } from "./system_errors.ts";
import { fileText } from "../../base/text_encoding.ts";

/**
 * The text of a file, without a byte order mark. Throws `usage` where it cannot be read or is not UTF-8;
 * `name` calls the file in the message.
 */
export function readTextFile(path: string, name: string = path): string {
  return fileText(readBytes(path, name), name, "usage");
}

/** The bytes of a file; throws `usage` where it cannot be read. */
export function readBytes(path: string, name: string = path): Uint8Array {
  return attempt("usage", `read ${name}`, () => Deno.readFileSync(path));
}

/** Writes a file anew; throws `usage` where that is not possible. */
export function writeTextFile(path: string, text: string): void {
  attempt("usage", `write ${path}`, () => Deno.writeTextFileSync(path, text));
}

/** Throws where the system does not say. */
export function exists(path: string): boolean {
  return unlessMissing(() => Deno.statSync(path)) !== null;
}

/** What `use` returns; null where its file is not there. */
export function unlessMissing<T>(use: () => T): T | null {
  try {
    return use();
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotFound) return null;
    throw thrown;
  }
}
