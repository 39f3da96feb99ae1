/** This module finds the installed Python, and writes the command that runs a submission in it. */

import { runTool } from "../deno_tools.ts";
import { CannotRun } from "../language.ts";

const OLDEST_MINOR_VERSION = 15;
const INSTALL = `install Python 3.${OLDEST_MINOR_VERSION} or later from https://www.python.org`;
const CANDIDATES = [["python3"], ["python"], ["py", "-3"]];
/**
 * The name on the PATH may be a launcher, whose own process the grader would measure and kill, so
 * the probe prints the real program.
 */
const PROBE = "import json, sys; print(json.dumps([sys.version_info[0], sys.version_info[1], " +
  "getattr(sys, '_base_executable', sys.executable)]))";

export interface Command {
  readonly words: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** Returns the path of the interpreter. Throws `CannotRun`. */
export async function findPython(cwd: string): Promise<string> {
  let problem = "python3 is not on the PATH";
  for (const words of CANDIDATES) {
    const output = await runTool([...words, "-S", "-c", PROBE], { cwd });
    if (!output?.success) continue;
    const [major, minor, path] = JSON.parse(output.stdout);
    if (major === 3 && minor >= OLDEST_MINOR_VERSION) return path;
    if (major === 3) problem = `Python 3.${minor} is too old`;
  }
  throw new CannotRun(`${problem}; ${INSTALL}`);
}

/** Returns the command that runs the submission, and starts the player beside it. */
export function pythonCommand(
  python: string,
  paths: { readonly support: string; readonly folder: string; readonly entry: string },
  player: Command,
): Command {
  return {
    // Without site packages, a submission that passes on one machine imports on every other.
    words: [python, "-S", "-m", "trilog_guest", paths.folder, paths.entry, JSON.stringify(player)],
    env: {
      PYTHONPATH: paths.support,
      PYTHONHASHSEED: "0",
      // An empty value switches off what the user may have set.
      PYTHONASYNCIODEBUG: "",
      PYTHONDEVMODE: "",
      PYTHONDONTWRITEBYTECODE: "",
      PYTHONOPTIMIZE: "",
    },
  };
}
