/** These scenes compare the messages, lags and jobs on the pages with what the cluster holds. */

import { assert, assertEquals } from "@std/assert";
import { eventually } from "../../../tools/harness/harness.ts";
import { skipInFirefox } from "../browser.ts";
import { createQueue, type Scene, waitForTexts } from "./scene.ts";

const OFFSETS = ".browser tbody td:first-child";
const numbers = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => String(from + at));

export async function findKeyInAllPartitions({ page, url, run }: Scene): Promise<void> {
  await run(["topic", "create", "customers", "--partitions", "3"]);
  for (const partition of ["0", "1", "2"]) {
    await run(
      ["produce", "customers", "--partition", partition, "--key-separator", ":"],
      `ann:in-${partition}`,
    );
  }
  await page.goto(`${url}/topics/customers`);
  const isLast = (url: URL) =>
    url.pathname.endsWith("/search") && url.search.includes("partition=");
  await page.route(isLast, (route) => route.abort(), { times: 1 });
  await page.fill(".key-search input", "ann");
  await page.click(".key-search button");
  await page.waitForSelector(".key-search :text('2 found so far, in 2 of 3 partitions. Searched')");
  await page.click("text=Continue search");
  await page.waitForSelector(".key-search :text('3 found in all 3 partitions')");
  const values = await page.locator(".key-search pre").allTextContents();
  assertEquals(values.sort(), ["in-0", "in-1", "in-2"]);
}

export async function followLargeMessages({ page, url, api, run }: Scene): Promise<void> {
  await run(["topic", "create", "large", "--partitions", "1", "--retention-time", "100m"]);
  const send = (messages: object[]) =>
    api.sendWithRetries("POST /topics/large/messages", { messages });
  for (let count = 0; count < 100; count += 10) {
    await send(Array(10).fill({ text: "x".repeat(8_000), key: "k".repeat(125) }));
  }
  await page.goto(`${url}/topics/large`);
  await waitForTexts(page, OFFSETS, numbers(50, 100));
  await page.waitForSelector("text=kept for 1 hour 40 minutes");
  assert(await page.$eval(".browser .scroll", (box) => box.scrollWidth <= box.clientWidth));
  await page.click(".browser >> text=Previous");
  await waitForTexts(page, OFFSETS, numbers(0, 50));
  await page.selectOption(".browser [name=kind]", "last");
  await page.fill(".browser [name=value]", "2");
  await page.click(".browser button:text-is('Show')");
  await waitForTexts(page, OFFSETS, ["98", "99"]);
  await send([{ text: "\ufeffa" }]);
  await page.click(".browser button:text-is('Show')");
  await waitForTexts(page, OFFSETS, ["99", "100"]);
  await page.selectOption(".browser .push select", "hex");
  await page.waitForSelector(".browser pre:text-is('ef bb bf 61')");
  await page.check("label:has-text('Follow') input");
  const binary = Uint8Array.from({ length: 40_000 }, (_, at) => at * 7);
  await send([{ base64: binary.toBase64() }]);
  await waitForTexts(page, OFFSETS, numbers(52, 102).reverse());
  await page.click(".browser tr:first-child .value >> text=Open all");
  // Playwright ignores a download that belongs to no navigation there.
  if (skipInFirefox("the download of a value")) return;
  const download = page.waitForEvent("download");
  await page.click(".browser >> text=Download");
  assertEquals(Deno.readFileSync(await (await download).path()), binary);
}

export async function forgetLagOfDeletedTopic({ page, url, run }: Scene): Promise<void> {
  await run(["topic", "create", "bills", "--partitions", "1"]);
  await run(["produce", "bills"], "1\n2\n3\n4\n");
  await run(["consume", "bills", "--group", "billing", "--max", "1"]);
  await page.goto(`${url}/groups`);
  const lag = "tr:has(a:text-is('billing')) td:nth-child(5)";
  await waitForTexts(page, lag, ["3"]);
  await run(["topic", "delete", "bills"]);
  await eventually(
    "no lag",
    async () => !(await page.locator(lag).allTextContents()).includes("3"),
  );
}

