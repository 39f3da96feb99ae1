/**
 * This module searches for a class inside a folder that looks like one submission, as unpacking an
 * export creates it. It warns if it leaves a folder with several solutions as one student's.
 */

import { existsSync } from "@std/fs";
import { basename, join } from "@std/path";
import { isOneSubmission, membersOf, type Search } from "./class_members.ts";
import { definesRaft, isOverlooked } from "./entry_modules.ts";
import { unlessForbidden } from "./flat_export.ts";
import { someOf, type Submission } from "./inspection.ts";
import { ARCHIVE, SOURCE_FILE } from "./submission_files.ts";

/** Matches the names that the folders of a project have, and that students do not have. */
const PROJECT_PART =
  /^(src|lib|docs?|tests?|dist|build|old|new|final|backup|(kv)?raft|kv|lab|hw|part|assignment|project|v)[-_ ]?(\d[a-d]?)?$/i;
const PROJECT_VARIANT = /^(starter|skeleton|template|solution|go|golang|py|python|ts|typescript)$/i;

interface WrappedClass {
  /** The folder that holds the students' submissions. */
  readonly folder: string;
  /** That folder and those that wrap it, the outermost first. */
  readonly folders: readonly string[];
  /** Those submissions, and the entries around the folder, none of which can be graded. */
  readonly rows: Submission[];
}

/** Returns the class in one of the submissions, provided that no other one can be graded. */
export function wrappedClass(found: readonly Submission[], search: Search): WrappedClass | null {
  const classes = found.flatMap((wrapper) => {
    const rows = found.filter((one) => !isArchiveOf(one, wrapper));
    const isAlone = rows.every((one) => one === wrapper || one.problem !== null);
    const inner = isAlone && wrapper.isFolder ? classIn(wrapper, search) : null;
    if (inner === null) return [];
    const beside = (one: Submission) =>
      inner.rows.some(({ name }) => name === one.name)
        ? { ...one, name: `${basename(one.path)} beside ${wrapper.name}` }
        : one;
    return [{ ...inner, rows: rows.flatMap((one) => one === wrapper ? inner.rows : beside(one)) }];
  });
  return classes.length === 1 ? classes[0] : null;
}

/** A folder holds a class if it has no entry module of its own, and several members hold a Raft. */
function classIn(wrapper: Submission, search: Search): WrappedClass | null {
  const rows = membersOf(wrapper.path, search);
  const solutions = rows.filter((one) =>
    holdsRaft(one) && !rows.some((other) => isArchiveOf(one, other))
  );
  if (isOneSubmission(wrapper.path)) {
    warnOfLeftOut(wrapper, solutions, search);
    return null;
  }
  if (solutions.length > 1 && isOneProject(wrapper.path, solutions)) return null;
  if (solutions.length > 1) return { folder: wrapper.path, folders: [wrapper.path], rows };
  const inner = wrappedClass(rows, search);
  return inner && { ...inner, folders: [wrapper.path, ...inner.folders] };
}

export function isProjectPart({ name, isFolder }: Submission): boolean {
  return isFolder === true && (PROJECT_PART.test(name) || PROJECT_VARIANT.test(name));
}

/** A teacher may keep a class in a repository too, so `.git` alone does not decide. */
export function isOneProject(folder: string, members: readonly Submission[]): boolean {
  const parts = members.filter(isProjectPart);
  return parts.length === members.length ||
    (2 * parts.length >= members.length && existsSync(join(folder, ".git")));
}

/** An archive that was unpacked in place only repeats the folder of its name. */
function isArchiveOf({ path }: Submission, folder: Submission): boolean {
  return folder.isFolder === true && ARCHIVE.test(path) &&
    path.replace(ARCHIVE, "") === folder.path;
}

/** A loose file is taken for a Raft whatever it contains, so here its content must confirm that. */
function holdsRaft({ entries, isLoose, archive, files }: Submission): boolean {
  if (entries.raft.length === 0) return false;
  return !isLoose || archive !== null || unlessForbidden(() => files().some(definesRaft), false);
}

/** Names the solutions inside a submission that it does not use, and that may be other students'. */
function warnOfLeftOut(only: Submission, solutions: readonly Submission[], { warn }: Search): void {
  if (only.entries.raft.length > 1) return;
  // An archive is chosen only if no source file beside it holds any work.
  const unpacked = { ...only, files: only.archive === null ? only.files() : [] };
  const origin = only.archive?.path ?? only.entries.raft.at(0);
  const isLeftOut = (name: string) => {
    if (SOURCE_FILE.test(name)) return isOverlooked(unpacked, name);
    if (ARCHIVE.test(name)) return only.problem !== null || only.ignored.includes(name);
    return !origin?.startsWith(`${name}/`);
  };
  const others = solutions.map((one) => basename(one.path)).filter(isLeftOut);
  if (others.length === 0) return;
  warn(
    `${only.path} is graded as one submission, without the solutions in ${someOf(others)}; ` +
      "if it holds a class, move its own source files into a subfolder",
  );
}
