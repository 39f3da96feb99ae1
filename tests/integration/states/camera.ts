/**
 * This module takes four screenshots of a page, in the light and dark themes at desktop and phone
 * sizes.
 */

import { join } from "@std/path";
import type { Browser, Page } from "../../support/packages.ts";
import { collectErrors, HORIZONTAL_OVERFLOW } from "../browser.ts";

const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } } as const;
const THEMES = ["light", "dark"] as const;
const TIMEOUT_MS = 40_000;
/** The duration of the animation that moves the nodes of a partitioned network apart. */
const DRIFT_MS = 700;
const DRAWN = "new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))";

export class Camera {
  /** The errors that pages reported, and the pages that are wider than their window. */
  readonly faults: string[] = [];
  private readonly pageErrors = new Map<Page, readonly string[]>();

  constructor(private readonly browser: Browser, private readonly folder: string) {}

  async open(url: string): Promise<Page> {
    const page = await this.browser.newPage({ viewport: SIZES.wide });
    page.setDefaultTimeout(TIMEOUT_MS);
    this.pageErrors.set(page, collectErrors(page));
    await page.goto(url);
    return page;
  }

  /** Waits for the selector `ready`, scrolls `shown` into view, and takes the screenshots. */
  async shoot(page: Page, name: string, ready: string, shown: string | null = null): Promise<void> {
    await page.waitForSelector(ready);
    await page.waitForTimeout(DRIFT_MS);
    for (const [size, viewport] of Object.entries(SIZES)) {
      await page.setViewportSize(viewport);
      await page.evaluate(DRAWN);
      if (shown === null) await page.evaluate("scrollTo(0, 0)");
      else await page.locator(shown).first().evaluate((part) => part.scrollIntoView());
      if (await page.evaluate(HORIZONTAL_OVERFLOW) !== 0) {
        this.faults.push(`${name} is too wide: ${size}`);
      }
      for (const colorScheme of THEMES) {
        await page.emulateMedia({ colorScheme });
        const path = join(this.folder, `${name}-${size}-${colorScheme}.png`);
        await page.screenshot({ path, animations: "disabled" });
      }
    }
    await page.setViewportSize(SIZES.wide);
    // Ignore failed requests, which are expected when a server has been killed.
    const relevantErrors = this.pageErrors.get(page)!.filter((text) =>
      !text.startsWith("Failed to load")
    );
    this.faults.push(...relevantErrors.map((text) => `${name}: ${text}`));
    console.log(name);
  }

  /**
   * Records that a page did not reach the expected state, together with the text that it shows
   * instead.
   */
  async recordFailure(part: string, thrown: Error): Promise<void> {
    const [page, pageErrors = []] = [...this.pageErrors].at(-1) ?? [];
    const output = await page?.innerText("body");
    this.faults.push(...pageErrors);
    this.faults.push(`${part}: ${thrown.message}\n${output?.slice(0, 1_500) ?? ""}`);
  }
}

/** Writes an index page with one row of screenshots per state, and returns its path. */
export function writeIndex(folder: string): string {
  const files = [...Deno.readDirSync(folder)].map(({ name }) => name)
    .filter((name) => name.endsWith(".png")).sort();
  const states = Map.groupBy(files, (file) => file.replace(/-\w+-\w+\.png$/, ""));
  const rows = [...states].map(([state, relevantErrors]) => {
    const pictures = relevantErrors.map((file) =>
      `<a href="${file}"><img height="300" src="${file}"></a>`
    );
    return `<h2>${state}</h2>${pictures.join(" ")}`;
  });
  const path = join(folder, "index.html");
  Deno.writeTextFileSync(path, `<!doctype html><title>States</title>${rows.join("\n")}`);
  return path;
}
