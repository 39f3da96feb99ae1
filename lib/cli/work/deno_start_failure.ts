/**
 * This module explains why the command of `trilog work` could not be started. The operating system
 * reports a missing interpreter in the same way as a missing program.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";
import { isWorkingDirectoryForbidden } from "../../base/platform/deno_child_directory.ts";
import { SHELL_PREFIX } from "../../base/platform/shells.ts";
import { visible } from "../../base/text/visible.ts";

/** Kernels read at most this much of a script's first line. */
const FIRST_LINE_BYTES = 256;

/** Returns the reason that `program` could not be started. `thrown` is the runtime's error. */
export function startFailureReason(program: string, thrown: unknown): string {
  if (/^[^/]+\//.test(program) && isWorkingDirectoryForbidden()) {
    return "this user may not enter the working directory. Change to another one";
  }
  if (!SYSTEM_HAS.shebangs && firstLineOf(program) !== null && !/\.(exe|bat|cmd)$/i.test(program)) {
    return "it is not an executable file. If it is a script, name its interpreter before it";
  }
  if (SYSTEM_HAS.shebangs && thrown instanceof Deno.errors.PermissionDenied) {
    return "it is not an executable file. If it is a script, run chmod +x on it";
  }
  if (!(thrown instanceof Deno.errors.NotFound)) {
    return thrown instanceof Error ? thrown.message : String(thrown);
  }
  const firstLine = firstLineOf(program);
  const missing = "there is no such program";
  if (firstLine !== null && !program.includes("/")) {
    return `${missing} in PATH. Write ./${program} for the file in this directory`;
  }
  if (firstLine?.startsWith("#!")) {
    if (firstLine.endsWith("\r")) return "its lines end with CRLF. Save it with LF line endings";
    return `its interpreter ${visible(firstLine.slice(2).trim().split(/\s/)[0])} does not exist`;
  }
  return /\s/.test(program)
    ? `${missing}. Give its arguments as separate words, or use ${SHELL_PREFIX}`
    : missing;
}

/** Returns the first line of a regular file, or null if there is no such file to read. */
function firstLineOf(path: string): string | null {
  try {
    if (!Deno.statSync(path).isFile) return null;
    using file = Deno.openSync(path);
    const bytes = new Uint8Array(FIRST_LINE_BYTES);
    return displayText(bytes.subarray(0, file.readSync(bytes) ?? 0)).split("\n")[0];
  } catch {
    return null;
  }
}
