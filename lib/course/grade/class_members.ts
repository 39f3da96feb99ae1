/**
 * This module divides the entries of a folder into the submissions of a class.
 * This is one of the few files that may use `Deno`.
 */

import { existsSync } from "@std/fs";
import { extname, join, relative, resolve } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import { isEntry, KV_FILE, RAFT_FILE } from "./entry_modules.ts";
import { uploadedFiles, uploadsByStudent } from "./flat_export.ts";
import { inspect, modulesAmong, type Submission, ungradable } from "./inspection.ts";
import { ARCHIVE, isToolOutput, SOURCE_FILE } from "./submission_files.ts";

/** Matches the files that lie beside submissions without being one. */
const NO_SUBMISSION =
  /\.d\.ts$|^(readme(\.\w+)?|thumbs\.db|desktop\.ini|go\.mod|deno\.(jsonc?|lock)|package(-lock)?\.json)$/i;
/** Matches a teacher's tables, settings and scripts, which cannot hold a solution. */
const TEACHER_FILE =
  /\.(csv|tsv|xlsx?|ods|jsonl?|ya?ml|toml|log|sh|bat|cmd|ps1)$|^(make|docker)file$/i;
const DOCUMENT = /\.(pdf|docx?|odt|rtf|pptx?|md|txt|tex|html?)$/i;
/** No student hands in such a document, whatever course or term its other words name. */
const TEACHER_TITLE = /^(rubrics?|syllabus)$/i;
const TEACHER_WORD =
  /^(handout|instructions|roster|grading|grades|marking|criteria|slides|spec|assignment)$/i;
const NEUTRAL_WORD = /^(|raft|lab|hw|homework|project|course|final|notes|guide|scheme|v)$/i;

/** Any other word may be a name, and a student who hands in only a document must have a row. */
function isTeacherFile(name: string): boolean {
  if (!DOCUMENT.test(name)) return TEACHER_FILE.test(name);
  // A long number may be a student's.
  const words = name.replace(DOCUMENT, "").split(/[-_. ()]|(?<!\d)\d{1,4}(?!\d)/)
    .filter((word) => !NEUTRAL_WORD.test(word));
  if (words.some((word) => TEACHER_TITLE.test(word))) return true;
  return words.length > 0 && words.every((word) => TEACHER_WORD.test(word));
}

/** What the search for submissions needs besides a folder. */
export interface Search {
  /** The folder for the results. */
  readonly out: string | null;
  /** The texts of the starter files. */
  readonly starters: readonly string[];
  readonly warn: (line: string) => void;
}

/** Returns the submissions that a folder has if it holds a class. */
export function membersOf(folder: string, { out, starters }: Search): Submission[] {
  const all = entriesOf(folder).filter(({ name }) => !isToolOutput(name));
  const entries = all.filter(({ name, isFile }) =>
    !(isFile ? NO_SUBMISSION.test(name) : isResults(join(folder, name), out))
  );
  const students = [
    ...uploadsByStudent(folder, all.filter(({ isFile }) => isFile).map(({ name }) => name)),
  ];
  return entries.flatMap((entry): Submission[] => {
    const [name, path] = [nameOf(entry, entries), join(folder, entry.name)];
    if (entry.isSymlink) {
      return [ungradable(name, path, "it is a symbolic link, which the grader does not follow")];
    }
    const exported = students.find(([, uploads]) => uploads.some((one) => one.name === entry.name));
    if (exported === undefined) {
      if (entry.isFile && isTeacherFile(entry.name)) return [];
      return [{
        ...inspect(name, path, starters),
        isFolder: entry.isDirectory,
        isLoose: entry.isFile && SOURCE_FILE.test(path),
      }];
    }
    const [student, uploads] = exported;
    const members = entries.filter((other) => uploads.some((one) => one.name === other.name));
    if (entry !== members[0]) return [];
    const aliases = members.map((member) => nameOf(member, entries));
    const sources = aliases.filter((_, at) => SOURCE_FILE.test(members[at].name));
    // A single source file keeps the name that it has outside an export.
    const single = [sources, aliases].find(({ length }) => length === 1)?.[0];
    const isTaken = entries.some((other) => nameOf(other, entries) === student);
    const find = () => modulesAmong(uploadedFiles(folder, uploads), starters);
    const submission = inspect(single ?? (isTaken ? name : student), path, starters, find);
    return [{ ...submission, aliases, isLoose: true }];
  });
}

/** Returns the paths of the files in the folder of a class that belong to none of its rows. */
export function filesWithoutRow(folder: string, rows: readonly Submission[]): string[] {
  const names = entriesOf(folder).filter(({ name, isFile }) => isFile && !isToolOutput(name))
    .map(({ name }) => name);
  const hasRow = (name: string) => rows.some(({ path }) => path === join(folder, name));
  const uploaded = [...uploadsByStudent(folder, names).values()]
    .map((uploads) => uploads.map(({ name }) => name)).filter((own) => own.some(hasRow)).flat();
  return names.filter((name) => !hasRow(name) && !uploaded.includes(name))
    .map((name) => join(folder, name));
}

/**
 * An entry module in a folder makes it one student's. If that module is not one of the TypeScript
 * starter, and TypeScript submissions lie beside it, it is only another student's single file.
 */
export function isOneSubmission(folder: string): boolean {
  const entries = entriesOf(folder);
  const starterNames = [RAFT_FILE, KV_FILE];
  if (entries.some(({ name }) => starterNames.includes(name))) return true;
  // A Go module from another course has its raft.go in a subfolder.
  if (!entries.some(({ name }) => isEntry(name) || name === "go.mod")) return false;
  return !entries.some(({ name, isDirectory }) =>
    !isToolOutput(name) &&
    (isDirectory
      ? starterNames.some((starter) => existsSync(join(folder, name, starter)))
      : name.endsWith(".ts") && !isEntry(name) && !NO_SUBMISSION.test(name))
  );
}

/** Returns whether a folder receives the results of this run, or holds those of an earlier one. */
function isResults(folder: string, out: string | null): boolean {
  if (out !== null && resolve(out) === resolve(folder)) return true;
  const isAbove = out !== null && !relative(folder, out).startsWith("..");
  const hasResults = ["gradescope", "runs"].every((name) => existsSync(join(folder, name)));
  return (isAbove || hasResults) && inspect("", folder).problem !== null;
}

/** A file is named without its extension, unless another submission has a better claim to that name. */
function nameOf(entry: Deno.DirEntry, entries: readonly Deno.DirEntry[]): string {
  const extensionOf = (name: string) => ARCHIVE.exec(name)?.[0] ?? extname(name);
  const stemOf = ({ name, isFile }: Deno.DirEntry) =>
    isFile ? name.slice(0, name.length - extensionOf(name).length) : name;
  const stem = stemOf(entry);
  const isTaken = entries.some((other) =>
    other !== entry &&
    (other.name === stem || (stemOf(other) === stem && !entry.name.endsWith(".ts")))
  );
  return isTaken ? entry.name : stem;
}

function entriesOf(folder: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(folder)].sort((left, right) => left.name < right.name ? -1 : 1);
  } catch (thrown) {
    const reason = thrown instanceof Deno.errors.NotFound
      ? "there is no such folder"
      : thrown instanceof Deno.errors.NotADirectory
      ? ARCHIVE.test(folder)
        ? "it is an archive; unpack it first, and name the folder with its contents"
        : "it is not a folder; name the folder that contains your files, as in `trilog grade .`"
      : systemErrorReason(thrown);
    throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${reason}`);
  }
}
