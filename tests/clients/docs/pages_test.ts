/** These tests run every command and program of the manual, two pages at a time. */

import { allPages, readPage } from "./page.ts";
import { canRun, runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

const pages = allPages().map((page) => ({ page, script: scriptOf(readPage(page)) }))
  .filter(({ script }) => script !== "");
const runnable = pages.filter(({ script }) => canRun(script));
const failures = new Map<number, Promise<string | null>>();

function failureOf(at: number): Promise<string | null> {
  return failures.getOrInsertComputed(at, () => runScript(runnable[at].script).catch(String));
}

for (const entry of pages) {
  const at = runnable.indexOf(entry);
  Deno.test(`${entry.page} works as it is written`, { ignore: at < 0 }, async () => {
    // Deno runs one test at a time, so the next page starts ahead of its test. If the previous page
    // has not run, a filter is in use, and the next one may not be wanted.
    if (failures.has(at - 1) && at + 1 < runnable.length) void failureOf(at + 1);
    const failure = await failureOf(at);
    if (failure !== null) throw new Error(`${entry.page}, ${failure}`);
  });
}
