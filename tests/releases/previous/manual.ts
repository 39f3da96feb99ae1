/** This module runs the pages of the release's manual, each with its expected differences. */

import { patternOfOutput } from "../../integration/docs/expected_output.ts";
import { partsOf } from "../../../tools/harness/manual_page.ts";
import { canRun, runScript, usesLibraries } from "../../integration/docs/run.ts";
import { commandsOf, scriptOf } from "../../integration/docs/script.ts";
import { PREVIOUS_COMMIT, sourcesOf } from "../builds.ts";
import type { Check, Outcome } from "./check.ts";
import { PAGE_DIFFERENCES, type PageDifference } from "./page_differences.ts";
import { type Age, importReleased, librariesOf } from "./release.ts";

/** Returns the output that a page shows for the last command at or above a line. */
function outputAt(markdown: string, line: number): string[] {
  const block = partsOf(markdown).findLast((part) => part.line < line);
  if (block?.kind !== "block") throw new Error(`Cannot change line ${line}: it is in no block`);
  return commandsOf(block).findLast((command) => command.line <= line)!.output;
}

/**
 * Returns the page with one difference applied, so that its later steps still run. A new
 * output must not match the release's, or the page would also pass without the difference.
 */
function withDifference(markdown: string, { line, was, is, isStep }: PageDifference): string {
  const lines = markdown.split("\n");
  const [above, rest] = [lines.slice(0, line - 1), lines.slice(line - 1).join("\n")];
  const at = rest.indexOf(was);
  if (at < 0 || at > lines[line - 1].length) {
    throw new Error(`Cannot change line ${line}: it does not have the text ${was}`);
  }
  const changed = [...above, rest.replace(was, () => is)].join("\n");
  if (isStep) return changed;
  const pattern = new RegExp(`^${patternOfOutput(outputAt(changed, line))}$`);
  if (pattern.test(`${outputAt(markdown, line).join("\n")}\n`)) {
    throw new Error(`Cannot change line ${line}: the new output also matches the old one`);
  }
  return changed;
}

/** The scripts that drive a browser belong to the manual too, unless a step names another checkout. */
async function browserFunction(): Promise<string> {
  const sources = await sourcesOf(PREVIOUS_COMMIT);
  return `in_browser() { (cd "\${2:-${sources}}" && deno run -A --no-check "tests/integration/docs/$1"); }`;
}

async function runPage(page: string, age: Age): Promise<Outcome> {
  const { readPage } = await importReleased("tools/harness/manual_page.ts");
  const differences = PAGE_DIFFERENCES
    .filter((one) => one.page === page && (one.library ?? age) === age)
    .toSorted((one, other) => one.line - other.line);
  // A change can move the lines below it, so the last one comes first.
  const steps = scriptOf(differences.reduceRight(withDifference, readPage(page)));
  // The example programs belong to the manual, whichever libraries they use.
  const copiesExamples = steps.includes('"$REPOSITORY"/docs/');
  const script = [
    ...copiesExamples ? [`REPOSITORY='${await sourcesOf(PREVIOUS_COMMIT)}'`] : [],
    ...steps.includes("in_browser ") ? [await browserFunction()] : [],
    steps,
  ].join("\n");
  if (!canRun(script)) return { state: "skipped", details: [] };
  const failure = await runScript(script, { libraries: await librariesOf(age) });
  const notes = differences.map(({ line, change }) => `expected, line ${line}: ${change}`);
  if (failure === null) return { state: "passed", details: notes };
  return { state: "failed", details: [...notes, failure] };
}

export const manual = {
  /** A page that uses no library runs only once, with the old ones. */
  async files(age: Age): Promise<string[]> {
    const { allPages, readPage } = await importReleased("tools/harness/manual_page.ts");
    return allPages().filter((page: string) => {
      const script = scriptOf(readPage(page));
      return age === "old" ? script !== "" : usesLibraries(script);
    });
  },

  checks(pages: readonly string[], age: Age): Check[] {
    return pages.map((page) => ({
      name: `${page}, ${age} libraries`,
      run: () => runPage(page, age),
    }));
  },
};
