/** The texts in the source stand for the messages of errors that no test could provoke one by one. */

import { walkSync } from "@std/fs";
import { relative } from "@std/path";
import { repositoryPath, ROOT } from "../../tools/harness/repository.ts";

export interface SourceText {
  readonly path: string;
  readonly text: string;
}

const LITERAL = /`((?:[^`\\]|\\.)*)`|"((?:[^"\\\n]|\\.)*)"/g;

/** Returns the TypeScript files below some folders, with their paths in the repository. */
export function sourceFiles(folders: readonly string[]): SourceText[] {
  return folders.flatMap((folder) => [...walkSync(repositoryPath(folder), { exts: [".ts"] })])
    .map(({ path }) => ({
      path: relative(ROOT, path).replaceAll("\\", "/"),
      text: Deno.readTextFileSync(path),
    }));
}

/**
 * Returns the literals with a space in them. Those that `+` joins count as one, and each value of a
 * template is replaced by the placeholder.
 */
export function textsInSource(folders: readonly string[], placeholder: string): SourceText[] {
  return sourceFiles(folders).flatMap(({ path, text }) => {
    let code = text.replace(/^\s*(\/\/.*|\/\*[^]*?\*\/)/gm, "");
    for (let before = ""; before !== code;) {
      [before, code] = [code, code.replace(/\$\{[^{}]*\}/g, placeholder)];
    }
    code = code.replace(/`\s\+\s+`|"\s\+\s+"/g, "")
      .replace(/`\s\+\s+"((?:[^"\\\n]|\\.)*)"/g, "$1`")
      .replace(/"((?:[^"\\\n]|\\.)*)"\s\+\s+`/g, "`$1");
    return [...code.matchAll(LITERAL)].map(([, template, string]) => ({
      path,
      text: (template ?? string).replace(/\\([`"])/g, "$1"),
    })).filter(({ text }) => text.includes(" "));
  });
}
