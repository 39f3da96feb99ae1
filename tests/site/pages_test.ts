/** These tests check how the site is made from the manual, without building it. */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { brokenLinks } from "../../tools/site/broken_links.ts";
import { locationOf } from "../../tools/site/locations.ts";
import { siteMarkdown } from "../../tools/site/markdown.ts";
import { menus } from "../../tools/site/menu.ts";
import { siteContents } from "../../tools/site/pages.ts";
import { readPage } from "../../tools/harness/manual_page.ts";

const converted = (...lines: string[]) =>
  siteMarkdown("docs/jobs/page.md", lines.join("\n"), locationOf);

Deno.test("every page of the manual can be shown, and is in a menu", () => {
  const { pages, files } = siteContents();
  assertStringIncludes(
    pages.get("/course/index.html")!,
    'data-languages="TypeScript Python Go"',
  );
  assertStringIncludes(
    files.get("/source/cmd.html") as string,
    'href="cmd/atm.ts.html"',
  );
  assert(files.has("/source/cmd/atm.ts.html"));
  assertEquals(menus()["/"][0].items![0], {
    text: "Install",
    link: "/operations/install.html",
  });
});

Deno.test("links lead to the site's pages, and code stays as it is", () => {
  assertEquals(
    converted(
      "[a](README.md#b) [`c`](../../.ci/run) [d](https://e.example/f) `g](h)`<!-- i -->",
    ),
    "[a](/jobs/index.html#b) [`c`](/source/dot-ci/run.html) [d](https://e.example/f) `g](h)`",
  );
  const block = "```js\na[b](c) <!-- d -->\n```";
  assertEquals(converted(block), block);
});

Deno.test("a group of tabs that is incomplete or names another language is refused", () => {
  const tab = (language: string) => `<!-- tab: ${language} -->`;
  const end = "<!-- tabs: end -->";
  assertStringIncludes(
    converted(tab("Python"), tab("Go"), end),
    'data-languages="Python Go"',
  );
  assertThrows(
    () => converted(tab("Python"), tab("Go")),
    Error,
    "complete group",
  );
  assertThrows(() => converted(end), Error, "complete group");
  for (const others of [[], ["Python"], ["Rust"]]) {
    assertThrows(
      () => converted(tab("Python"), ...others.map(tab), end),
      Error,
      "each once",
    );
  }
});

Deno.test("a missing file or anchor, and a file of another host, are broken links", () => {
  const good = ["b.html#c", "/base/", "#top", "https://other.example/"];
  const bad = ["c.html", "b.html#d", "/b.html"];
  const folder = Deno.makeTempDirSync();
  try {
    const links = [...good, ...bad].map((link) => `<a class="x" href="${link}">`).join("");
    const image = '<img id="top" src="https://other.example/a.png">';
    Deno.writeTextFileSync(join(folder, "index.html"), links + image);
    Deno.writeTextFileSync(join(folder, "b.html"), '<h2 id="c">');
    assertEquals(brokenLinks(folder, "/base/"), [
      "/base/index.html: c.html (no such file)",
      "/base/index.html: b.html#d (no such anchor)",
      "/base/index.html: /b.html (no such file)",
      "/base/index.html: https://other.example/a.png (another host)",
    ]);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});

Deno.test("the site's lock file pins each package by its hash, and names no registry", () => {
  const { "": _root, ...packages } = JSON.parse(readPage("site/package-lock.json")).packages;
  for (const [name, entry] of Object.entries<object>(packages)) {
    assert("integrity" in entry && !("resolved" in entry), name);
  }
  assert(!readPage("deno.lock").includes("vitepress"));
});
