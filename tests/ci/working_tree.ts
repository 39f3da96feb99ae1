/** This module reads the files that a clone would contain, and notices when they change. */

import { statSync } from "node:fs";
import { join } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";
import { filesOfClone } from "../support/clean_copy.ts";
import { hashOf, type Tree } from "./inputs.ts";

export interface WorkingTree extends Tree {
  hasChanged(): boolean;
}

export async function readWorkingTree(): Promise<WorkingTree> {
  const paths = await filesOfClone();
  const statOf = (path: string) => statSync(join(ROOT, path), { throwIfNoEntry: false });
  const changeTimes = () => paths.map((path) => statOf(path)?.mtimeMs).join();
  const atStart = changeTimes();
  return {
    hashes: new Map(paths.map((path) => {
      const isExecutable = (statOf(path)!.mode & 0o100) !== 0;
      return [path, `${hashOf(Deno.readFileSync(join(ROOT, path)))} ${isExecutable}`];
    })),
    read: (path) => Deno.readTextFileSync(join(ROOT, path)),
    hasChanged: () => changeTimes() !== atStart,
  };
}
