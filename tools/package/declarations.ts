/** This module generates one file of type declarations for each entry point of the packages. */

import { existsSync } from "@std/fs";
import { basename, dirname, join, toFileUrl } from "@std/path";
import { ENTRY_POINTS, type EntryPoint, LIBRARY } from "./entry_points.ts";
import { ROOT, run, writeJson } from "./files.ts";

/** The fields of deno.json that packaging needs. */
export interface Configuration {
  readonly version: string;
  readonly license: string;
  readonly imports: Readonly<Record<string, string>>;
  readonly compilerOptions: Readonly<Record<string, unknown>>;
}

/** Returns the paths of an entry point and of all files that it imports. */
async function sources({ source }: EntryPoint): Promise<string[]> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", source);
  const { modules } = JSON.parse(output) as { modules: readonly { specifier: string }[] };
  const prefix = `${toFileUrl(ROOT)}/`;
  return modules.map(({ specifier }) => specifier)
    .filter((specifier) => specifier.startsWith(prefix))
    .map((specifier) => specifier.slice(prefix.length));
}

/** Generates the type declarations of all entry points in a new folder, and returns that folder. */
export async function makeTypes(
  workDirectory: string,
  configuration: Configuration,
): Promise<string> {
  const source = `${workDirectory}/source`;
  for (const path of new Set((await Promise.all(ENTRY_POINTS.map(sources))).flat())) {
    Deno.mkdirSync(`${source}/${path.slice(0, path.lastIndexOf("/"))}`, { recursive: true });
    Deno.copyFileSync(`${ROOT}/${path}`, `${source}/${path}`);
  }
  const { version, license, imports, compilerOptions } = configuration;
  writeJson(`${source}/deno.json`, {
    // `deno pack` requires a scoped name. The name is not used in the finished package.
    name: "@trilog/client",
    version,
    license,
    exports: Object.fromEntries(
      ENTRY_POINTS.map(({ name, source }) => [`./${name}`, `./${source}`]),
    ),
    imports,
    compilerOptions: { ...compilerOptions, types: [] },
  });
  const archive = `${workDirectory}/types.tgz`;
  const flags = ["--quiet", "--allow-dirty", "--no-source-maps", "--output", archive];
  await run(source, Deno.execPath(), "pack", ...flags);
  await run(workDirectory, "tar", "-xzf", basename(archive));
  Deno.renameSync(`${workDirectory}/package`, `${workDirectory}/types`);
  for (const entryPoint of ENTRY_POINTS) {
    if (existsSync(declarationsOf(`${workDirectory}/types`, entryPoint))) continue;
    const state = `the exports of ${entryPoint.source} need explicit type annotations`;
    const args = ["pack", "--allow-dirty", "--dry-run"];
    const { stderr } = new Deno.Command(Deno.execPath(), { args, cwd: source }).outputSync();
    throw new Error(`Cannot make package: ${state}:\n${new TextDecoder().decode(stderr)}`);
  }
  return `${workDirectory}/types`;
}

/** Matches a statement that imports or re-exports names from another file of the library. */
const IMPORT_PATTERN = /\b(import|export)\s+(?:type\s+)?(\{[^}]*\}|\*)\s+from\s+"(\.[^"]+)";/g;
/** Matches a list of exports, whose names may come from another file. */
const EXPORT_PATTERN = /\bexport\s+(?:type\s+)?(\{[^}]*\w[^}]*\}|\*)(?:\s+from\s+"(\.[^"]+)")?;/g;
/** Matches a declaration at the beginning of a line or directly after its comment. */
const DECLARATION_PATTERN =
  /(?:^|\*\/ )(?:export )?(?:declare )?(?:class|interface|type|const|function) (\w+)/gm;

/**
 * Matches a comment that `deno pack` puts between `readonly` and the name of a property. If it spans
 * lines, TypeScript takes `readonly` for a property of its own.
 */
const MISPLACED_COMMENT_PATTERN = /\breadonly (\/\*\*[^]*?\*\/)/g;

