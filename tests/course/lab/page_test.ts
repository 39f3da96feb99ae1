/** These tests check that the lab's page is a single file that loads no other resources. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { embedded } from "../../../lib/course/grade/deno_embed.ts";
import { bundlePage } from "../../../lib/course/lab/deno_page.ts";
import { pageHtml } from "../../../lib/course/lab/page_html.ts";

Deno.test("the lab imports no module that is unavailable in a browser", async () => {
  const { script } = await bundlePage();
  assertEquals(script.match(/["']node:[a-z/]+["']/g) ?? [], []);
});

Deno.test("the page's policy allows its own script and style, and no connection", async () => {
  const page = await pageHtml({ script: "1 < 2; '</script>'", style: "p{}", licences: "<MIT>" });
  assertMatch(page, /default-src 'none'; script-src 'sha256-[\w+/=]+'; style-src 'sha256-/);
  assertEquals(page.match(/<\/script>/g)?.length, 1, "the script ends where it is to end");
  assert(page.includes("&lt;MIT&gt;"));
});

Deno.test("the program has exactly one placeholder for the page", () => {
  const program = 'var page = "@LAB_PAGE@"; if (page.startsWith("@LAB")) bundle();';
  const page = { script: 'say("\\n")', style: "" };
  const [, text] = /^var page = (".*"); if/.exec(embedded(program, "@LAB_PAGE@", page))!;
  assertEquals(JSON.parse(JSON.parse(text)), page);
});
