/**
 * This module chooses the working directory of child processes. Deno makes each child enter the
 * parent's directory by its path, which the user often may not do after `sudo -u`.
 */

import { OS } from "./deno_os.ts";

let substitute: string | undefined;

export function isWorkingDirectoryForbidden(): boolean {
  if (OS === "windows") return false;
  try {
    // Looking up any name, even a missing one, needs the permission to enter.
    Deno.lstatSync(`${Deno.cwd()}/trilog`);
    return false;
  } catch (thrown) {
    return thrown instanceof Deno.errors.PermissionDenied;
  }
}

/**
 * Returns options for `Deno.Command`. A forbidden directory is replaced by an empty, read-only one,
 * because in `/` or the home directory, a relative path would name a file that the user did not mean.
 */
export function childDirectory(): { readonly cwd?: string } {
  return isWorkingDirectoryForbidden() ? { cwd: substitute ??= emptyDirectory() } : {};
}

function emptyDirectory(): string {
  const path = Deno.makeTempDirSync({ prefix: "trilog-empty-" });
  Deno.chmodSync(path, 0o500);
  addEventListener("unload", () => {
    try {
      Deno.removeSync(path);
    } catch {
      // A leftover temporary directory must not change the exit status.
    }
  });
  return path;
}
