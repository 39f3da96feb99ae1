/**
 * These tests check the manual without running it: every code block is run by a test or says why it
 * is not, every link leads somewhere, and every page is at most two clicks from the README.
 */

import { assertEquals } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { basename, join } from "node:path/posix";
import { patternOfOutput } from "../integration/docs/expected_output.ts";
import { isBroken, linksOf } from "../integration/docs/links.ts";
import {
  allPages,
  isExempt,
  partsOf,
  proseOf,
  readPage,
  ROOT,
} from "../../tools/harness/manual_page.ts";
import { PROGRAMS } from "../integration/docs/script.ts";
import { repositoryPath } from "../../tools/harness/repository.ts";

const SHELL = ["sh", "console"];
const DATA = ["text", "json", "yaml", "ini", "http", "mermaid", "properties"];
const REASONS_NOT_TO_RUN = /machine|Docker|Kubernetes|systemd|macOS|Windows|GitHub/;

/** Returns a description of each code block of a page that no test would run. */
function untestedBlocksOf(page: string, markdown: string): string[] {
  const parts = partsOf(markdown);
  return parts.flatMap((block, at) => {
    if (block.kind !== "block") return [];
    const { language, annotations, line } = block;
    const problem = (text: string) => [`${page}:${line}: ${text}`];
    const { "tested by": test, "not run": reason } = annotations;
    if (test !== undefined && !(existsSync(join(ROOT, test)) && readPage(test).includes(page))) {
      return problem(`${test} does not name this page`);
    }
    if (reason !== undefined && !REASONS_NOT_TO_RUN.test(reason)) return problem("it can be run");
    if (reason !== undefined && !/not\s+(been\s+)?run/.test(proseOf(markdown))) {
      return problem('the page does not say "not run"');
    }
    if (isExempt(block) || DATA.includes(language)) return [];
    const file = annotations.file ?? annotations.append;
    if (file !== undefined) {
      const name = basename(file).replace(/\.\w+$/, "");
      const isUsed = parts.some(({ text }, other) => other !== at && text.includes(name));
      return isUsed ? [] : problem(`nothing runs ${file}`);
    }
    const isRun = "program" in annotations ? language in PROGRAMS : SHELL.includes(language);
    return isRun ? [] : problem("the block lacks a language or an annotation");
  });
}

Deno.test("every code block of the manual is run by a test, or says why it is not", () => {
  assertEquals(allPages().flatMap((page) => untestedBlocksOf(page, readPage(page))), []);
});

Deno.test("a code block that no test would run is reported", () => {
  const count = (annotation: string, language: string) =>
    untestedBlocksOf("docs/none", `${annotation}\n\`\`\`${language}\nx\n\`\`\`\n`).length;
  assertEquals([count("", "sh"), count("", "json"), count("<!-- program -->", "js")], [0, 0, 0]);
  const annotations = ["", "<!-- file: a.js -->", "<!-- not run: Docker -->"];
  for (const annotation of [...annotations, "<!-- tested by: tests/runner/run.ts -->"]) {
    assertEquals(count(annotation, "js"), 1, annotation);
  }
});

/** Returns the lines of a page's shell blocks that have a comment. */
function commentedLinesOf(markdown: string): string[] {
  return partsOf(markdown)
    .filter((part) => part.kind === "block" && [...SHELL, "powershell"].includes(part.language))
    .flatMap(({ text }) => text.match(/^(.*[ \t])?#.*/gm) ?? []);
}

Deno.test("a newcomer's commands have no comments, which zsh and cmd.exe pass as arguments", () => {
  assertEquals(commentedLinesOf("```sh\n# a\nb # c\nd#e\n```\n"), ["# a", "b # c"]);
  assertEquals(
    ["README.md", "docs/operations/install.md"].map(readPage)
      .flatMap(
        commentedLinesOf,
      ),
    [],
  );
});

Deno.test("shown output matches other durations and times, but no other counts", () => {
  const pattern = new RegExp(`^${patternOfOutput(["10 sent  in 3ms at 2026-01-02T03:04:05Z"])}$`);
  assertEquals(pattern.test("10 sent in 1.2s at 2027-11-12T13:14:15.678Z\n"), true);
  assertEquals(pattern.test("11 sent in 3ms at 2026-01-02T03:04:05Z\n"), false);
});

Deno.test("every link in a Markdown file leads to a file and a heading that exist", () => {
  const others = ["lib", "tests", "tools"].flatMap((folder) => [
    ...walkSync(join(ROOT, folder), { exts: [".md"], skip: [/node_modules|vendor/] }),
  ]).map(({ path }) => repositoryPath(path));
  const broken = [...allPages(), "DESIGN.md", ...others].flatMap((page) =>
    linksOf(page).filter(isBroken).map(({ path, anchor = "" }) => `${page}: ${path}#${anchor}`)
  );
  assertEquals(broken, []);
});

Deno.test("every page of the manual is at most two clicks from the README", () => {
  const next = (pages: readonly string[]) =>
    pages.flatMap((page) => [page, ...linksOf(page).map(({ path }) => path)])
      .filter((path) => path.endsWith(".md") && existsSync(join(ROOT, path)));
  const reached = new Set(next(next(["README.md"])));
  // A part of a divided reference is one click further, behind its index.
  const indexOf = (page: string) => page.replace(/^(docs\/reference\/\w+)\/.*/, "$1.md");
  assertEquals(allPages().filter((page) => !reached.has(indexOf(page))), []);
});

Deno.test("every page and section that the source names exists", () => {
  const broken = ["lib", "python/src"]
    .flatMap((folder) => [...walkSync(join(ROOT, folder), { exts: [".ts", ".py"] })])
    .flatMap((
      { path },
    ) => [...Deno.readTextFileSync(path).matchAll(/see (docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)])
    .filter(([, path, anchor]) => isBroken({ path, anchor }));
  assertEquals(broken.map(([link]) => link), []);
});
