/**
 * This module inspects one student's submission, and finds the modules in it that the grader loads.
 * This is one of the few files that may use `Deno`.
 */

import { basename } from "@std/path";
import { listed } from "../../base/text/listed.ts";
import {
  ENTRY_NAMES,
  type EntryModules,
  entryModules,
  holdsWork,
  isEntry,
} from "./entry_modules.ts";
import {
  ARCHIVE,
  fileAt,
  filesInArchive,
  filesInFolder,
  singleFile,
  SOURCE_FILE,
  type SubmittedFile,
  unusableReason,
  UnusableSubmission,
} from "./submission_files.ts";

export interface Submission extends Omit<EntryModules, "files"> {
  /**
   * Lists the files again, so that the archives of a whole class need not stay in memory. Each call
   * inflates `archive`, so only the copying of the submission should call it if there is one.
   */
  readonly files: () => EntryModules["files"];
  /** The archive that holds the modules, or null if they are not packed. */
  readonly archive: SubmittedFile | null;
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

type FoundModules = EntryModules & Pick<Submission, "archive">;

const MAX_NAMED_FILES = 5;

/** `starters` are the texts of the starter files. A failure of `find` becomes the `problem`. */
export function inspect(
  name: string,
  path: string,
  starters: readonly string[] = [],
  find = () => modulesAt(path, starters),
): Submission {
  try {
    const modules = find();
    const { archive } = modules;
    const paths = modules.files.map((file) => file.path).sort();
    const hasEntry = Object.values(modules.entries).flat().length > 0;
    const files = () => (archive === null ? find() : modulesInArchive(archive, starters)).files;
    return { name, path, ...modules, files, problem: hasEntry ? null : noEntryReason(paths) };
  } catch (thrown) {
    return ungradable(name, path, unusableReason(thrown));
  }
}

export function ungradable(name: string, path: string, problem: string): Submission {
  const entries = { raft: [], keyValue: [] };
  return { name, path, files: () => [], archive: null, entries, ignored: [], problem };
}

function noEntryReason(paths: readonly string[]): string {
  if (paths.length === 0) return "it contains no files";
  return `it contains no ${ENTRY_NAMES}, but only ${someOf(paths)}`;
}

export function someOf(paths: readonly string[]): string {
  const others = paths.length > MAX_NAMED_FILES ? ["others"] : [];
  return listed([...paths.slice(0, MAX_NAMED_FILES), ...others]);
}

function modulesAt(path: string, starters: readonly string[]): FoundModules {
  const { isFile, isDirectory } = Deno.statSync(path);
  if (isFile && SOURCE_FILE.test(path)) {
    return { ...entryModules([singleFile(path, "raft")], starters), archive: null };
  }
  if (isFile && ARCHIVE.test(path)) {
    return modulesInArchive(fileAt(path, basename(path)), starters);
  }
  if (!isDirectory) {
    // The file is named after its student, so its name would defeat `--pseudonyms`.
    throw new UnusableSubmission(
      "the submission is not a folder, a zip or tar archive, or a source file that the grader " +
        "can run",
    );
  }
  return modulesAmong(filesInFolder(path), starters);
}

/**
 * Learning platforms keep an archive that a student uploads among that student's files. An archive
 * may also be a backup, so any work outside it takes precedence.
 */
export function modulesAmong(
  files: readonly SubmittedFile[],
  starters: readonly string[],
): FoundModules {
  const own = { ...entryModules(files, starters), archive: null };
  const archives = files.filter(({ path }) => ARCHIVE.test(path));
  if (holdsWork(own, starters)) {
    return { ...own, ignored: [...own.ignored, ...archives.map(({ path }) => path).sort()] };
  }
  const isWrapper = archives.length === 1 && !files.some(({ path }) => isEntry(path));
  if (isWrapper) return modulesInArchive(archives[0], starters);
  return onlySolutionIn(archives, starters) ?? own;
}

/** The archives may be those of a whole class, so only the first solution stays in memory. */
function onlySolutionIn(
  archives: readonly SubmittedFile[],
  starters: readonly string[],
): FoundModules | null {
  let first: FoundModules | null = null;
  const solved: string[] = [];
  for (const archive of archives) {
    const modules = modulesInArchive(archive, starters);
    if (!holdsWork(modules, starters)) continue;
    first ??= modules;
    solved.push(archive.path);
  }
  if (solved.length > 1) throw new UnusableSubmission(unclearReason(solved.sort()));
  return first;
}

function modulesInArchive(archive: SubmittedFile, starters: readonly string[]): FoundModules {
  return { ...entryModules(filesInArchive(archive), starters), archive };
}

export function unclearReason(paths: readonly string[]): string {
  return `it is unclear which of ${someOf(paths)} is the solution; keep only one`;
}
