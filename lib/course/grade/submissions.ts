/**
 * This module finds the submissions in a folder and copies each one to an isolated directory. A
 * submission is a subfolder, a single file, or the folder itself. This is one of the few files that
 * may use `Deno`.
 */

import { basename, join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";

export interface Submission {
  readonly name: string;
  /** The path of the submission's folder or of its single file. */
  readonly path: string;
}

/** The files of a submission that the grader loads. */
export const RAFT_FILE = "raft.ts";
export const KV_FILE = "kv.ts";

const MODULE = /\.(ts|js|mjs|json)$/;
const MAX_FILES = 1_000;
const MAX_BYTES = 16 * 1024 * 1024;

/**
 * Returns the submissions in a folder, sorted by name. Throws `invalid_argument` if there are none.
 */
export function submissionsIn(folder: string): Submission[] {
  const entries = entriesOf(folder);
  const isEntryModule = ({ name }: Deno.DirEntry) => name === RAFT_FILE || name === KV_FILE;
  if (entries.some(isEntryModule)) {
    return [{ name: basename(Deno.realPathSync(folder)), path: folder }];
  }
  const found = entries.flatMap((entry): Submission[] => {
    const path = join(folder, entry.name);
    if (entry.isFile && entry.name.endsWith(".ts") && !entry.name.endsWith(".d.ts")) {
      const name = entry.name.slice(0, -3);
      const hasNameClash = entries.some((other) => other.name === name);
      return [{ name: hasNameClash ? entry.name : name, path }];
    }
    return entry.isDirectory && entriesOf(path).some(isEntryModule)
      ? [{ name: entry.name, path }]
      : [];
  });
  if (found.length > 0) return found;
  const reason =
    `the folder contains no ${RAFT_FILE} or ${KV_FILE}, no subfolder with such a file, and no ` +
    "other .ts file";
  throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${reason}`);
}

function entriesOf(folder: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(folder)].sort((left, right) => left.name < right.name ? -1 : 1);
  } catch (thrown) {
    const reason = thrown instanceof Deno.errors.NotFound
      ? "there is no such folder"
      : thrown instanceof Deno.errors.NotADirectory
      ? "it is not a folder; name the folder that contains your files, as in `trilog grade .`"
      : systemErrorReason(thrown);
    throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${reason}`);
  }
}

/**
 * Copies the modules of a submission. Symbolic links are skipped, because they could point to other
 * students' files. Returns the reason why the submission cannot be graded, or null. The function
 * does not throw, so that one bad submission does not prevent the others from being graded.
 */
export function copySubmission({ path }: Submission, to: string): string | null {
  let [files, bytes] = [0, 0];
  const copy = (source: string, target: string) => {
    files += 1;
    bytes += Deno.statSync(source).size;
    if (files <= MAX_FILES && bytes <= MAX_BYTES) Deno.copyFileSync(source, target);
  };
  const copyAll = (from: string, into: string) => {
    for (const { name, isDirectory, isFile } of Deno.readDirSync(from)) {
      if (isFile && MODULE.test(name)) copy(join(from, name), join(into, name));
      if (!isDirectory || name === "node_modules" || name.startsWith(".")) continue;
      Deno.mkdirSync(join(into, name));
      copyAll(join(from, name), join(into, name));
    }
  };
  Deno.mkdirSync(to);
  try {
    if (Deno.statSync(path).isFile) copy(path, join(to, RAFT_FILE));
    else copyAll(path, to);
  } catch (thrown) {
    return `the submission's files cannot be read: ${systemErrorReason(thrown)}`;
  }
  const isWithinLimits = files <= MAX_FILES && bytes <= MAX_BYTES;
  return isWithinLimits
    ? null
    : `the submission has more than ${MAX_FILES} modules, or more than 16 MiB of modules`;
}
