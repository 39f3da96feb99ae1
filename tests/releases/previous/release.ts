/** This module exports the previous release from the history, and builds its client libraries. */

import { join, toFileUrl } from "@std/path";
import { CURRENT_LIBRARIES, ESM, type Libraries } from "../../integration/docs/run.ts";
import { environmentWith } from "../../../tools/harness/python_tools.ts";
import { sharedFolder } from "../../../tools/harness/shared_folders.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { PREVIOUS_COMMIT, sourcesOf } from "../builds.ts";

export const VERSION = "0.10.0";

/** The old libraries are those of the release, and the new ones those of this working tree. */
export const AGES = ["old", "new"] as const;

export type Age = typeof AGES[number];

/** Imports a module of the release, which then works on the release's own files. */
export async function importReleased(path: string) {
  return await import(toFileUrl(join(await sourcesOf(PREVIOUS_COMMIT), path)).href);
}

export async function librariesOf(age: Age): Promise<Libraries> {
  const repository = await sourcesOf(PREVIOUS_COMMIT);
  const python = (needsFrameworks: boolean) => {
    const kind = needsFrameworks ? "frameworks" : "dev";
    const requirements = Deno.readTextFileSync(join(repository, `python/requirements-${kind}.txt`));
    return environmentWith(`trilog-${PREVIOUS_COMMIT}-${kind}`, requirements);
  };
  // A user who upgrades trilog's library keeps the other packages, such as Django.
  if (age === "new") return { ...CURRENT_LIBRARIES, python };
  return {
    repository,
    python,
    modules: () =>
      sharedFolder(`library-${PREVIOUS_COMMIT}`, async (folder) => {
        const { makeModule } = await importReleased("tools/package_client.ts");
        // `makeModule` recognises the library's entry point by its identity.
        const { ENTRY_POINTS } = await importReleased("tools/package/entry_points.ts");
        for (const entryPoint of ENTRY_POINTS) await makeModule(folder, entryPoint, ESM);
      }),
    pythonPackage: () =>
      sharedFolder(`python-${PREVIOUS_COMMIT}`, async (folder) => {
        const pip = [await python(false), "-m", "pip", "install", "--quiet", "--target", folder];
        const flags = ["--no-deps", "--no-index", "--no-build-isolation"];
        await outputOf([...pip, ...flags, join(repository, "python")]);
      }),
  };
}
