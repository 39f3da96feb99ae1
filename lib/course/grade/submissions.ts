/**
 * This module finds the submissions in a folder, and copies them for grading. A submission is a
 * subfolder, an archive, a single file, one student's files in a flat export, or the folder itself.
 * Whatever else a student may have handed in is a submission that cannot be graded, so that no
 * student is left out of the grades.
 * This is one of the few files that may use `Deno`.
 */

import { basename, relative } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { languageOf, LANGUAGES } from "../languages/language.ts";
import { filesWithoutRow, isOneSubmission, membersOf } from "./class_members.ts";
import { DEFINED_NAMES, definesRaft, ENTRY_NAMES, type Part, RAFT_FILE } from "./entry_modules.ts";
import { inspect, type Submission, unclearReason } from "./inspection.ts";
import { copySources, type SubmittedFile, unusableReason } from "./submission_files.ts";
import { isOneProject, isProjectPart, wrappedClass } from "./wrapped_class.ts";

/**
 * Returns the submissions in a folder, sorted by file name. `out` is the folder for the results,
 * and `starters` are the texts of the starter files. `warn` receives a line if it is a guess whether
 * a folder holds one student or a class, and one that lists the ignored files of a class. Throws
 * `invalid_argument` if no submission has an entry module.
 */
export function submissionsIn(
  folder: string,
  out: string | null = null,
  starters: readonly string[] = [],
  warn: (line: string) => void = () => {},
): Submission[] {
  const search = { out, starters, warn };
  const isOne = isOneSubmission(folder);
  const found = isOne
    ? [{ ...inspect(basename(Deno.realPathSync(folder)), folder, starters), isFolder: true }]
    : membersOf(folder, search);
  const listIgnored = (rows: readonly Submission[], innerFolders: readonly string[] = []) => {
    const ignored = [...new Set([folder, ...innerFolders])]
      .flatMap((one) => filesWithoutRow(one, rows)).map((path) => relative(folder, path));
    if (ignored.length === 0) return;
    warn(
      `these files are ignored: ${ignored.join(", ")}; ` +
        "if one is a student's, move it into a subfolder with that student's name",
    );
  };
  const wrapped = wrappedClass(found, search);
  if (wrapped !== null) {
    warn(
      `${wrapped.folder} is graded as a class, because it holds several solutions; ` +
        "if it is one student's, keep only one",
    );
    listIgnored(wrapped.rows, wrapped.folders);
    return wrapped.rows;
  }
  if (found.length > 1 && isOneProject(folder, found)) {
    const own = found.filter((one) => one.problem === null || !isProjectPart(one));
    if (own.length === 1 && own[0].problem === null) return own;
    warn(
      `${folder} is graded as a class; if it is one student's, name the subfolder with the solution`,
    );
  }
  if (!isOne) listIgnored(found);
  if (found.some(({ path, problem }) => path === folder || problem === null)) return found;
  const example = found.length === 0 ? "" : ` (${found[0].name}: ${found[0].problem})`;
  const reason = `the folder contains no ${ENTRY_NAMES}, no subfolder or archive ` +
    `with such a file, and no other source file${example}`;
  throw new TrilogError("invalid_argument", `Cannot grade ${folder}: ${reason}`);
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
