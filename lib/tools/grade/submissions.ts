/**
 * The submissions in a folder: a folder or a file for each, or the folder itself. Each is copied to a
 * place where it is alone. One of the few files that may touch `Deno`.
 */

import { basename, join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { systemState } from "../cli/system_errors.ts";

export interface Submission {
  readonly name: string;
  /** The folder with its files, or the one file. */
  readonly path: string;
}

/** Files of a submission that the grader loads. */
export const RAFT_FILE = "raft.ts";
export const KV_FILE = "kv.ts";

const MODULE = /\.(ts|js|mjs|json)$/;
const MOST_FILES = 1_000;
const MOST_BYTES = 16 * 1024 * 1024;

/** Sorted by name. Throws `invalid_argument` where there is none. */
export function submissionsIn(folder: string): Submission[] {
  const entries = entriesOf(folder);
  const isLoaded = ({ name }: Deno.DirEntry) => name === RAFT_FILE || name === KV_FILE;
  if (entries.some(isLoaded)) return [{ name: basename(Deno.realPathSync(folder)), path: folder }];
  const found = entries.flatMap((entry): Submission[] => {
    const path = join(folder, entry.name);
    if (entry.isFile && entry.name.endsWith(".ts") && !entry.name.endsWith(".d.ts")) {
      const name = entry.name.slice(0, -3);
      const isTaken = entries.some((other) => other.name === name);
      return [{ name: isTaken ? entry.name : name, path }];
    }
    return entry.isDirectory && entriesOf(path).some(isLoaded) ? [{ name: entry.name, path }] : [];
  });
  if (found.length > 0) return found;
  const state = `it has no ${RAFT_FILE} or ${KV_FILE}, no folder with one, and no other .ts file`;
  throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${state}`);
}

function entriesOf(folder: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(folder)].sort((left, right) => left.name < right.name ? -1 : 1);
  } catch (thrown) {
    const state = thrown instanceof Deno.errors.NotFound
      ? "there is no such folder"
      : systemState(thrown);
    throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${state}`);
  }
}

/**
 * Copies the modules of a submission; links are left out, as they lead to files of others. Gives why it
 * cannot be graded, or null: one submission does not keep the others from their grades.
 */
export function copySubmission({ path }: Submission, to: string): string | null {
  let [files, bytes] = [0, 0];
  const copy = (source: string, target: string) => {
    files += 1;
    bytes += Deno.statSync(source).size;
    if (files <= MOST_FILES && bytes <= MOST_BYTES) Deno.copyFileSync(source, target);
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
    return `its files cannot be read: ${systemState(thrown)}`;
  }
  const isSmall = files <= MOST_FILES && bytes <= MOST_BYTES;
  return isSmall ? null : `it has more than ${MOST_FILES} modules, or 16 MiB of them`;
}
