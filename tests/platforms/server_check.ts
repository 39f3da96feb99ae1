/** This check runs the README's first command, unless that would touch the user's own server. */

import { assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, ROOT, skippedIf } from "../../tools/harness/harness.ts";
import { isFree } from "../../tools/harness/ports.ts";
import { skipIf } from "../../tools/harness/skipping.ts";

const PORT = 9001;
const DATA = join(ROOT, "trilog-data");
/** The first start compiles the sources. */
const START_MS = 180_000;

const isInUse = skipIf(!isFree(PORT) || existsSync(DATA), `port ${PORT} or ${DATA} is in use`);

skippedIf(isInUse).test("deno task server serves the dashboard and a client", async (harness) => {
  const server = harness.startCommand(Deno.execPath(), "task", "--cwd", ROOT, "server");
  try {
    await server.line("stderr", /registered/, { timeoutMs: START_MS });
    const page = await fetch(`http://127.0.0.1:${PORT}/`, { headers: { accept: "text/html" } });
    assertStringIncludes(await page.text(), "<title>");
    assertStringIncludes(await harness.runOk(["topic", "create", "t"]), "created topic t");
  } finally {
    await server.terminate();
    await eventually("the removal of the data", () => {
      if (existsSync(DATA)) Deno.removeSync(DATA, { recursive: true });
      return true;
    });
  }
});
