/** The texts in the source stand for the messages of errors that no test could provoke one by one. */

import { walkSync } from "@std/fs";
import { relative } from "@std/path";
import { repositoryPath, ROOT } from "../../tools/harness/repository.ts";

export interface SourceText {
  readonly path: string;
  /** Each value of a template is replaced by the placeholder. */
  readonly text: string;
}

const LITERAL = /`((?:[^`\\]|\\.)*)`|"((?:[^"\\\n]|\\.)*)"/g;

/** Returns the literals with a space in them. Those that `+` joins count as one. */
export function textsInSource(folders: readonly string[], placeholder: string): SourceText[] {
  const files = folders.flatMap((
    folder,
  ) => [...walkSync(repositoryPath(folder), { exts: [".ts"] })])
    .filter(({ path }) => !/compat.released_/.test(path));
  return files.flatMap((file) => {
    const path = relative(ROOT, file.path).replaceAll("\\", "/");
    let code = Deno.readTextFileSync(file.path).replace(/^\s*(\/\/.*|\/\*[^]*?\*\/)/gm, "");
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