export async function followRepairedJob({ page, url, api }: Scene): Promise<void> {
  const queue = await createQueue(api, "mail");
  const [job] = await queue.start(1, `${"x".repeat(400)} needle`);
  await queue.report("reject", { job, error: "no mailbox" });
  await api.sendWithRetries("POST /groups/mail/pause");
  await page.goto(`${url}/search?text=needle&group=mail`);
  await page.waitForSelector(".job.dead mark:text-is('needle')");
  await page.click(".job .address");
  await page.waitForSelector(".queue-heading:has(:text('dead jobs')):has(:text('paused'))");
  await api.sendWithRetries("POST /groups/mail/resume");
  await page.click(".job button:text-is('Retry')");
  const [retried] = await queue.take();
  await queue.report("step", { job: retried, name: "send", value: 1 });
  await queue.report("done", { job: retried, result: "sent" });
  await page.waitForSelector(".job.finished .facts:has-text('1 failed attempt')");
  await eventually("the job's entry", async () => {
    const { jobs } = await api.sendWithRetries("GET /jobs/search", { text: "needle" });
    return jobs[0]?.state === "done";
  });
  await page.goBack();
  await page.waitForSelector(".job.outcome-done .result:has-text('sent')");
  assertEquals(await page.locator(".job .error").count(), 0);
}

export async function reportFailedReads({ page, url }: Scene): Promise<void> {
  await page.goto(`${url}/jobs/mail/settings`);
  await page.waitForSelector(".queue-settings");
  // No view shows the failure of this read itself.
  await page.route("**/statistics", (route) => route.abort());
  await page.waitForSelector(".banner:has-text('the connection failed')");
  await page.unrouteAll();
  await page.waitForSelector(".banner", { state: "detached" });
}

export async function listEachOperationOnce({ page, url, api, run }: Scene): Promise<void> {
  await page.goto(`${url}/history`);
  await page.waitForSelector(".timeline");
  await run(["topic", "alter", "large", "--retention-time", "3h"]);
  await run(["topic", "delete", "absent"]).catch(() => {});
  const failed = await eventually("the audit of the refusal", async () => {
    const { acts } = await api.sendWithRetries("GET /dashboard/history");
    return acts.find(({ act }) => act.includes("absent"));
  });
  await page.waitForSelector(`.act.refused:has-text("${failed.act}, not done: ${failed.outcome}")`);
  for (let polls = 0; polls < 2; polls += 1) await page.waitForResponse("**/dashboard/history*");
  const titles = await page.locator(".timeline .act title").allTextContents();
  assertEquals(
    titles.filter((title) => /(alter|change).* large/.test(title)).length,
    1,
    titles.join(),
  );
}

/** The browser's zone is India's. */
export async function showUsersTerms({ page, url, api, client, run }: Scene): Promise<void> {
  const schedule = { cron: "0 3 1 7 *", zone: "Europe/Berlin", text: "" };
  await api.sendWithRetries("PUT /topics/mail/schedules/yearly", schedule);
  await page.goto(`${url}/jobs/mail/schedules`);
  await page.waitForSelector(".job .facts:has-text('-07-01 03:00:00 Europe/Berlin')");
  await page.goto(`${url}/topics/large?from=100`);
  const { messages: [{ timeMs }] } = await api.sendWithRetries("GET /dashboard/messages", {
    topic: "large",
    partition: 0,
    from: 100,
  });
  const inIndia = new Date(timeMs + 330 * 60_000).toISOString().replace("T", " ").slice(0, -1);
  await page.waitForSelector(`.browser td:text-is('${inIndia} UTC+5:30')`);
  await run(["group", "reset", "billing:v2", "--topic", "large", "--to", "earliest"]);
  await page.click("td a:text-is('billing:v2')");
  await page.waitForSelector("h2:text-is('billing:v2')");
  await api.sendWithRetries("PUT /groups/mail", { retries: 3, declaration: true });
  await api.sendWithRetries("PUT /groups/mail", { retries: 7, declaration: false });
  await page.goto(`${url}/jobs/mail/settings`);
  await page.waitForSelector(".overrides dd:has-text('7 (the code has 3)')");
  const lock = await client.lock("report");
  await page.goto(`${url}/store`);
  await page.waitForSelector(`.locks td:has-text('${Deno.hostname()}:${Deno.pid} ')`);
  await lock.release();
}
