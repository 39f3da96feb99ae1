/** This module collects the reasons for which tests are skipped, so that the runner can list them. */

import { existsSync } from "@std/fs";
import { relative } from "@std/path";

const reasons = new Set<string>();

/**
 * Returns `condition`, for the option `ignore` of a test, and records the reason if it holds. Reasons
 * of the form `KIND: DETAIL` share one line of the summary.
 */
export function skipIf(condition: boolean, reason: string): boolean {
  if (condition) reasons.add(reason);
  return condition;
}

export function skipUnlessLinux(): boolean {
  return skipIf(Deno.build.os !== "linux", "this system is not Linux");
}

/** `need` is what the test needs and Windows lacks, such as "a Unix shell". */
export function skipOnWindows(need: string): boolean {
  return skipIf(Deno.build.os === "windows", `not on Windows: ${need}`);
}

/** Skips tests that mount a small file system, which needs root on Linux. */
export function skipWithoutMount(): boolean {
  const folder = Deno.makeTempDirSync({ prefix: "trilog-mount-" });
  const args = ["-c", 'mount -t tmpfs tmpfs "$0" && umount "$0"', folder];
  const canMount = Deno.build.os === "linux" &&
    new Deno.Command("/bin/sh", { args }).outputSync().success;
  Deno.removeSync(folder);
  return skipIf(!canMount, "this user cannot mount a file system");
}

/** Skips tests that read data of other projects, which is not part of this repository. */
export function skipWithoutData(...paths: readonly string[]): boolean {
  const missing = paths.filter((path) => !existsSync(path));
  for (const path of missing) reasons.add(`missing data of other projects: ${relative(".", path)}`);
  return missing.length > 0;
}

/** Returns the reasons that have been recorded since the last call. */
export function takeReasons(): string[] {
  const taken = [...reasons];
  reasons.clear();
  return taken;
}
