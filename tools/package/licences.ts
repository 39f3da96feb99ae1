/** This module collects the licences of the packages that the command contains. */

import { ROOT, run } from "./files.ts";

/** The packages that are used only by the browser pages, which are bundled separately. */
const BROWSER_PACKAGES = /^(preact|htm)@/;

interface Graph {
  readonly modules: readonly { readonly npmPackage?: string }[];
  readonly npmPackages: Readonly<Record<string, InstalledPackage>>;
}

interface InstalledPackage {
  readonly localPath: string;
  readonly dependencies: readonly string[];
}

/**
 * Returns the licence notice of Deno's standard library. Its npm build has no licence file, so the
 * text is taken from the notices of the binary.
 */
export function standardLibraryNotice(): string {
  const notices = Deno.readTextFileSync(`${ROOT}/lib/terminal/licences.txt`);
  const notice = /^deno-std .*\n=+\n([^]*?SOFTWARE\.\n)/m.exec(notices)?.[1];
  if (notice === undefined) throw new Error("Cannot make package: deno-std has no licence notice");
  return notice;
}

/** Returns the licence texts of all packages that the program contains. */
export async function licences(): Promise<string> {
  const output = await run(ROOT, Deno.execPath(), "info", "--json", "main.ts");
  const { modules, npmPackages } = JSON.parse(output) as Graph;
  const names = new Set(modules.flatMap(({ npmPackage }) => npmPackage ?? []));
  for (const name of Object.keys(npmPackages)) if (BROWSER_PACKAGES.test(name)) names.add(name);
  // The loop also visits names that are added during the iteration, so it finds indirect
  // dependencies.
  for (const name of names) npmPackages[name].dependencies.forEach((other) => names.add(other));
  return [...names].sort().map((name) => {
    if (name.startsWith("deno-std@")) return `${name}\n\n${standardLibraryNotice()}`;
    const { localPath } = npmPackages[name];
    const files = [...Deno.readDirSync(localPath)].map((entry) => entry.name);
    const file = files.find((file) => /^licen[cs]e/i.test(file));
    if (file === undefined) throw new Error(`Cannot make package: ${name} has no licence`);
    return `${name}\n\n${Deno.readTextFileSync(`${localPath}/${file}`)}`;
  }).join("\n");
}
