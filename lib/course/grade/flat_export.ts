/**
 * This module reassembles the submissions in a flat export, in which a learning platform has put
 * every uploaded file into one folder. Canvas calls it `STUDENT_[LATE_]USERID_FILEID_NAME`, and
 * Blackboard `ASSIGNMENT_STUDENT_attempt_TIME_NAME`.
 */

import { join } from "@std/path";
import { definesRaft, isEntry } from "./entry_modules.ts";
import {
  ARCHIVE,
  fileAt,
  SOURCE_FILE,
  sourceText,
  type SubmittedFile,
} from "./submission_files.ts";

export interface Upload {
  /** The file's name in the export. */
  readonly name: string;
  /** Of two uploads with the same original name, the one with the higher id gets that name. */
  readonly id: number;
  /** The name that the file had when it was uploaded, possibly with a resubmission's suffix. */
  readonly uploadedAs: string;
}

/** Also matches the receipt that Blackboard adds to each attempt. */
const BLACKBOARD_NAME = /^(.+_attempt_\d{4}(?:-\d\d){5})(?:_(.+)|\.txt)$/;
const CANVAS_NAME = /^(.+?)_(?:LATE_)?(\d+)_(\d+)_(.+)$/i;
/** Canvas appends a number to a name that the student has used before. */
const RESUBMISSION = /-\d+(?=(\.tar)?\.\w+$)/;

/** Returns the uploads among the files of a folder by student, the newest first. */
export function uploadsByStudent(folder: string, names: readonly string[]): Map<string, Upload[]> {
  const students = new Map<string, Upload[]>();
  for (const name of names) {
    const parsed = parseName(name);
    if (parsed === null) continue;
    const { student, ...upload } = parsed;
    const uploads = [...students.get(student) ?? [], upload];
    students.set(student, uploads.sort((left, right) => right.id - left.id));
  }
  return new Map([...students].filter(([, uploads]) => isOneStudent(folder, uploads)));
}

function parseName(name: string): Upload & { readonly student: string } | null {
  const attempt = BLACKBOARD_NAME.exec(name);
  if (attempt !== null) {
    const [, student, uploadedAs = name] = attempt;
    // All files of an attempt are equally new, so `raft-1.ts` must not replace `raft.ts`.
    return { student, name, id: RESUBMISSION.test(uploadedAs) ? 0 : 1, uploadedAs };
  }
  const match = CANVAS_NAME.exec(name);
  return match && { student: `${match[1]}_${match[2]}`, name, id: +match[3], uploadedAs: match[4] };
}

/** Names such as `lab_1_2027_ann.ts` and `lab_1_2027_bob.ts` only look like those of an export. */
function isOneStudent(folder: string, uploads: readonly Upload[]): boolean {
  const originalNames = uploads.flatMap(({ name, uploadedAs }) => {
    const original = uploadedAs.replace(RESUBMISSION, "");
    return !isEntry(original) && isRaft(join(folder, name)) ? [original] : [];
  });
  const distinct = new Set(uploads.map(({ uploadedAs }) => uploadedAs));
  if (distinct.size < uploads.length || new Set(originalNames).size > 1) return false;
  const names = [...distinct].map((name) => name.replace(RESUBMISSION, ""));
  return names.some(isEntry) || standaloneNames(folder, uploads).size <= 1;
}

/** Returns the original names of the archives, and of the source files that no other one imports. */
function standaloneNames(folder: string, uploads: readonly Upload[]): Set<string> {
  const sources = uploads.filter(({ name }) => SOURCE_FILE.test(name) && !name.endsWith(".d.ts"));
  const texts = sources.map(({ name }) => readableText(join(folder, name)));
  const names = [...sources, ...uploads.filter(({ name }) => ARCHIVE.test(name))]
    .map(({ uploadedAs }) => uploadedAs.replace(RESUBMISSION, ""));
  return new Set(names.filter((name) => !texts.some((text) => text.includes(`./${name}`))));
}

function isRaft(path: string): boolean {
  return unlessForbidden(() => definesRaft(fileAt(path, path)), false);
}

function readableText(path: string): string {
  return unlessForbidden(() => sourceText(fileAt(path, path)), "");
}

/** The student's row reports the error when the file is read again. */
export function unlessForbidden<Value>(read: () => Value, otherwise: Value): Value {
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof Deno.errors.PermissionDenied) return otherwise;
    throw thrown;
  }
}

/** Returns a student's files under their original names. A replaced upload keeps its number. */
export function uploadedFiles(folder: string, uploads: readonly Upload[]): SubmittedFile[] {
  const files = uploads.map(({ name, uploadedAs }) => fileAt(join(folder, name), uploadedAs));
  const texts = files.map(sourceText);
  const taken = new Set<string>();
  return files.flatMap((file) => {
    // A module that is imported as `./part-1.ts` had that name from the start.
    const isImported = texts.some((text) => text.includes(`./${file.path}`));
    const original = isImported ? file.path : file.path.replace(RESUBMISSION, "");
    const path = [original, file.path].find((name) => !taken.has(name));
    if (path === undefined) return [];
    taken.add(path);
    return [{ ...file, path }];
  });
}
