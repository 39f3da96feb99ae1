/** These tests check that the lab's page is a single file that loads no other resources. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { createHash } from "node:crypto";
import { embedded } from "../../../lib/course/grade/deno_embed.ts";
import { bundlePage } from "../../../lib/course/lab/deno_page.ts";
import { pageHtml } from "../../../lib/course/lab/page_html.ts";

Deno.test("the lab imports no module that is unavailable in a browser", async () => {
  const { script } = await bundlePage();
  assertEquals(script.match(/["']node:[a-z/]+["']/g) ?? [], []);
});

const PARTS = { script: "1 < 2; '</script>'", style: "p{}", licences: "<MIT>" };

Deno.test("the page's policy allows its own script and style, and no connection", async () => {
  const page = await pageHtml(PARTS);
  const hashOf = (element: RegExp) =>
    `'sha256-${createHash("sha256").update(element.exec(page)![1]).digest("base64")}'`;
  assertEquals(/Content-Security-Policy" content="(.*?)"/.exec(page)![1].split("; "), [
    "default-src 'none'",
    `script-src ${hashOf(/<script type="module">(.*)<\/script>/)}`,
    `style-src ${hashOf(/<style>(.*)<\/style>/)}`,
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
  ]);
});

Deno.test("markup in the script or the licences stays text", async () => {
  const page = await pageHtml(PARTS);
  assertEquals(page.match(/<\/script>/g)?.length, 1);
  assertStringIncludes(page, "&lt;MIT&gt;");
});

const PROGRAM = 'var page = "@LAB_PAGE@"; if (page.startsWith("@LAB")) bundle();';

Deno.test("a page that is embedded in the program keeps its quotes and backslashes", () => {
  const page = { script: 'say("\\n")', style: "" };
  const [, text] = /^var page = (".*"); if/.exec(embedded(PROGRAM, "@LAB_PAGE@", page))!;
  assertEquals(JSON.parse(JSON.parse(text)), page);
});

Deno.test("a program must have exactly one placeholder for the page", () => {
  for (const program of ["", PROGRAM + PROGRAM]) {
    assertThrows(() => embedded(program, "@LAB_PAGE@", PARTS), Error, "@LAB_PAGE@");
  }
});
