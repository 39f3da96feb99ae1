/** This module reads and writes the files that trilog carries for each language. */

import { dirname, join } from "@std/path";
import { fileURLToPath } from "node:url";
import { markedEncoding } from "../../base/text/text_encoding.ts";
import { persisterIn } from "./go/sources.ts";
import type { FileTexts, Language, LanguageFiles } from "./language.ts";

/** Reads the files from a checkout. */
export function languageFilesIn(root: URL): Record<Language, LanguageFiles> {
  const read = (folder: string, isWanted: (path: string) => boolean) =>
    readFiles(fileURLToPath(new URL(folder, root)), isWanted);
  const goModule = "lib/course/languages/go/module";
  const isGo = (path: string) => /(?<!_test)\.go$|^go\.mod$/.test(path);
  const isPython = (path: string) => path.endsWith(".py");
  const go = read(goModule, isGo);
  const python = read("docs/course/python", isPython);
  return {
    typescript: {
      starter: Object.fromEntries(
        ["raft.ts", "kv.ts", "trilog.d.ts"]
          .map((name) => [name, Deno.readTextFileSync(new URL(`docs/course/${name}`, root))]),
      ),
      support: {},
    },
    go: {
      starter: {
        ...read("docs/course/go", isGo),
        "persister.go": persisterIn("raft", go),
        ...read(goModule, (path) => isGo(path) && /^(go\.mod|labgob|labrpc)/.test(path)),
      },
      support: go,
    },
    python: {
      starter: python,
      support: {
        "course.py": python["course.py"],
        ...read("lib/course/languages/python", isPython),
      },
    },
  };
}

/** Reads the wanted files below a folder, in the order of their paths. */
export function readFiles(folder: string, isWanted: (path: string) => boolean): FileTexts {
  const pathsIn = (prefix: string): string[] =>
    [...Deno.readDirSync(join(folder, prefix))].flatMap(({ name, isDirectory }) =>
      isDirectory ? pathsIn(`${prefix}${name}/`) : [prefix + name]
    );
  return Object.fromEntries(
    pathsIn("").filter(isWanted).sort()
      .map((path) => [path, decode(Deno.readFileSync(join(folder, path)))]),
  );
}

/** Windows PowerShell saves text as UTF-16. The decoder drops a byte order mark. */
function decode(bytes: Uint8Array): string {
  return new TextDecoder(markedEncoding(bytes) ?? "utf-8").decode(bytes);
}

export function writeFiles(folder: string, files: FileTexts): void {
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true });
    Deno.writeTextFileSync(join(folder, path), text);
  }
}
