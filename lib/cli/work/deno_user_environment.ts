/**
 * This module undoes the changes that the shell script which starts trilog has made to the
 * environment (see `lib/terminal/save_environment.sh`). Otherwise a command that uses Deno would,
 * for example, fill trilog's cache and ignore its own package.json.
 */

const NAMES_VARIABLE = "TRILOG_LAUNCHER_VARIABLES";
const SAVED_PREFIX = "TRILOG_SAVED_";

/** Restores the environment of this process, which its commands inherit. */
export function restoreUserEnvironment(): void {
  const names = Deno.env.get(NAMES_VARIABLE)?.split(",") ?? [];
  Deno.env.delete(NAMES_VARIABLE);
  for (const name of names) {
    const saved = Deno.env.get(SAVED_PREFIX + name);
    Deno.env.delete(SAVED_PREFIX + name);
    if (saved === undefined) Deno.env.delete(name);
    else Deno.env.set(name, saved);
  }
}
