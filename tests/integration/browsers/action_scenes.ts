/** These scenes act on a page that is out of date, or click twice, and then ask the cluster what happened. */

import { assertEquals } from "@std/assert";
import { eventually } from "../../../tools/harness/harness.ts";
import type { Page } from "../../support/packages.ts";
import { CONFIRM, createQueue, type Scene } from "./scene.ts";

export async function refuseOutdatedActions({ page, url, api }: Scene): Promise<void> {
  const queue = await createQueue(api, "orders");
  await queue.report("reject", { job: (await queue.start())[0] });
  await page.goto(`${url}/jobs/orders/dead`);
  // The list is not refreshed while a job is open.
  await page.click(".job.dead >> text=Details");
  await page.waitForSelector("text=is not updated while a job is open");
  await api.sendWithRetries("POST /groups/orders/jobs/retry", { address: "orders/0/0" });
  await queue.report("wait", {
    job: (await queue.take())[0],
    name: "review",
    signals: ["approved"],
  });
  await page.click(".job button:text-is('Cancel')");
  await page.click(CONFIRM);
  await page.waitForSelector("dialog .failed:has-text('it is no longer dead, but suspended')");
  assertEquals(await queue.stateOf(0), "suspended");

  await page.goto(`${url}/jobs/orders/job/orders/0/0`);
  await page.click(".job.suspended button:text-is('Run now')");
  await page.waitForSelector("dialog:has-text('Only a wait with a deadline can be ended early')");
  await page.click("dialog >> text=Close");
  for (const [name, outcome] of [["aproved", "was stored for later"], ["approved ", "was sent"]]) {
    await page.click("button:text-is('Signal')");
    await page.waitForSelector("dialog .awaited button:text-is('approved')");
    await page.fill("dialog [name=name]", name);
    await page.click(CONFIRM);
    await page.waitForSelector(`.notice:has-text('${outcome}')`);
  }
  const [job] = await queue.take();
  await queue.report("done", { job });

  await queue.report("wait", { job: (await queue.start())[0], name: "nap", seconds: 86_400 });
  await page.goto(`${url}/jobs/orders/job/orders/0/1`);
  await page.click(".job.suspended button:text-is('Run now')");
  await page.click("dialog button:text-is('End the sleep')");
  const { suspended } = await queue.report("wait", {
    job: (await queue.take())[0],
    name: "nap",
    seconds: 86_400,
  });
  assertEquals([suspended, await queue.stateOf(1)], [false, "running"]);
}

/** Clicks twice in one place. The second click comes when `changed` has appeared. */
async function slowDoubleClick(page: Page, selector: string, changed: string): Promise<void> {
  await page.click(selector);
  await page.waitForSelector(changed);
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

export async function sendEachActionOnce({ page, url, api }: Scene): Promise<void> {
  const queue = await createQueue(api, "reports");
  await api.sendWithRetries("PUT /topics/reports/schedules/yearly", {
    cron: "0 3 1 7 *",
    text: "",
  });
  await page.goto(`${url}/jobs/reports/schedules`);
  const posts: string[] = [];
  const note = (request) =>
    request.method() === "POST" && posts.push(request.url().split("/").at(-1));
  page.on("request", note);
  await slowDoubleClick(page, ".job >> text=Run now", ".notice:has-text('added job')");
  await slowDoubleClick(page, "button:text-is('Pause')", "button:text-is('Resume')");
  await page.dblclick("text=Pause ticks");
  await page.waitForSelector("text=Resume ticks");
  page.off("request", note);
  assertEquals(posts, ["run", "pause", "pause"]);
  const { paused, counts } = await queue.describe();
  const { schedule } = await api.sendWithRetries("GET /topics/reports/schedules/yearly");
  assertEquals([paused, schedule.paused, counts.ready + counts.unscanned], [true, true, 1]);

  await page.click(".job >> text=Edit");
  await api.sendWithRetries("PUT /topics/reports/schedules/yearly", {
    cron: "0 4 1 7 *",
    text: "",
  });
  await page.click(CONFIRM);
  await page.waitForSelector("dialog .failed:has-text('changed or deleted meanwhile')");
}

export async function dropOutdatedPreview({ page, url }: Scene): Promise<void> {
  await page.goto(`${url}/operations`);
  const form = page.locator("section:has-text('Cancel a drain')");
  const released = Promise.withResolvers<void>();
  await page.route("**/operation", (route) => released.promise.then(() => route.continue()), {
    times: 1,
  });
  await form.locator("form button").click();
  await form.locator("select").selectOption({ index: 1 });
  const finished = page.waitForEvent("requestfinished", (one) => one.url().endsWith("/operation"));
  released.resolve();
  await finished;
  await page.click("section:has-text('Rebalance') form button");
  await page.waitForSelector("section:has-text('Rebalance') :is(.plan, .note)");
  assertEquals(await form.locator(".plan").count(), 0);
}

export async function cancelWhatWasCounted({ page, url, api }: Scene): Promise<void> {
  const queue = await createQueue(api, "invoices");
  const kill = async (count: number, error: string) =>
    await queue.report("reject", { jobs: await queue.start(count), error });
  await kill(25, "Database timeout");
  await kill(3, "Invalid VAT number");
  await page.goto(`${url}/jobs/invoices/dead`);
  await page.fill("[name=error]", "timeout");
  await page.click("button:text-is('Next')");
  await page.click(".address:text-is('invoices/0/24')");
  await page.waitForSelector(".job-details");
  await page.goBack();
  await page.waitForSelector(".pages:has-text('Page 2')");
  assertEquals(await page.inputValue("[name=error]"), "timeout");
  await page.click("text=Cancel matching");
  await page.waitForSelector("dialog h2:text-is('Cancel 25 dead jobs?')");
  await page.click("dialog >> text=Close");

  await page.fill("[name=error]", "VAT");
  await page.click("text=Cancel matching");
  await page.waitForSelector("dialog h2:text-is('Cancel 3 dead jobs?')");
  await kill(2, "Invalid VAT number");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Cancelled 3 jobs.')");
  assertEquals((await queue.describe()).counts.dead, 27);

  await page.goto(`${url}/search?text=timeout&group=invoices`);
  await page.waitForSelector("h2:text-is('20 jobs so far')");
  await page.click("text=Retry all dead");
  await page.waitForSelector("dialog label:has-text('invoices: 25 jobs')");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Retried 25 jobs.')");
  await eventually("two dead jobs", async () => (await queue.describe()).counts.dead === 2);
}
