/** This module uses the built site in a browser, as its readers do. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { OUTPUT } from "../../../tools/site/build.ts";
import type { Browser, Page } from "../../support/packages.ts";
import { collectErrors, HORIZONTAL_OVERFLOW } from "../browser.ts";

export const WIDTHS = { desktop: 1440, phone: 390 };

export class Reader {
  private readonly errors: readonly string[];
  private readonly foreignRequests: string[] = [];

  private constructor(readonly page: Page, readonly site: string) {
    this.errors = collectErrors(page);
  }

  static async open(
    browser: Browser,
    site: string,
    width: number,
  ): Promise<Reader> {
    const context = await browser.newContext({
      viewport: { width, height: 900 },
      reducedMotion: "reduce",
    });
    context.setDefaultTimeout(60_000);
    const reader = new Reader(await context.newPage(), site);
    await context.route((url) => !url.href.startsWith(site), (route) => {
      reader.foreignRequests.push(route.request().url());
      return route.abort();
    });
    return reader;
  }

  /** Loads a page, and waits until its scripts respond. */
  async visit(location: string): Promise<void> {
    await this.page.goto(this.site + location);
    await this.page.waitForFunction(
      "document.querySelector('#app').__vue_app__ !== undefined",
    );
  }

  /** Leaves the search open, and returns the locations of its first three results. */
  async search(question: string): Promise<string[]> {
    const { page } = this;
    if (!await page.isVisible("#localsearch-input")) {
      await page.click("#local-search button");
    }
    await page.fill("#localsearch-input", "");
    await page.waitForSelector("a.result", { state: "detached" });
    await page.fill("#localsearch-input", question);
    await page.waitForSelector("a.result");
    const links = await page.evaluate<string[]>(
      "[...document.querySelectorAll('a.result')].map((link) => link.href)",
    );
    return links.slice(0, 3).map((link) => link.slice(this.site.length));
  }

  async chooseTab(language: string): Promise<void> {
    await this.page.getByRole("tab", { name: language }).first().click();
  }

  /** Checks that every group of the page shows this language, and no other. */
  async assertLanguage(language: string): Promise<void> {
    await this.page.getByRole("tab", { name: language, selected: true }).first()
      .waitFor();
    const groups = await this.page.locator(".tabs").count();
    const shown = await this.page.evaluate<string[]>(
      "[...document.querySelectorAll('[role=tabpanel]')]" +
        ".filter((panel) => panel.checkVisibility()).map((panel) => panel.ariaLabel)",
    );
    assertEquals(shown, Array(groups).fill(language));
  }

  async assertHeading(text: string): Promise<void> {
    await this.page.getByRole("heading", { level: 1, name: text }).waitFor();
    assertStringIncludes(await this.page.title(), text);
  }

  /** Checks that the page fits its window, and saves a screenshot. */
  async inspect(name: string): Promise<void> {
    assert(
      await this.page.evaluate<number>(HORIZONTAL_OVERFLOW) <= 0,
      `${name} is too wide`,
    );
    await this.page.screenshot({
      path: join(OUTPUT, "../screenshots", `${name}.png`),
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.context().close();
    assertEquals(this.foreignRequests, [], "requests outside the site");
    assertEquals(this.errors, []);
  }
}
