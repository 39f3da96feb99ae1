/** This module uses a job history, the search and the keys in the dashboard of a running server. */

import { assertEquals, assertMatch } from "@std/assert";
import type { Page } from "../../support/packages.ts";
import { eventually } from "../../../tools/harness/harness.ts";
import type { RetryingClient } from "../../e2e/http_client.ts";

const MARKUP = "<img src=x onerror=\"document.title='run'\"><b>bold</b>";
const INPUT = `{"order":12345678901234567890,"note":${JSON.stringify(MARKUP)}}`;
const KEY = "shop?a=1&b/2";
const CONFIRM = "dialog .buttons button:last-child";
const WORKER = "POST /topics/hooks/groups/hooks";

/** Is called at each view whose appearance is worth a check. */
type Inspect = (what: string) => Promise<void>;

const texts = (page: Page, selector: string) => page.locator(selector).allTextContents();

async function waitForTexts(page: Page, selector: string, expected: string[]): Promise<void> {
  await eventually(selector, async () => {
    assertEquals(await texts(page, selector), expected);
    return true;
  });
}

/** Job 0 is done after a step and two failures, and jobs 1 to 22 at once. */
async function finishHooks(api: RetryingClient): Promise<void> {
  const report = (verb: string, fields: object) => api.sendWithRetries(`${WORKER}/${verb}`, fields);
  const send = (messages: object[]) =>
    api.sendWithRetries("POST /topics/hooks/messages", { messages });
  await send([{ text: INPUT, id: "order-42-paid-hook", key: KEY }]);
  for (const attempt of [1, 2, 3]) {
    const [{ job, address }] = (await report("take", { wait_seconds: 20 })).jobs;
    await report("log", { address, attempt, lines: `calling ${MARKUP}\u202e` });
    if (attempt === 1) await report("step", { job, name: "sign", value: 7 });
    if (attempt === 3) await report("done", { job, result: 200 });
    else await report("retry", { job, pause_seconds: 0, error: `${MARKUP} ${attempt}` });
  }
  await send(Array.from({ length: 22 }, (_, at) => ({ json: { at }, id: `refund-${at}` })));
  for (let count = 0; count < 22;) {
    const { jobs } = await report("take", { max: 22, wait_seconds: 20 });
    await report("done", { jobs: jobs.map(({ job }) => job) });
    count += jobs.length;
  }
  await eventually("the first job's entry", async () => {
    const { details } = await api.sendWithRetries("GET /groups/hooks/job/history", {
      address: "hooks/0/0",
    });
    return details === "kept";
  });
}

async function findAndRerun(page: Page, api: RetryingClient, inspect: Inspect): Promise<void> {
  await page.fill(".search-box input", "42-PAID");
  await page.press(".search-box input", "Enter");
  await page.waitForSelector("h2:text-is('1 job')");
  // This is the status of a job whose result has expired, which takes at least ten minutes.
  const job = { address: "hooks/0/0", state: "forgotten", ended: true };
  await page.route(
    (url) => url.pathname === "/groups/hooks/job",
    (route) => route.fulfill({ json: { status: "success", job } }),
  );
  await page.click(".job a:text-is('hooks/0/0')");
  await page.waitForSelector(".job-log .lines");
  assertMatch(await page.innerText(".input .body"), /"order": 12345678901234567890,/);
  assertEquals(await texts(page, ".attempts .error"), [`${MARKUP} 2`, `${MARKUP} 1`]);
  assertEquals((await texts(page, ".job-timeline .label strong")).toSorted(), [
    "",
    "attempt 1",
    "attempt 2",
    "done",
    "sign",
  ]);
  assertEquals(await texts(page, ".job-log li span"), Array(3).fill(`calling ${MARKUP}\\u{202e}`));
  assertEquals(await page.locator("main img, main b").count(), 0);
  await inspect("a finished job");
  await page.click("button:text-is('Run again')");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice a:text-is('hooks/0/23')");
  await eventually("the new job", async () => {
    const { job } = await api.sendWithRetries("GET /groups/hooks/jobs/hooks/0/23");
    assertEquals([job.message, job.key], [INPUT, KEY]);
    return true;
  });
  // Going back searches again, and so finds the new job too.
  await page.goBack();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await page.waitForSelector("h2:text-is('2 jobs')");
  await page.waitForSelector(".job.ready .facts:has-text('waits for a')");
}

