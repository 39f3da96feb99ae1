/** A real browser on the pages of trilog. */

import { assertEquals } from "@std/assert";
import axe, { type AxeResults } from "axe-core";
import { type Browser, type BrowserContext, chromium, type Page } from "playwright-core";
import { PATIENCE_MS } from "../e2e/harness.ts";

/** By how much a page is wider than its window. */
export const OVERHANG =
  "document.documentElement.scrollWidth - document.documentElement.clientWidth";

/** A browser that is closed by `await using`. */
export function launch(path: string): Promise<Browser> {
  // Chromium's own sandbox does not start for root, as in containers.
  const args = Deno.uid() === 0 ? ["--no-sandbox"] : [];
  return chromium.launch({ executablePath: path, args });
}

/** Collects what a page complains about: errors, and what its policy forbade. */
export function complaintsOf(page: Page): readonly string[] {
  const complaints: string[] = [];
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("console", (message) => {
    if (message.type() === "error" || message.type() === "warning") complaints.push(message.text());
  });
  return complaints;
}

export async function openPage(context: BrowserContext, url: string) {
  const page = await context.newPage();
  page.setDefaultTimeout(2 * PATIENCE_MS);
  const errors = complaintsOf(page);
  await page.goto(url);
  return { page, errors };
}

/** A live page may be dimmed for a moment, when its news are late. */
const LOOKS = 3;

/** Fails with the serious findings of axe-core: contrast, names, roles, keyboard. */
export async function assertAccessible(page: Page, what: string): Promise<void> {
  // Colours that fade have no contrast to speak of.
  await page.emulateMedia({ reducedMotion: "reduce" });
  // As scripts of the debugger, which the page's own policy does not concern.
  await page.evaluate(axe.source);
  let findings = await seriousFindings(page);
  for (let look = 1; look < LOOKS && findings.length > 0; look += 1) {
    await page.waitForSelector("main.lost", { state: "detached" });
    findings = await seriousFindings(page);
  }
  assertEquals(findings, [], what);
}

async function seriousFindings(page: Page): Promise<string[]> {
  const { violations } = await page.evaluate<AxeResults>("axe.run(document)");
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html.slice(0, 160)}`));
}
