/**
 * This module lists and copies the files of a submission, which is a folder, an archive or a single
 * module. This is one of the few files that may use `Deno`.
 */

import { markedEncoding } from "../../base/text/text_encoding.ts";
import { dirname, extname, join } from "@std/path";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import { filesInTar, isTar, type TarFile } from "./tar_archives.ts";
import { filesInZip } from "./zip_archives.ts";

export interface SubmittedFile {
  /** The path inside the submission, with `/` as its separator. */
  readonly path: string;
  readonly bytes: number;
  readonly read: () => Uint8Array;
}

/** The files of a submission cannot be used. The message is the reason. */
export class UnusableSubmission extends Error {}

/** Canvas and browsers number a repeated name before its last extension, as in `lab.tar-1.gz`. */
export const ARCHIVE = /\.(zip|tgz|tar|tar(-\d+| ?\(\d+\))?\.gz)$/i;
export const SOURCE_FILE = /\.(ts|js|mjs|go|py)$/i;
const LEADING_PARTS = /^(\.{0,2}[/\\])+/;
const MAX_FILES = 1_000;
const MAX_BYTES = 16 * 1024 * 1024;
/** An archive may be larger than its modules, because it often contains a repository. */
const MAX_ARCHIVE_BYTES = 256 * 1024 * 1024;

/** Returns whether a file or folder was left by a tool, and is no part of a student's work. */
export function isToolOutput(name: string): boolean {
  return name.startsWith(".") || name === "__MACOSX" || name === "node_modules" ||
    name === "__pycache__";
}

/** Symbolic links are skipped, because they could point to other students' files. */
export function filesInFolder(folder: string, prefix = ""): SubmittedFile[] {
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory, isFile }) => {
    const path = join(folder, name);
    if (isFile) return name.startsWith("._") ? [] : [fileAt(path, prefix + name)];
    return isDirectory && !isToolOutput(name) ? filesInFolder(path, `${prefix}${name}/`) : [];
  });
}

/** Returns a single module as the only file of a submission, in which it is called `stem`. */
export function singleFile(path: string, stem: string): SubmittedFile {
  return fileAt(path, stem + extname(path).toLowerCase());
}

export function fileAt(source: string, path: string): SubmittedFile {
  return { path, bytes: Deno.statSync(source).size, read: () => Deno.readFileSync(source) };
}

/** Returns "" for a file that is no source file, or that is too large to be graded. */
export function sourceText({ path, bytes, read }: SubmittedFile): string {
  if (!SOURCE_FILE.test(path) || bytes > MAX_BYTES) return "";
  const data = read();
  return new TextDecoder(markedEncoding(data) ?? "utf-8").decode(data);
}

/**
 * Lists an archive, whose content determines its format. Like `tar` and `unzip`, this removes a
 * leading `/` or `../` from a path, and omits any other path that points outside. Of equal paths,
 * the last one counts.
 */
export function filesInArchive(archive: SubmittedFile): SubmittedFile[] {
  if (archive.bytes > MAX_ARCHIVE_BYTES) {
    throw new UnusableSubmission("the archive is larger than 256 MiB; pack only the source files");
  }
  const data = archive.read();
  if (data.length === 0) throw new UnusableSubmission("the archive is empty; upload it again");
  // The name decides only which format a damaged archive is reported to have.
  const isZip = !isTar(data) && (hasZipSignature(data) || /\.zip$/i.test(archive.path));
  const files = new Map<string, SubmittedFile>();
  for (const entry of isZip ? zipEntries(data) : tarEntries(data)) {
    // Windows PowerShell writes backslashes.
    const parts = entry.path.replace(LEADING_PARTS, "").split(/[/\\]/).filter((part) =>
      part !== "."
    );
    const path = parts.join("/");
    const isWanted = path !== "" &&
      parts.every((part) => part !== "" && !part.includes(":") && !isToolOutput(part));
    if (isWanted) files.set(path, { ...entry, path });
  }
  return [...files.values()];
}

function hasZipSignature(data: Uint8Array): boolean {
  return data[0] === 0x50 && data[1] === 0x4b;
}

/** Nothing is inflated until it is read. */
function zipEntries(data: Uint8Array): SubmittedFile[] {
  return unzip(() => filesInZip(data)).map(({ name, bytes, read }) => ({
    path: name,
    bytes,
    read: () => unzip(read),
  }));
}

/** A tar archive has no index, so all of it is inflated, and the size limit applies to the result. */
function tarEntries(data: Uint8Array): SubmittedFile[] {
  let files: TarFile[] | null;
  try {
    files = filesInTar(data, MAX_ARCHIVE_BYTES);
  } catch (thrown) {
    throw new UnusableSubmission(
      "the tar archive is damaged, or uses another compression than gzip " +
        `(${(thrown as Error).message}); pack it again with \`tar czf\``,
    );
  }
  if (files === null) {
    throw new UnusableSubmission("the archive holds more than 256 MiB; pack only the source files");
  }
  return files.map(({ name, content }) => ({
    path: name,
    bytes: content.length,
    read: () => content,
  }));
}

function unzip<Value>(read: () => Value): Value {
  try {
    return read();
  } catch (thrown) {
    throw new UnusableSubmission(
      `the zip file is damaged or encrypted: ${(thrown as Error).message}`,
    );
  }
}

export function exceedsLimits(sources: readonly SubmittedFile[]): boolean {
  return sources.length > MAX_FILES ||
    sources.reduce((sum, { bytes }) => sum + bytes, 0) > MAX_BYTES;
}

export function checkLimits(sources: readonly SubmittedFile[]): void {
  if (exceedsLimits(sources)) {
    throw new UnusableSubmission(
      `the submission has more than ${MAX_FILES} modules, or more than 16 MiB of modules`,
    );
  }
}

/** Copies the source files into a new folder. Throws `UnusableSubmission` if they are too large. */
export function copySources(sources: readonly SubmittedFile[], to: string): void {
  checkLimits(sources);
  Deno.mkdirSync(to);
  for (const { path, read } of sources) {
    const target = join(to, path);
    Deno.mkdirSync(dirname(target), { recursive: true });
    Deno.writeFileSync(target, read());
  }
}

/** Explains an error of the functions above, so that one submission does not stop the others. */
export function unusableReason(thrown: unknown): string {
  if (thrown instanceof UnusableSubmission) return thrown.message;
  return `the submission's files cannot be read: ${systemErrorReason(thrown)}`;
}
