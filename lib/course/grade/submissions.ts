/**
 * This module finds the submissions in a folder, and the modules in each that the grader loads. A
 * submission is a subfolder, an archive, a single file, one student's files in a flat export, or
 * the folder itself. Whatever else a student may have handed in is a submission that cannot be
 * graded, so that no student is left out of the grades.
 * This is one of the few files that may use `Deno`.
 */

import { existsSync } from "@std/fs";
import { basename, extname, join, relative, resolve } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import { languageOf, LANGUAGES } from "../languages/language.ts";
import {
  DEFINED_NAMES,
  definesRaft,
  ENTRY_NAMES,
  type EntryModules,
  entryModules,
  holdsWork,
  isEntry,
  KV_FILE,
  type Part,
  RAFT_FILE,
} from "./entry_modules.ts";
import { unlessForbidden, uploadedFiles, uploadsByStudent } from "./flat_export.ts";
import {
  ARCHIVE,
  copySources,
  fileAt,
  filesInArchive,
  filesInFolder,
  isToolOutput,
  singleFile,
  SOURCE_FILE,
  sourceText,
  type SubmittedFile,
  unusableReason,
  UnusableSubmission,
} from "./submission_files.ts";

export interface Submission extends Omit<EntryModules, "files"> {
  /** Lists the files again, so that the archives of a whole class need not stay in memory. */
  readonly files: () => EntryModules["files"];
  readonly name: string;
  /** The path of the submission's folder, or of one of its loose files. */
  readonly path: string;
  /** The names of its files in a flat export, without extensions. Each selects the submission. */
  readonly aliases?: readonly string[];
  /** Whether it consists of loose source files, which need not be all that the student handed in. */
  readonly isLoose?: boolean;
  readonly isFolder?: boolean;
  /** The reason why nothing of the submission can be graded, or null. */
  readonly problem: string | null;
}

/** Matches the files that lie beside submissions without being one. */
const NO_SUBMISSION =
  /\.d\.ts$|^(readme(\.\w+)?|thumbs\.db|desktop\.ini|go\.mod|deno\.(jsonc?|lock)|package(-lock)?\.json)$/i;
/** Matches a teacher's tables, settings and scripts, which cannot hold a solution. */
const TEACHER_FILE =
  /\.(csv|tsv|xlsx?|ods|jsonl?|ya?ml|toml|log|sh|bat|cmd|ps1)$|^(make|docker)file$/i;
const NO_MODULES = { files: () => [], entries: { raft: [], keyValue: [] }, ignored: [] };
const MAX_NAMED_FILES = 5;

/** What the search for submissions needs besides a folder. */
interface Search {
  /** The folder for the results. */
  readonly out: string | null;
  /** The texts of the starter files. */
  readonly starters: readonly string[];
  readonly warn: (line: string) => void;
}

/**
 * Returns the submissions in a folder, sorted by file name. `out` is the folder for the results,
 * and `starters` are the texts of the starter files. `warn` receives a line if it is a guess whether
 * a folder holds one student or a class. Throws `invalid_argument` if no submission has an entry
 * module.
 */
