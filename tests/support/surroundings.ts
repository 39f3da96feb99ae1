/**
 * This module provides temporary files, stubs and environment variables, and cleans them up
 * afterwards.
 */

import { join } from "@std/path";
import { currentWorkspace } from "../../tools/harness/workspace.ts";

/** Returns a new, empty directory, which is removed after the last test of the file. */
export function temporaryDirectory(): string {
  return Deno.makeTempDirSync({ dir: currentWorkspace(), prefix: "trilog-test-" });
}

/** Returns the path of a temporary file that does not exist yet. */
export function temporaryFile(name: string): string {
  return join(temporaryDirectory(), name);
}

/** Replaces methods of an object until the end of the `using` block. */
export function stubMethods<Owner extends object>(owner: Owner, stubs: Partial<Owner>): Disposable {
  const names = Object.keys(stubs) as (keyof Owner)[];
  const before = Object.fromEntries(names.map((name) => [name, owner[name]]));
  Object.assign(owner, stubs);
  return { [Symbol.dispose]: () => Object.assign(owner, before) };
}

/** Sets an environment variable until the end of the `using` block. */
export function stubEnv(name: string, value: string): Disposable {
  const before = Deno.env.get(name);
  Deno.env.set(name, value);
  return {
    [Symbol.dispose]: () =>
      before === undefined ? Deno.env.delete(name) : Deno.env.set(name, before),
  };
}
