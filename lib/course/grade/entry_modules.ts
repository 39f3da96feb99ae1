/** This module chooses, among the files of a submission, the modules that the grader loads. */

import { basename, extname } from "@std/path";
import { type Language, languageOf } from "../languages/language.ts";
import {
  checkLimits,
  exceedsLimits,
  SOURCE_FILE,
  sourceText,
  type SubmittedFile,
} from "./submission_files.ts";

/** The parts of the course, each of which has its own entry module. */
export type Part = "raft" | "keyValue";

export const RAFT_FILE = "raft.ts";
export const KV_FILE = "kv.ts";

/** The names that the starter files have. They take precedence over others beside and below them. */
const STANDARD_NAMES: Readonly<Record<Part, readonly string[]>> = {
  raft: [RAFT_FILE, "raft.go", "raft.py"],
  keyValue: [KV_FILE],
};
export const ENTRY_NAMES = `${STANDARD_NAMES.raft.join(", ")} or ${KV_FILE}`;
const ENTRY_PATTERNS: Readonly<Record<Part, RegExp>> = {
  raft: /(^|\/)raft\.(ts|js|mjs|go|py)$/i,
  keyValue: /(^|\/)kv\.(ts|js|mjs)$/i,
};
/** Matches the names that students give to a copy, such as `raft (1).ts` or `raft_old.go`. */
const COPY_NAME = /(^|\/)raft[^a-z/][^/]*$/i;
/** Matches the definition of the function or class with which every Raft is created. */
const DEFINITIONS: Readonly<Record<Language, RegExp>> = {
  typescript:
    /\b(function|const|let|var)\s+make\b|,\s*make\s*=|\bexport\s*(const\s*)?\{[^{}]*\bmake\b/,
  go: /\bfunc\s+Make\b/,
  python: /\bclass\s+Raft\b|^Raft\s*[=:]/m,
};

export const DEFINED_NAMES: Readonly<Record<Language, string>> = {
  typescript: "the function make",
  go: "the function Make",
  python: "the class Raft",
};

export interface EntryModules {
  /** The submission's files, in which a Raft with an unusual name has the standard one. */
  readonly files: readonly SubmittedFile[];
  /** The paths that may be the entry module of each part. More than one is an ambiguity. */
  readonly entries: Readonly<Record<Part, readonly string[]>>;
  /** The other files that may be a solution, relative to the folder that holds all of them. */
  readonly ignored: readonly string[];
}

export function isEntry(path: string): boolean {
  return Object.values(ENTRY_PATTERNS).some((pattern) => pattern.test(path));
}

export function definesRaft(file: SubmittedFile): boolean {
  return !file.path.endsWith(".d.ts") && DEFINITIONS[languageOf(file.path)].test(sourceText(file));
}

/** `starters` are the texts of the starter files. */
export function entryModules(
  files: readonly SubmittedFile[],
  starters: readonly string[],
): EntryModules {
  // The choice reads these files in the grader's own process, where no time limit applies.
  checkLimits(files.filter(({ path }) => isEntry(path)));
  const isEdited = differsFrom(starters);
  const named = (part: Part) => files.filter(({ path }) => ENTRY_PATTERNS[part].test(path));
  const keyValue = choose("keyValue", named("keyValue"), isEdited);
  // Where no file with a Raft's name holds any work, the content of the others decides.
  const namedRafts = named("raft").filter(isEdited);
  const hasNamedRaft = namedRafts.length > 0;
  const sources = files.filter(({ path }) => SOURCE_FILE.test(path) && !isEntry(path));
  const others = hasNamedRaft ? copiesAmong(sources, namedRafts) : sources;
  const unnamed = exceedsLimits(others) ? [] : others.filter(definesRaft).filter(isEdited);
  const isUnnamedChosen = !hasNamedRaft && unnamed.length > 0;
  const raft = isUnnamedChosen
    ? { chosen: pathsOf(unnamed), ignored: [] }
    : choose("raft", named("raft"), isEdited, unnamed);
  const ignored = [...raft.ignored, ...keyValue.ignored];
  const entries = { raft: raft.chosen, keyValue: keyValue.chosen };
  if (!isUnnamedChosen || unnamed.length > 1) {
    // Go compiles every file of a folder, so a copy of the solution is ignored only if it is absent.
    const go = named("raft").find((file) =>
      raft.chosen.includes(file.path) && languageOf(file.path) === "go" && definesRaft(file)
    );
    const copies = unnamed.filter(({ path }) => go && folderOf(path) === folderOf(go.path));
    return { files: files.filter((file) => !copies.includes(file)), entries, ignored };
  }
  const [only] = unnamed;
  const path = `${folderOf(only.path)}raft${extname(only.path).toLowerCase()}`;
  const kept = files.filter((file) => file !== only && file.path !== path);
  return { files: [...kept, { ...only, path }], entries: { ...entries, raft: [path] }, ignored };
}

/** Returns whether the student has written one of the entry modules. */
export function holdsWork({ files, entries }: EntryModules, starters: readonly string[]): boolean {
  const paths = Object.values(entries).flat();
  return files.filter(({ path }) => paths.includes(path)).some(differsFrom(starters));
}

/** Returns whether a source file is neither an entry module, named as ignored, nor needed by the Raft. */
export function isOverlooked({ files, entries, ignored }: EntryModules, path: string): boolean {
  const raft = files.find((file) => file.path === entries.raft[0]);
  return raft !== undefined && files.some((file) => file.path === path) && !isEntry(path) &&
    !ignored.includes(path) && !needs(raft, path);
}

/** Each candidate costs another reading of the Rafts, so the limits apply to all readings. */
function copiesAmong(
  sources: readonly SubmittedFile[],
  rafts: readonly SubmittedFile[],
): SubmittedFile[] {
  const candidates = sources.filter(({ path }) => COPY_NAME.test(path));
  if (exceedsLimits(candidates) || exceedsLimits(candidates.flatMap(() => rafts))) return [];
  return candidates.filter(({ path }) => !rafts.every((raft) => needs(raft, path)));
}

function differsFrom(starters: readonly string[]): (file: SubmittedFile) => boolean {
  const untouched = new Set(starters.map(normalized));
  return (file) => !untouched.has(normalized(sourceText(file)));
}

/** Returns whether a Raft takes its definition from the file at `path`, if that file has one. */
function needs(raft: SubmittedFile, path: string): boolean {
  if (languageOf(raft.path) === "go") return !definesRaft(raft);
  // A short name, such as a student's, is often a part of another word.
  const stem = RegExp.escape(basename(path, extname(path)));
  return new RegExp(`(?<!\\w)${stem}(?!\\w)`).test(sourceText(raft));
}

function choose(
  part: Part,
  candidates: readonly SubmittedFile[],
  isEdited: (file: SubmittedFile) => boolean,
  copies: readonly SubmittedFile[] = [],
): { chosen: string[]; ignored: string[] } {
  const edited = pathsOf(candidates.filter(isEdited));
  const chosen = preferred(part, edited.length > 0 ? edited : pathsOf(candidates));
  const all = [...edited, ...pathsOf(copies)];
  const top = commonFolder(all);
  const ignored = all.filter((path) => !chosen.includes(path));
  return { chosen, ignored: ignored.map((path) => path.slice(top.length)) };
}

function preferred(part: Part, paths: string[]): string[] {
  // An archive usually wraps the student's folder in another, which must not change the choice.
  const top = commonFolder(paths);
  // Earlier releases ignored other languages beside this file.
  if (paths.includes(top + RAFT_FILE)) return [top + RAFT_FILE];
  const standard = paths.filter((path) => STANDARD_NAMES[part].includes(path.slice(top.length)));
  return standard.length > 0 ? standard : paths;
}

function commonFolder(paths: readonly string[]): string {
  return paths.map(folderOf).find((folder) => paths.every((path) => path.startsWith(folder))) ?? "";
}

function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/") + 1);
}

function pathsOf(files: readonly SubmittedFile[]): string[] {
  return files.map(({ path }) => path).sort();
}

/** Editors change line endings and the end of a file when they save it. */
function normalized(text: string): string {
  return text.replaceAll("\r", "").trim();
}