/** TypeScript has this type built in only from 5.4 on, and the packages support earlier versions. */
const NO_INFER = "type NoInfer<T> = [T][T extends unknown ? 0 : never];\n";

/**
 * Joins all declarations into one file, which exports only the names that the entry module exports.
 * One file is needed because Deno and TypeScript resolve imports between declaration files
 * differently. What a further entry point imports from the library, or shares with its
 * `typesFrom`, is imported from the path `library`.
 */
export function joinDeclarations(folder: string, entryPoint: EntryPoint, library: string): string {
  const entry = declarationsOf(folder, entryPoint);
  const { typesFrom } = entryPoint;
  const shared = typesFrom ? namesIn(exportedNames(declarationsOf(folder, typesFrom)).join()) : [];
  const imported = new Set<string>();
  const texts = new Map<string, string>();
  const visit = (path: string) => {
    if (texts.has(path)) return;
    const text = Deno.readTextFileSync(path);
    texts.set(path, "");
    for (const [, , names, file] of text.matchAll(IMPORT_PATTERN)) {
      if (names.includes(" as ")) throw new Error(`Cannot make package: ${path} renames ${names}`);
      const target = importedDeclarations(path, file);
      const isShared = namesIn(names).length > 0 &&
        namesIn(names).every((name) => shared.includes(name));
      if (!isShared && target !== declarationsOf(folder, LIBRARY)) visit(target);
      else for (const name of namesIn(names)) imported.add(name);
    }
    texts.delete(path);
    texts.set(path, text.replaceAll(IMPORT_PATTERN, "").replaceAll(EXPORT_PATTERN, ""));
  };
  visit(entry);
  const joined = [...texts.values()].join("\n").replaceAll(
    MISPLACED_COMMENT_PATTERN,
    "$1 readonly",
  );
  const names = [...joined.matchAll(DECLARATION_PATTERN)].map(([, name]) => name).sort();
  const duplicates = names.filter((name, at) => name === names[at - 1]);
  if (duplicates.length > 0) {
    throw new Error(`Cannot make package: these names are declared twice: ${duplicates.join(" ")}`);
  }
  const withoutExports = joined.replaceAll(
    /\bexport (?=(?:declare|interface|type|abstract)\b)/g,
    "",
  );
  const imports = imported.size === 0
    ? ""
    : `import { ${[...imported].join(", ")} } from "${library}";\n`;
  const exports = `export { ${exportedNames(entry).join(", ")} };\n`;
  const fallbacks = withoutExports.includes("NoInfer<") ? NO_INFER : "";
  return `${imports}${fallbacks}${withoutExports}\n${exports}`;
}

/** Returns the items of a list that exports all that a file exports. */
function exportedNames(path: string): string[] {
  const lists = [...Deno.readTextFileSync(path).matchAll(EXPORT_PATTERN)]
    .flatMap(([whole, list, file]) => {
      if (list === "*") return exportedNames(importedDeclarations(path, file));
      const names = /^export\s+type/.test(whole) ? list.replaceAll(/\w+/g, "type $&") : list;
      return names.replaceAll(/[{}]/g, "").trim().replace(/,$/, "");
    });
  return [...lists, ...declaredExports(path)];
}

function namesIn(list: string): string[] {
  return list.match(/\b(?!type\b)\w+/g) ?? [];
}

function importedDeclarations(importer: string, file: string): string {
  return join(dirname(importer), file.replace(/js$/, "d.ts"));
}

/** Returns the names that a file both declares and exports. */
function declaredExports(path: string): string[] {
  const pattern = /(?:^|\*\/ )export (?:declare )?(?:class|interface|type|const|function) (\w+)/gm;
  return [...new Set([...Deno.readTextFileSync(path).matchAll(pattern)].map(([, name]) => name))];
}

function declarationsOf(folder: string, { source }: EntryPoint): string {
  return join(folder, source.replace(/ts$/, "d.ts"));
}
