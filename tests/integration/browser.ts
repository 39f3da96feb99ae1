/** This module opens trilog's pages in a real browser. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { TIMEOUT_MS } from "../../tools/harness/harness.ts";
import { skipIf } from "../../tools/harness/skipping.ts";
import {
  type AxeResults,
  type Browser,
  type BrowserContext,
  type Page,
  requirePackage,
} from "../support/packages.ts";

const axe = requirePackage("axe-core");
const { chromium, firefox } = requirePackage("playwright-core");

/** The path of a stock Firefox that replaces Chromium. Playwright drives it with WebDriver BiDi. */
const FIREFOX = Deno.env.get("TRILOG_FIREFOX");

/** Returns whether a step must be skipped because the driver cannot do it in Firefox, and reports that. */
export function skipInFirefox(step: string): boolean {
  const reason = `not in Firefox: ${step}`;
  if (FIREFOX) console.log(`skipped, ${reason}`);
  return skipIf(Boolean(FIREFOX), reason);
}

/** An expression for the number of pixels by which a page is wider than its window. */
export const HORIZONTAL_OVERFLOW =
  "document.documentElement.scrollWidth - document.documentElement.clientWidth";

/** Launches a browser, which `await using` closes. */
export function launch(path: string): Promise<Browser> {
  if (FIREFOX) return launchFirefox(FIREFOX);
  // Chromium's sandbox does not start for the root user, which is common in containers.
  const args = Deno.uid() === 0 ? ["--no-sandbox"] : [];
  // Drawing without a GPU is cheaper than emulating one.
  args.push("--disable-gpu");
  // It creates a socket in TMPDIR, and nested workspaces exceed the limit on a socket's path.
  const env = { ...Deno.env.toObject(), TMPDIR: "/tmp", TRILOG_CHROMIUM: path };
  return chromium.launch({ executablePath: join(import.meta.dirname!, "chromium.sh"), args, env });
}

/** Playwright sets the colour scheme of every context with a command that Firefox 153 lacks. */
async function launchFirefox(executablePath: string): Promise<Browser> {
  const browser = await firefox.launch({ channel: "moz-firefox", executablePath });
  const session = browser._connection.toImpl(browser)._browserSession;
  const send = session.send.bind(session);
  session.send = (method: string, parameters: object) =>
    method === "emulation.setMediaFeaturesOverride" ? Promise.resolve() : send(method, parameters);
  return browser;
}

/** Collects the errors of a page, including violations of its content security policy. */
export function collectErrors(page: Page): readonly string[] {
  const pageErrors: string[] = [];
  page.on("pageerror", (error) => pageErrors.push(error.message));
  page.on("console", (message) => {
    if (message.type() === "error" || message.type() === "warning") pageErrors.push(message.text());
  });
  return pageErrors;
}

export async function openPage(context: BrowserContext, url: string) {
  const page = await context.newPage();
  page.setDefaultTimeout(2 * TIMEOUT_MS);
  const errors = collectErrors(page);
  await page.goto(url);
  return { page, errors };
}

/** The number of attempts. A live page may be dimmed briefly when its updates are late. */
const MAX_ATTEMPTS = 3;

/** Fails if axe-core finds serious problems with contrast, names, roles or keyboard access. */
export async function assertAccessible(page: Page, what: string): Promise<void> {
  // Disable animations, because colours have too little contrast while they fade.
  await page.emulateMedia({ reducedMotion: "reduce" });
  // Scripts that the debugger evaluates are exempt from the page's content security policy.
  if (!await page.evaluate("'axe' in globalThis")) await page.evaluate(axe.source);
  let findings = await seriousFindings(page);
  for (let attempt = 1; attempt < MAX_ATTEMPTS && findings.length > 0; attempt += 1) {
    await page.waitForSelector("main.lost", { state: "detached" });
    findings = await seriousFindings(page);
  }
  assertEquals(findings, [], what);
}

async function seriousFindings(page: Page): Promise<string[]> {
  // Describing and transferring the elements that pass would cost more than checking them.
  const violations = await page.evaluate<AxeResults["violations"]>(
    "axe.run(document, { resultTypes: ['violations'] }).then(({ violations }) => violations)",
  );
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html.slice(0, 160)}`));
}
