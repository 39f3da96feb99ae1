/**
 * These tests run every command and program of the manual. The runner imports this module once for
 * each page, which it names in the query of the URL.
 */

import { pagesWithSteps } from "../../runner/manual_pages.ts";
import { readPage } from "../../../tools/harness/manual_page.ts";
import { canRun, runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

const chosen = new URL(import.meta.url).searchParams.get("page");

for (const page of chosen === null ? pagesWithSteps() : [chosen]) {
  const script = scriptOf(readPage(page));
  Deno.test(`${page} works as it is written`, { ignore: !canRun(script) }, async () => {
    const failure = await runScript(script);
    if (failure !== null) throw new Error(`${page}, ${failure}`);
  });
}
