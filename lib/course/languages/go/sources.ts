/**
 * This module turns the files of a Go submission into packages of our own module. It leaves out the
 * test harness of the student's course, and points the imports to our packages. No line moves.
 */

import { basename, dirname } from "node:path/posix";
import type { FileTexts } from "../language.ts";

/** The reason why a submission cannot be built. `locations` are lines such as `raft.go:12`. */
export class BuildError extends Error {
  constructor(
    message: string,
    readonly locations: readonly string[] = [],
    /** The further errors of the same build. */
    readonly others: readonly CompileError[] = [],
  ) {
    super(message);
  }
}

export type CompileError = Pick<BuildError, "message" | "locations">;

/** The packages that are always ours, because they connect a server to the scenarios. */
const REPLACED_PACKAGES = ["labrpc", "labgob", "tester1"];
/** Students add fields to this package, so their own copy is preferred. */
const DEFAULT_PACKAGE = "raftapi";

const TOKEN = /\/\/.*|\/\*[^]*?\*\/|"[^"\n]*"|`[^`]*`|[\p{L}\w]+/gu;
const DECLARATION_KEYWORDS = ["func", "type", "var", "const"];
const PERSISTER = /^(type\s+|\t)Persister\s+(struct\b|interface\b|=)/m;

interface Import {
  readonly path: string;
  /** The offset of the path in the file. */
  readonly at: number;
}

/** Returns the name of a file's package and its imports, which precede all declarations. */
function headerOf(text: string): { name: string; imports: Import[] } {
  const words: string[] = [];
  const imports: Import[] = [];
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (DECLARATION_KEYWORDS.includes(token)) break;
    if (/^["`]/.test(token)) imports.push({ path: token.slice(1, -1), at: index + 1 });
    else if (!token.startsWith("/")) words.push(token);
  }
  return { name: words[1] ?? "", imports };
}

/** Students may have files of the same names, so the harness is recognised by its contents. */
function isHarness(path: string, text: string): boolean {
  const name = basename(path);
  if (name === "persister.go") return PERSISTER.test(text);
  if (name === "server.go" || name === "proxy.go") {
    return /^type (rfsrv|Rfproxy|TesterProxy) struct/m.test(text);
  }
  return (name === "config.go" || name === "test.go") &&
    headerOf(text).imports.some(({ path }) => path === "testing");
}

/**
 * Returns the files to add to our module: the package of `entry`, the submission's packages that it
 * imports, and a main package. Throws a {@link BuildError}.
 */
export function moduleFiles(
  submitted: FileTexts,
  entry: string,
  support: FileTexts,
  isStandard: (importPath: string) => boolean,
): FileTexts {
  const sources = Object.entries(submitted).filter(([path, text]) =>
    !path.endsWith("_test.go") && !/^[._]/.test(basename(path)) && !isHarness(path, text)
  );
  const packages = Map.groupBy(sources, ([path]) => dirname(path));
  // A folder's name need not be a valid import path, so the packages are numbered.
  const folders = [dirname(entry)];
  const targetOf = (importPath: string): string | null => {
    const name = basename(importPath);
    if (REPLACED_PACKAGES.includes(name)) return `course/${name}`;
    if (isStandard(importPath)) return importPath;
    const folder = folderOf(importPath, [...packages.keys()]);
    if (folder === null) return name === DEFAULT_PACKAGE ? `course/${name}` : null;
    if (!folders.includes(folder)) folders.push(folder);
    return `course/student/p${folders.indexOf(folder)}`;
  };
  const result = new Map(generatedFiles(entry, packages.get(folders[0]) ?? [], support));
  for (const [number, folder] of folders.entries()) {
    for (const [path, text] of packages.get(folder) ?? []) {
      const name = basename(path).replace(/\.go$/i, ".go");
      const position = `//line /submission/${path}:1:1\n`;
      result.set(`student/p${number}/${name}`, position + redirect(path, text, targetOf));
    }
  }
  return Object.fromEntries(result);
}

/** Returns the folder whose path has the longest ending in common with an import path. */
function folderOf(importPath: string, folders: readonly string[]): string | null {
  const parts = importPath.split("/");
  for (let from = 0; from < parts.length; from += 1) {
    const ending = `/${parts.slice(from).join("/")}`;
    const found = folders.filter((folder) => `/${folder}`.endsWith(ending));
    if (found.length > 0) return found.sort((left, right) => left.length - right.length)[0];
  }
  return null;
}

function redirect(file: string, text: string, targetOf: (path: string) => string | null): string {
  return headerOf(text).imports.reduceRight((result, { path, at }) => {
    const target = targetOf(path);
    if (target !== null) return result.slice(0, at) + target + result.slice(at + path.length);
    throw new BuildError(
      `the package "${path}" is neither in Go's standard library nor in the submission, and the ` +
        "grader downloads nothing",
      [`${file}:${text.slice(0, at).split("\n").length}`],
    );
  }, text);
}

/** Until 2024, all courses declared the persister in the package of the solution. */
export function persisterIn(packageName: string, support: FileTexts): string {
  return support["tester1/persister.go"].replace(/^package \w+/, `package ${packageName}`);
}

function generatedFiles(
  entry: string,
  raft: readonly [string, string][],
  support: FileTexts,
): [string, string][] {
  const declaring = raft.find(([, text]) => /^func Make\(/m.test(text));
  if (declaring === undefined) {
    throw new BuildError(
      `the package of ${entry} has no function Make(peers, me, persister, applyCh), which the ` +
        "supported interfaces of COS 418, 6.824 and 6.5840 all have",
    );
  }
  const { name } = headerOf(declaring[1]);
  if (name === "main") throw new BuildError(`${declaring[0]} must be in package raft, not main`);
  const main = 'package main\nimport "course/guest"\nimport raft "course/student/p0"\n' +
    "func init() { guest.Make = raft.Make }\nfunc main() {}\n";
  if (raft.some(([, text]) => PERSISTER.test(text))) return [["main.go", main]];
  return [["main.go", main], ["student/p0/trilog_persister.go", persisterIn(name, support)]];
}
