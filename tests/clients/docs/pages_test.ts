/** These tests run every command and program of the manual, page by page. */

import { allPages, readPage } from "./page.ts";
import { canRun, runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

for (const page of allPages()) {
  const script = scriptOf(readPage(page));
  if (script === "") continue;
  Deno.test(`${page} works as it is written`, { ignore: !canRun(script) }, async () => {
    const failure = await runScript(script);
    if (failure !== null) throw new Error(`${page}, ${failure}`);
  });
}
