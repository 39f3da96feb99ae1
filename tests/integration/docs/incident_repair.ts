/** This script repairs the jobs of incident_test.ts in a real browser. */

import { assertEquals } from "@std/assert";
import { findChromium } from "../../../tools/harness/programs.ts";
import { assertAccessible, launch, openPage } from "../browser.ts";

await using browser = await launch(findChromium()!);
const context = await browser.newContext({ timezoneId: "UTC" });
const { page, errors } = await openPage(context, "http://127.0.0.1:9001/");
const choose = (label: string) => page.click(`button:text-is('${label}')`);

await page.waitForSelector("text=2 queues need attention");
assertEquals(await page.locator(".queue-summary .command").count(), 0);
assertEquals(await page.locator("main a:has-text('.history')").count(), 0);
await page.click(".finding:has-text('Queue orders') >> text=Show the dead jobs");
await choose("Details");
await page.waitForSelector(".entry-step:has-text('charge')");
await page.waitForSelector(".effect-of:has-text('repeats no stored step')");
await page.waitForSelector(".effect-of:has-text('repeats every step')");
await choose("Retry");
await page.waitForSelector(".tabs .completed .count:text-is('1')");

await page.click(".tabs .suspended");
await page.waitForSelector(".job:has-text('waits for 1 child'):has-text('unknown carrier')");
await page.waitForSelector(".child-progress:has-text('0 of 1 child done, 1 dead')");
await assertAccessible(page, "parents with dead children");
await choose("Retry dead children");
await page.waitForSelector(".tabs .completed .count:text-is('2')");

await page.click("text=← All queues");
await page.waitForSelector(".queue-card:has-text('2 completed recently')");
await choose("Find");
await page.click(".search-filters summary");
await page.selectOption("[name=state]", "dead");
const releasedAt = new Date(Date.now() - 3_600_000).toISOString().slice(0, 16);
await page.getByLabel("Finished or died since").fill(releasedAt);
await choose("Find");
await page.waitForSelector("[name=ended_since][value^='2']");
await choose("Retry all dead");
await choose("Retry them");
await page.waitForSelector(".notice:has-text('Retried 48 jobs')");
assertEquals(errors, []);