async function continueAndRerunAll(page: Page, inspect: Inspect): Promise<void> {
  await page.fill(".search-box input", "");
  await page.click(".search-filters summary");
  await page.fill("[name=id_prefix]", "refund-");
  await page.fill("[name=since]", "2020-01-31T12:00");
  await page.click(".search-box button");
  await page.waitForSelector("h2:text-is('20 jobs so far')");
  await page.waitForSelector(".search-progress:has-text('Searched back to')");
  await page.click("text=Some jobs of 1 queue could not be searched");
  await page.waitForSelector(".omissions li:has-text('Queue senders has no history')");
  await inspect("a search");
  await page.click("button:text-is('Continue')");
  await page.waitForSelector("h2:text-is('22 jobs')");
  await page.click("button:text-is('Run all again')");
  await page.waitForSelector("dialog label:has-text('hooks: 22 jobs')");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Added 22 jobs to hooks.')");
  await page.waitForSelector(".job.ready:has-text('~rerun-')");
}

async function filterByKey(page: Page, api: RetryingClient, url: string, inspect: Inspect) {
  await eventually("all new jobs", async () => {
    return (await api.sendWithRetries("GET /groups/hooks")).counts.ready === 23;
  });
  await page.goto(`${url}/jobs/hooks/by-key`);
  await waitForTexts(page, ".queue-view td", ["(no key)", "22", "0", KEY, "1", "0"]);
  await inspect("keys");
  await page.click(`.job-key a`);
  await waitForTexts(page, ".job .address", ["hooks/0/23"]);
  await page.click("text=Cancel matching");
  await page.waitForSelector(`dialog:has-text('for the key "${KEY}"')`);
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Cancelled 1 job.')");
}

async function deleteQueue(page: Page, api: RetryingClient, url: string, inspect: Inspect) {
  await page.goto(`${url}/jobs/index/settings`);
  await page.waitForSelector(
    ".queue-settings div:has-text('Job history') a:text-is('index.history')",
  );
  await page.waitForSelector(".queue-settings dd:text-is('1h quiet, at most 10h')");
  assertEquals(await texts(page, ".queue-links .name"), ["hooks", "index", "senders"]);
  await page.click("button:text-is('Delete queue')");
  await page.fill("dialog [name=name]", "hooks");
  await page.click(CONFIRM);
  await page.waitForSelector("dialog .note.failed:has-text('the name that you typed')");
  await inspect("the deletion of a queue");
  await page.fill("dialog [name=name]", "index");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Queue index was deleted.')");
  await waitForTexts(page, ".queue-links .name", ["hooks", "senders"]);
  const { text } = await api.sendWithRetries("GET /topics");
  assertEquals([text.includes("index"), text.includes("hooks.history.logs")], [false, true]);
}

async function followSuccessor(page: Page, api: RetryingClient, url: string): Promise<void> {
  const messages = ["old", "new"].map((text) => ({ text, key: "k" }));
  await api.sendWithRetries("POST /topics/index/messages", { messages });
  await page.goto(`${url}/jobs/index/completed`);
  await page.click(".job:has(.badge:has-text('Superseded')) .successor a:text-is('index/0/1')");
  await page.waitForSelector(".job:not(.finished) .body:text-is('new')");
  await page.waitForSelector(".job-log:has-text('no stored line')");
}

/** The server must have the queue `senders`, which keeps neither a history nor results. */
export async function useJobHistory(
  page: Page,
  api: RetryingClient,
  url: string,
  inspect: Inspect,
): Promise<void> {
  const queues = {
    hooks: { history: null, lease_seconds: 600, per_key: { fair: true } },
    index: { debounce: { quiet_seconds: 3_600 }, history: {} },
  };
  for (const [name, settings] of Object.entries(queues)) {
    await api.sendWithRetries("POST /topics", { name, until_done: true });
    await api.sendWithRetries(`PUT /groups/${name}`, { topics: [name], ...settings });
  }
  await page.goto(`${url}/jobs/hooks/completed`);
  await page.click("button:text-is('Keep history')");
  await page.click(CONFIRM);
  await page.waitForSelector("a:text-is('Search the job history')");
  await finishHooks(api);
  await page.click("button:text-is('Next')");
  await waitForTexts(page, ".key-tag", [`key ${KEY}`]);
  await findAndRerun(page, api, inspect);
  await continueAndRerunAll(page, inspect);
  await filterByKey(page, api, url, inspect);
  await followSuccessor(page, api, url);
  await deleteQueue(page, api, url, inspect);
}
