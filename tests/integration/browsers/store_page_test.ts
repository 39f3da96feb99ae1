/** This test uses the Store page of a real server in a real browser. */

import { assertEquals } from "@std/assert";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { assertAccessible, HORIZONTAL_OVERFLOW, launch, openPage } from "../browser.ts";
import { MARKUP, serverWithStore } from "./demo_store.ts";

const path = findChromium();

skippedIf(path === null).test(
  "the Store page shows locks and keys as text, and is accessible",
  async (harness) => {
    const { url, fill } = await serverWithStore(harness);
    await fill();
    await using browser = await launch(path!);
    for (const [colorScheme, width] of [["light", 1280], ["dark", 380]] as const) {
      const context = await browser.newContext({ colorScheme, viewport: { width, height: 800 } });
      const { page, errors } = await openPage(context, url);
      await page.click(".job:has-text('kkkk') button");
      await page.waitForSelector("text=Show all 1,048,576 characters");
      const locks = await page.locator(".locks tbody th").allTextContents();
      assertEquals(locks, [MARKUP, "nightly-report"]);
      assertEquals(await page.locator("main img").count(), 0);
      assertEquals(await page.evaluate(HORIZONTAL_OVERFLOW), 0);
      await assertAccessible(page, colorScheme);
      await page.click(".folder :text-is('app/')");
      await page.waitForSelector(".job:has-text('mode') .preview:text-is('on')");
      assertEquals(errors, []);
      await context.close();
    }
  },
);