export function submissionsIn(
  folder: string,
  out: string | null = null,
  starters: readonly string[] = [],
  warn: (line: string) => void = () => {},
): Submission[] {
  const search = { out, starters, warn };
  const found = isOneSubmission(folder)
    ? [{ ...inspect(basename(Deno.realPathSync(folder)), folder, starters), isFolder: true }]
    : membersOf(folder, search);
  const wrapped = wrappedClass(found, search);
  if (wrapped !== null) {
    warn(
      `${wrapped.folder} is graded as a class, because it holds several solutions; ` +
        "if it is one student's, keep only one",
    );
    return wrapped.rows;
  }
  if (found.some(({ path, problem }) => path === folder || problem === null)) return found;
  const example = found.length === 0 ? "" : ` (${found[0].name}: ${found[0].problem})`;
  const reason = `the folder contains no ${ENTRY_NAMES}, no subfolder or archive ` +
    `with such a file, and no other source file${example}`;
  throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${reason}`);
}

interface WrappedClass {
  /** The folder that holds the students' submissions. */
  readonly folder: string;
  /** Those submissions, and the entries around the folder, none of which can be graded. */
  readonly rows: Submission[];
}

/** Returns the class in one of the submissions, provided that no other one can be graded. */
function wrappedClass(found: readonly Submission[], search: Search): WrappedClass | null {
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
  return solutions.length > 1 ? { folder: wrapper.path, rows } : wrappedClass(rows, search);
}

/** An archive that was unpacked in place only repeats the folder of its name. */
function isArchiveOf({ path }: Submission, folder: Submission): boolean {
  return folder.isFolder === true && ARCHIVE.test(path) &&
    path.replace(ARCHIVE, "") === folder.path;
}

/** A loose file is taken for a Raft whatever it contains, so here its content must confirm that. */
function holdsRaft({ entries, isLoose, files }: Submission): boolean {
  return entries.raft.length > 0 &&
    (!isLoose || unlessForbidden(() => files().some(definesRaft), false));
}

/** Names the solutions inside a submission that it does not use, and that may be other students'. */
function warnOfLeftOut(only: Submission, solutions: readonly Submission[], { warn }: Search): void {
  const { path, entries, ignored, problem } = only;
  if (entries.raft.length > 1) return;
  const files = only.files();
  const entry = files.find((file) => file.path === entries.raft[0]);
  const isUsed = (name: string) =>
    entry === undefined || !definesRaft(entry) || sourceText(entry).includes(`./${name}`);
  const isLeftOut = (name: string) =>
    SOURCE_FILE.test(name)
      ? files.some((file) => file.path === name) && !isEntry(name) && !ignored.includes(name) &&
        !isUsed(name)
      : ARCHIVE.test(name)
      ? problem !== null || ignored.includes(name)
      : !entry?.path.startsWith(`${name}/`);
  const others = solutions.map((one) => basename(one.path)).filter(isLeftOut);
  if (others.length === 0) return;
  warn(
    `${path} is graded as one submission, without the solutions in ${someOf(others)}; ` +
      "if it holds a class, move its own source files into a subfolder",
  );
}

/** Returns the submissions that a folder has if it holds a class. */
function membersOf(folder: string, { out, starters }: Search): Submission[] {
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
      const problem = "it is a symbolic link, which the grader does not follow";
      return [{ name, path, ...NO_MODULES, problem }];
    }
    const exported = students.find(([, uploads]) => uploads.some((one) => one.name === entry.name));
    if (exported === undefined) {
      if (entry.isFile && TEACHER_FILE.test(entry.name)) return [];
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

/**
 * An entry module in a folder makes it one student's. If that module is not one of the TypeScript
 * starter, and TypeScript submissions lie beside it, it is only another student's single file.
 */
function isOneSubmission(folder: string): boolean {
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

function inspect(
  name: string,
  path: string,
  starters: readonly string[] = [],
  find = () => modulesAt(path, starters),
): Submission {
  try {
    const modules = find();
    const paths = modules.files.map((file) => file.path).sort();
    const hasEntry = Object.values(modules.entries).flat().length > 0;
    const files = () => find().files;
    return { name, path, ...modules, files, problem: hasEntry ? null : noEntryReason(paths) };
  } catch (thrown) {
    return { name, path, ...NO_MODULES, problem: unusableReason(thrown) };
  }
}

function noEntryReason(paths: readonly string[]): string {
  if (paths.length === 0) return "it contains no files";
  return `it contains no ${ENTRY_NAMES}, but only ${someOf(paths)}`;
}

function someOf(paths: readonly string[]): string {
  const others = paths.length > MAX_NAMED_FILES ? ["others"] : [];
  return listed([...paths.slice(0, MAX_NAMED_FILES), ...others]);
}

function modulesAt(path: string, starters: readonly string[]): EntryModules {
  const { isFile, isDirectory } = Deno.statSync(path);
  if (isFile && SOURCE_FILE.test(path)) return entryModules([singleFile(path, "raft")], starters);
  if (isFile && ARCHIVE.test(path)) {
    return entryModules(filesInArchive(fileAt(path, basename(path))), starters);
  }
  if (!isDirectory) {
    throw new UnusableSubmission(
      `${
        basename(path)
      } is not a folder, a zip or tar archive, or a source file that the grader can run`,
    );
  }
  return modulesAmong(filesInFolder(path), starters);
}

/**
 * Learning platforms keep an archive that a student uploads among that student's files. An archive
 * may also be a backup, so any work outside it takes precedence.
 */
function modulesAmong(files: readonly SubmittedFile[], starters: readonly string[]): EntryModules {
  const own = entryModules(files, starters);
  const archives = files.filter(({ path }) => ARCHIVE.test(path));
  const pathsOf = (some: SubmittedFile[]) => some.map(({ path }) => path).sort();
  if (holdsWork(own, starters)) return { ...own, ignored: [...own.ignored, ...pathsOf(archives)] };
  const open = (archive: SubmittedFile) => entryModules(filesInArchive(archive), starters);
  const isWrapper = archives.length === 1 && !files.some(({ path }) => isEntry(path));
  const solved = isWrapper ? archives : archives.filter((one) => holdsWork(open(one), starters));
  if (solved.length > 1) throw new UnusableSubmission(unclearReason(pathsOf(solved)));
  return solved.length === 0 ? own : open(solved[0]);
}

function unclearReason(paths: readonly string[]): string {
  return `it is unclear which of ${someOf(paths)} is the solution; keep only one`;
}

/** Returns the reason why it is unclear which module to load for a part, or null. */
export function ambiguityOf({ entries }: Submission, part: Part): string | null {
  return entries[part].length <= 1 ? null : unclearReason(entries[part]);
}

/** Copies the sources of a submission. Returns the reason why it cannot be graded, or null. */
export function copySubmission(submission: Submission, to: string): string | null {
  const { entries, isLoose, problem } = submission;
  if (problem !== null) return problem;
  const patterns = Object.values(entries).flat().map((one) => LANGUAGES[languageOf(one)].sources);
  const isSource = (file: SubmittedFile) => patterns.some((pattern) => pattern.test(file.path));
  try {
    const files = submission.files();
    copySources(files.filter(isSource), to);
    // Every loose `.ts` file is a student's and earns a mark. Another may be the teacher's program.
    const isNoRaft = isLoose && files.length === 1 && entries.raft.length === 1 &&
      files[0].path !== RAFT_FILE && !definesRaft(files[0]);
    if (!isNoRaft) return null;
    const missing = DEFINED_NAMES[languageOf(files[0].path)];
    return `the file is no Raft, because it does not define ${missing}`;
  } catch (thrown) {
    return unusableReason(thrown);
  }
}
