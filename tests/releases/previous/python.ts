/**
 * This module runs those Python tests of the release that use it as applications do, with real
 * processes. Its other files are left out, because some of their tests assert private names, or wait
 * for ever for the behaviour of an old default. The tests run like a page, in a network of their own.
 */

import { canRun, runScript } from "../../integration/docs/run.ts";
import { scriptOf } from "../../integration/docs/script.ts";
import { PREVIOUS_COMMIT, sourcesOf } from "../builds.ts";
import type { Check, Outcome } from "./check.ts";
import { type Age, librariesOf } from "./release.ts";

const FILES = ["test_applications.py", "test_command.py", "test_pool.py"];
const TIMEOUT_MS = 1_800_000;

async function runSession(files: readonly string[], age: Age): Promise<Outcome> {
  const flags = "-q --tb=short -p no:cacheprovider -o pythonpath=tests";
  const script = scriptOf([
    "```sh",
    `cd '${await sourcesOf(PREVIOUS_COMMIT)}/python'`,
    'export TRILOG_BINARY="$(command -v trilog)"',
    "export TRILOG_TEST_ADDRESSES=127.0.0.1:9101,127.0.0.1:9102,127.0.0.1:9103",
    `python3 -m pytest ${flags} ${files.map((file) => `tests/${file}`).join(" ")}`,
    "```",
  ].join("\n"));
  if (!canRun(script)) return { state: "skipped", details: [] };
  const libraries = await librariesOf(age);
  const failure = await runScript(script, { timeoutMs: TIMEOUT_MS, libraries });
  if (failure === null) return { state: "passed", details: [] };
  return { state: "failed", details: [failure] };
}

export const python = {
  files: (): Promise<string[]> => Promise.resolve(FILES),

  checks(files: readonly string[], age: Age): Check[] {
    return [{ name: `${files.join(", ")}, ${age} library`, run: () => runSession(files, age) }];
  },
};
