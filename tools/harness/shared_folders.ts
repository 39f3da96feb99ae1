/** This module lets the test files of one run share folders that are expensive to fill. */

import { emptyDirSync, existsSync } from "@std/fs";
import { join } from "@std/path";
import { currentWorkspace, RUN_VARIABLE } from "./workspace.ts";

const folders = new Map<string, Promise<string>>();

/** Returns the path of a folder, which the first caller fills while the others wait. */
export function sharedFolder(
  name: string,
  fill: (folder: string) => Promise<void>,
): Promise<string> {
  return folders.getOrInsertComputed(name, async () => {
    const folder = join(Deno.env.get(RUN_VARIABLE) ?? currentWorkspace(), name);
    using lock = Deno.openSync(`${folder}.lock`, { create: true, write: true });
    await lock.lock(true);
    if (existsSync(`${folder}.complete`)) return folder;
    emptyDirSync(folder);
    await fill(folder);
    Deno.writeTextFileSync(`${folder}.complete`, "");
    return folder;
  });
}
