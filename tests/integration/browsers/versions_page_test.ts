/** This test reads the versions of a workflow's jobs in a real browser, and signals and cancels them. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { assertAccessible, launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { HELD_REASON, serverWithVersions } from "../../e2e/versioned_jobs.ts";

const path = findChromium();
const CONFIRM = "dialog .buttons button:last-child";

skippedIf(path === null).test(
  "the Jobs page counts versions, shows no held job as green, and cancels after the steps",
  async (harness) => {
    const { url, api } = await serverWithVersions(harness);
    await using browser = await launch(path!);
    const { page, errors } = await openPage(
      await browser.newContext(),
      `${url}/jobs/orders/delayed`,
    );
    await page.waitForSelector(".queue-versions :text('1 job is postponed')");
    assertEquals(
      await page.locator(".queue-versions li").allInnerTexts(),
      ["Version 0: 1 job", "Version 1: 1 job", "Version 2: 3 jobs", "Version 3: 1 job"],
    );
    assertStringIncludes(await page.innerText(".queue-versions"), `orders/0/0: ${HELD_REASON}`);
    for (const label of ["jobs held", "jobs stopped", "version too low"]) {
      await page.waitForSelector(`.queue-heading :text('${label}')`);
    }
    await page.waitForSelector(".job.obstructed:has-text('Held:'):has-text('<b>refund</b>')");
    await page.waitForSelector(".job.obstructed:has-text('Stopped:')");
    await assertAccessible(page, "held jobs");
    await page.goto(`${url}/search?group=orders`);
    await page.waitForSelector(".job.obstructed:has-text('Postponed:'):has-text('version 3')");

    await page.goto(`${url}/jobs/orders/job/orders/0/3`);
    await page.waitForSelector(".job-lifetime:has-text('cannot be retried')");
    assertEquals(await page.locator("button:text-is('Retry')").count(), 0);

    await page.goto(`${url}/jobs/orders/job/orders/0/1`);
    await page.waitForSelector(".job-lifetime:has-text('1 to removals'):has-text('Restarts')");
    await assertAccessible(page, "a restarted job");
    for (const id of ["a", "a", "b"]) {
      await page.click("button:text-is('Signal')");
      // The dialog fills in the awaited name when it learns of it, which must not fall into `fill`.
      await page.waitForSelector("dialog .awaited");
      await page.fill("dialog [name=name]", "note");
      await page.fill("dialog [name=signalId]", id);
      await page.click(CONFIRM);
      await page.waitForSelector("dialog", { state: "detached" });
    }
    const { signals } = await api.sendWithRetries("GET /groups/orders/job/timeline", {
      address: "orders/0/1",
    });
    assertEquals(signals.length, 2);

    await page.goto(`${url}/jobs/orders/job/orders/0/2`);
    await page.waitForSelector(".job.running .job-lifetime");
    await page.click(".job button:text-is('Cancel')");
    await page.click(CONFIRM);
    await page.waitForSelector(".notice:has-text('once its handler and its children have ended')");
    await page.waitForSelector(".job-lifetime:has-text('Cancelling')");
    assertEquals(errors, []);
    await page.click(".job button:text-is('Cancel')");
    await page.check("dialog [name=force]");
    await page.click(CONFIRM);
    await page.waitForSelector(".notice:has-text('was cancelled')");
  },
);
