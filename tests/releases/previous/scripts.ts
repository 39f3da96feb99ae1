/**
 * This module runs programs of the release that depend on calls whose behaviour has changed since.
 * They run with the release's libraries too, which shows that they are valid programs of it.
 */

import { readPage } from "../../../tools/harness/manual_page.ts";
import { canRun, runScript } from "../../integration/docs/run.ts";
import { scriptOf } from "../../integration/docs/script.ts";
import type { Check, Outcome } from "./check.ts";
import { type Age, librariesOf } from "./release.ts";

const PAGES = ["raft_member", "replaced_job", "slow_link"]
  .map((name) => `tests/releases/scripts/${name}.md`);

async function runPage(page: string, age: Age): Promise<Outcome> {
  const script = scriptOf(readPage(page));
  if (!canRun(script)) return { state: "skipped", details: [] };
  const failure = await runScript(script, { libraries: await librariesOf(age) });
  if (failure === null) return { state: "passed", details: [] };
  return { state: "failed", details: [failure] };
}

export const scripts = {
  files: (): Promise<string[]> => Promise.resolve(PAGES),

  checks(pages: readonly string[], age: Age): Check[] {
    return pages.map((page) => ({
      name: `${page}, ${age} libraries`,
      run: () => runPage(page, age),
    }));
  },
};
