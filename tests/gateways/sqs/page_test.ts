/**
 * These tests compare docs/sqs.md with what a server answers, and its examples with the programs
 * that `deno task suite sqs` runs.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { limits } from "../../../lib/base/limits.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { readReadmeTable } from "../../../tools/harness/readme_table.ts";
import { SHAPES } from "../../../lib/gateways/sqs/shapes.ts";

const PAGE = join(import.meta.dirname!, "../../../docs/sqs.md");

Deno.test("sqs: the guide lists every action and states the server's limits", () => {
  const listed = readReadmeTable("actions", PAGE).map(([action]) => action.replaceAll("`", ""));
  assertEquals(listed, Object.keys(SHAPES));
  const page = Deno.readTextFileSync(PAGE).replace(/\s+/g, " ");
  const { sqsBodyBytes, httpConnections, httpConnectionsOfOthers } = limits;
  const [total, perAddress] = [httpConnections, httpConnections - httpConnectionsOfOthers]
    .map((count) => count.toLocaleString("en"));
  assertStringIncludes(page, `a request ${sqsBodyBytes / 2 ** 20} MiB`);
  assertStringIncludes(
    page,
    `${total} HTTP connections, of which one address may use ${perAddress}`,
  );
});

function withoutIndents(code: string): string {
  return code.replaceAll(/^ +/gm, "");
}

Deno.test("sqs: each framework's example consists of lines of the program that is run", () => {
  const frameworks = readPage("docs/sqs.md").split(/^## /m)
    .find((section) => section.startsWith("Job frameworks"))!;
  const sections = frameworks.split(/^### /m).slice(1);
  assertEquals(sections.length, 5);
  for (const section of sections) {
    const [, path] = /\[Program\]\(\.\.\/(.+?)\)/.exec(section)!;
    const examples = partsOf(section)
      .filter((part) => part.kind === "block" && "tested by" in part.annotations);
    assert(examples.length > 0, `the section of ${path} has no example`);
    let rest = `\n${withoutIndents(readPage(path))}`;
    // The comment `// ...` stands for omitted lines.
    for (const lines of examples.flatMap(({ text }) => withoutIndents(text).split("// ...\n"))) {
      assertStringIncludes(rest, `\n${lines}`);
      rest = rest.slice(rest.indexOf(`\n${lines}`) + lines.length);
    }
  }
});
