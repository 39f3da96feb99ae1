/** These tests use the Jobs page and the overview of real servers in a real browser. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Page } from "../../support/packages.ts";
import { assertAccessible, HORIZONTAL_OVERFLOW, launch, openPage } from "../browser.ts";
import { useJobHistory } from "./job_history_page.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { eventually, type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const path = findChromium();
const inBrowser = skippedIf(path === null);

/** Markup that would create an element and run a script if the page interpreted it. */
const MARKUP = "<img src=x onerror=\"document.title='run'\"><b>bold</b>";
const BODY = `{"order":12345678901234567890,"note":${JSON.stringify(MARKUP)}}`;
const WORKER = "POST /topics/mail/groups/senders";

/**
 * Starts a server with the queue `senders`. Its jobs 0 to 2 are dead, job 3 is running, job 4 is
 * delayed, and jobs 5 to 29 are ready.
 */
async function serverWithJobs(harness: Harness) {
  const servers = new Servers(harness);
  await servers.started(1, "--dashboard-operations");
  const api = new RetryingClient([servers.addresses[0]]);
  const send = (messages: object[]) =>
    api.sendWithRetries("POST /topics/mail/messages", { messages });
  const take = async () =>
    (await api.sendWithRetries(`${WORKER}/take`, { wait_seconds: 5 })).jobs[0].job;
  await api.sendWithRetries("POST /topics", { name: "mail", until_done: true });
  await api.sendWithRetries("PUT /groups/senders", {
    topics: ["mail"],
    retries: 1,
    lease_seconds: 600,
  });
  await send([{ text: BODY, id: MARKUP, key: MARKUP, headers: { note: MARKUP } }]);
  for (const attempt of [1, 2]) {
    const error = { message: `${MARKUP} ${attempt}`, stack: `at send (${MARKUP}:${attempt})` };
    await api.sendWithRetries(`${WORKER}/retry`, { job: await take(), pause_seconds: 0, error });
  }
  for (const message of [{ base64: "/wAB" }, { text: "x".repeat(100_000) }]) {
    await send([message]);
    await api.sendWithRetries(`${WORKER}/reject`, { job: await take(), error: "timeout" });
  }
  await send([{ text: "running" }]);
  await take();
  await send([{ text: "later", delay_seconds: 7_200 }]);
  await send(Array.from({ length: 25 }, (_, at) => ({ json: { at } })));
  return { api, url: `http://${servers.addresses[0]}/#` };
}

/** Waits until the list shows the jobs at these offsets. */
async function waitForJobs(page: Page, offsets: readonly number[]): Promise<void> {
  const expected = offsets.map((offset) => `mail/0/${offset}`);
  await eventually("the list of jobs", async () => {
    assertEquals(await page.locator(".job .address").allTextContents(), expected);
    return true;
  });
}

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);
const job = (offset: number) => `.job:has(.address:text-is("mail/0/${offset}"))`;
const CONFIRM = "dialog .buttons button:last-child";

async function readDeadJobs(page: Page): Promise<void> {
  await page.click(".tabs .dead");
  await waitForJobs(page, [0, 1, 2]);
  await page.click(`${job(0)} >> text=Details`);
  assertStringIncludes(await page.innerText(".body"), '"order": 12345678901234567890,');
  await page.check("text=As sent");
  assertEquals(await page.textContent(".body"), BODY);
  const texts = (selector: string) => page.locator(selector).allTextContents();
  assertEquals(await texts(".attempts .error"), [`${MARKUP} 2`, `${MARKUP} 1`]);
  assertEquals(await texts(".attempts pre"), [`at send (${MARKUP}:2)`, `at send (${MARKUP}:1)`]);
  assertEquals([await page.locator("main img, main b").count(), await page.title()], [
    0,
    "Jobs · trilog",
  ]);
  await page.click(`${job(1)} >> text=Details`);
  await page.waitForSelector(".body:text-is('ff 00 01')");
  await page.click(`${job(2)} >> text=Details`);
  await page.click("text=Show all 100,000 characters");
  await page.waitForSelector("text=Show all 100,000 characters", { state: "detached" });
  assertEquals((await page.textContent(".body"))!.length, 100_000);
}

/** Follows the link from a dead letter to its job. */
async function followDeadLetter(page: Page, api: RetryingClient, url: string): Promise<void> {
  await api.sendWithRetries("POST /topics", { name: "mail.dead" });
  await api.sendWithRetries("PUT /groups/senders", { dead_letters: "mail.dead" });
  await page.goto(`${url}/topics/mail.dead`);
  await page.check("label:has-text('Follow') input");
  await page.click("text=Show or retry this job");
  await page.waitForSelector(".job:has-text('copied to the dead-letter topic') >> text=Retry");
}

async function retryAndCancel(page: Page): Promise<void> {
  await page.fill("input[name=error]", "timeout");
  await page.press("input[name=error]", "Enter");
  await waitForJobs(page, [1, 2]);
  await page.click("text=Cancel matching");
  await page.waitForSelector("dialog h2:text-is('Cancel 2 dead jobs?')");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Cancelled 2 jobs')");
  await page.fill("input[name=error]", "");
  await waitForJobs(page, [0]);
  await page.click(`${job(0)} button:text-is('Retry')`);
  await page.waitForSelector(".tabs .dead .count:text-is('0')");
  await page.click(".tabs .delayed");
  await page.click(`${job(4)} button:text-is('Run now')`);
  await page.waitForSelector(".tabs .ready .count:text-is('27')");
  await page.click(".tabs .running");
  await page.click(`${job(3)} button:text-is('Cancel')`);
  await page.click(CONFIRM);
  await page.waitForSelector(".tabs .running .count:text-is('0')");
  await page.click(".tabs .ready");
  await waitForJobs(page, [0, ...range(4, 23)]);
  await page.click("button:text-is('Next')");
  await waitForJobs(page, range(23, 30));
  for (const [text, offset] of [[MARKUP, 0], ["mail/0/7", 7]] as const) {
    await page.fill("input[name=job]", text);
    await page.press("input[name=job]", "Enter");
    await waitForJobs(page, [offset]);
  }
}

async function sendJob(page: Page, api: RetryingClient): Promise<void> {
  await page.click("text=Send a job");
  await page.fill("textarea[name=text]", "{broken");
  await page.click(CONFIRM);
  await page.waitForSelector("dialog .note.failed:has-text('Cannot read the body as JSON')");
  const body = '{\n"n": 12345678901234567890}';
  const fields = { text: body, key: "ann", headers: "trace: 7", id: "w-1", delay: "2h" };
  for (const [name, value] of Object.entries(fields)) {
    await page.fill(`dialog [name=${name}]`, value);
  }
  await page.selectOption("dialog [name=priority]", "high");
  await page.click(CONFIRM);
  await page.click(".notice a:text-is('mail/0/30')");
  await page.waitForSelector(`${job(30)}:has-text('runs in 2 h')`);
  const { job: { message, key, headers, id, priority } } = await api.sendWithRetries(
    "GET /groups/senders/jobs/mail/0/30",
  );
  assertEquals([message, key, headers.trace, id, priority], [body, "ann", "7", "w-1", "high"]);
}

async function sendToOneSubscription(page: Page, api: RetryingClient, url: string): Promise<void> {
  await api.sendWithRetries("POST /topics", { name: "paid", until_done: true });
  const groups = ["paid.hook", "paid.ship"];
  for (const group of groups) {
    await api.sendWithRetries(`PUT /groups/${group}`, { topics: ["paid"] });
  }
  await page.goto(`${url}/jobs/paid.hook`);
  await page.click(".queue-heading:has-text('paid.hook') >> text=Send a job");
  await page.fill("dialog [name=key]", "acme");
  await page.click(CONFIRM);
  await page.waitForSelector(".job:has-text('key acme'):has-text('waits for a worker to connect')");
  assertEquals((await api.sendWithRetries("GET /groups/paid.ship/jobs")).jobs, []);
}

async function runDeadJobAgain(page: Page, api: RetryingClient): Promise<void> {
  const worker = "POST /topics/paid/groups/paid.hook";
  const { jobs: [{ job }] } = await api.sendWithRetries(`${worker}/take`, { wait_seconds: 5 });
  await api.sendWithRetries(`${worker}/reject`, { job });
  await page.click(".tabs .dead");
  await page.click("button:text-is('Run again')");
  await page.click(CONFIRM);
  await page.waitForSelector(".notice:has-text('Removed 1 job from the dead ones')");
}

async function manageSchedules(page: Page, api: RetryingClient): Promise<void> {
  await page.click(".tabs .schedules");
  await page.click("text=Add a schedule");
  await page.fill("dialog [name=name]", "yearly");
  await page.fill("dialog [name=cron]", "0 3 1 7 *");
  await page.fill("dialog [name=zone]", "Europe/Berlin");
  await page.fill("dialog [name=text]", '{"kind":"report"}');
  await page.selectOption("dialog [name=priority]", "low");
  await page.click(CONFIRM);
  await page.click(".job:has-text('0 3 1 7 *') >> text=Edit");
  await page.fill("dialog [name=cron]", "0 4 1 7 *");
  await page.click(CONFIRM);
  await page.waitForSelector(".job:has-text('0 4 1 7 *')");
  const { schedule: { zone, message, priority } } = await api.sendWithRetries(
    "GET /topics/mail/schedules/yearly",
  );
  assertEquals([zone, message, priority], ["Europe/Berlin", '{"kind":"report"}', "low"]);
  await page.click(".job >> text=Run now");
  await page.waitForSelector("text=Schedule yearly added job mail/");
  await page.click(".job >> text=Edit");
  await page.fill("dialog [name=cron]", "0 0 */2 7 1");
  await page.click(CONFIRM);
  await page.waitForSelector("dialog >> text=Vixie cron");
  await page.fill("dialog [name=cron]", "");
  await page.fill("dialog [name=every]", "86400");
  await page.click(CONFIRM);
  await page.waitForSelector(".job .tag:has-text('every 1d')");
  await page.click(".job button:has-text('Pause')");
  await page.waitForSelector(".job .tag:has-text('paused')");
  await page.click(".job button:has-text('Resume')");
  await page.waitForSelector(".job button:has-text('Pause')");
  await page.click(".job >> text=Delete");
  await page.click(CONFIRM);
  await page.waitForSelector("text=has no schedules");
  await Promise.all(
    range(10, 35).map((at) =>
      api.sendWithRetries(`PUT /topics/mail/schedules/tenant-${at}`, {
        cron: "0 3 1 7 *",
        text: "",
      })
    ),
  );
  await page.reload();
  await page.click("button:text-is('Next')");
  await page.waitForSelector(".job:first-child:has-text('tenant-30')");
  await page.fill(".toolbar input", "tenant-17");
  await page.waitForSelector(".job:only-child:has-text('tenant-17')");
}

inBrowser.test("the Jobs page shows jobs as text, and retries, cancels, sends, pauses and schedules them", async (harness) => {
  const { api, url } = await serverWithJobs(harness);
  await using browser = await launch(path!);
  const { page, errors } = await openPage(await browser.newContext(), `${url}/`);
  await page.waitForSelector(".queue-summary .finding:has-text('dead job')");
  assertEquals(await page.locator(".headline:has-text('dead job')").count(), 0);
  await page.click("main > :nth-child(2):has-text('1 queue needs attention') a:text-is('senders')");
  await readDeadJobs(page);
  await retryAndCancel(page);
  await sendJob(page, api);
  await manageSchedules(page, api);
  // The browser logs the refusal of the ambiguous cron expression.
  assertEquals(errors.splice(0).map((error) => /\b400\b/.test(error)), [true]);
  for (const [button, paused] of [["Pause", true], ["Resume", false]] as const) {
    await page.click(`button:text-is('${button}')`);
    await page.waitForSelector(`button:text-is('${button}')`, { state: "detached" });
    assertEquals((await api.sendWithRetries("GET /groups/senders")).paused, paused);
  }
  const { jobs } = await api.sendWithRetries(`${WORKER}/take`, { max: 3, wait_seconds: 5 });
  await api.sendWithRetries(`${WORKER}/done`, { job: jobs[0].job });
  await api.sendWithRetries(`${WORKER}/reject`, { job: jobs[1].job });
  await page.click("button:text-is('5 min')");
  // Most attempts failed before the page was opened. It knows their number while the queue is new.
  const { failed_attempts: failed } = (await api.sendWithRetries("GET /groups/senders")).counts;
  await page.locator(".job-chart").getByRole("img", {
    name: new RegExp(
      `^1 completed job and (${failed} failed attempts|at least 1 failed attempt) in`,
    ),
  }).waitFor();
  await followDeadLetter(page, api, url);
  await sendToOneSubscription(page, api, url);
  await runDeadJobAgain(page, api);
  assertEquals(errors, []);
});

/** The views of the Jobs page, each with an element that shows that it has loaded. */
const VIEWS = {
  "": ".queue-summary",
  "jobs": ".queue-card",
  "jobs/senders/dead": ".job",
  "jobs/senders/job/mail/0/0": ".attempts pre",
  "jobs/senders/workers": ".queue-view table",
  "jobs/senders/settings": ".queue-settings",
  "jobs/senders/schedules": ".note.empty",
};

inBrowser.test("the Jobs page is accessible and fits its window, also with a history and a search", async (harness) => {
  const { api, url } = await serverWithJobs(harness);
  await using browser = await launch(path!);
  const { page, errors } = await openPage(await browser.newContext(), `${url}/`);
  const check = async (what: string) => {
    for (const [colorScheme, width] of [["light", 1280], ["dark", 380]] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      await assertAccessible(page, `${what} in ${colorScheme}`);
      assertEquals(await page.evaluate(HORIZONTAL_OVERFLOW), 0, `${what} at ${width} pixels`);
    }
  };
  for (const [view, loaded] of Object.entries(VIEWS)) {
    await page.goto(`${url}/${view}`);
    await page.waitForSelector(loaded);
    await check(view);
  }
  await page.click("text=Add a schedule");
  await check("a dialog");
  assertEquals(errors, []);
  await page.click("dialog >> text=Close");
  await page.click(".tabs .dead");
  const { y: top } = (await page.locator(job(0)).boundingBox())!;
  assert(
    top + await page.evaluate<number>("scrollY") < 700,
    `the first job begins at ${top} pixels`,
  );
  await page.fill("input[name=job]", "order-42-paid-hook");
  assert(await page.$eval("input[name=job]", (input) => input.scrollWidth <= input.clientWidth));
  await useJobHistory(page, api, url, async (what) => {
    await assertAccessible(page, what);
    assertEquals(await page.evaluate(HORIZONTAL_OVERFLOW), 0, what);
  });
  // The page polls a deleted queue until it has left the list of queues.
  assertEquals(errors.filter((error) => !error.includes("status of 404")), []);
});

/** An expression for the choices of all selects whose text is wider than their select. */
const CUT_CHOICES = `[...document.querySelectorAll("main option")].filter((option) => {
  const canvas = document.createElement("canvas").getContext("2d");
  canvas.font = getComputedStyle(option.parentElement).font;
  return canvas.measureText(option.text).width + 40 > option.parentElement.clientWidth;
}).map((option) => option.text)`;

inBrowser.test("the overview keeps replicas small and shows a dead server as one problem, by its whole name", async (harness) => {
  const servers = new Servers(harness);
  const [first] = servers.addresses;
  await servers.started(1, "--dashboard-operations");
  await servers.started(2, "--join", first);
  const third = await servers.started(3, "--join", first);
  await servers.waitForSize(3, 3);
  const api = new RetryingClient([first]);
  for (let at = 0; at < 14; at += 1) await api.sendWithRetries("POST /topics", { name: `t${at}` });
  await using browser = await launch(path!);
  const { page } = await openPage(await browser.newContext(), `http://${first}/`);
  await page.waitForSelector(".headline.fine:has-text('14 partitions')");
  const { height } = (await page.locator("[aria-label=Replicas]").boundingBox())!;
  assert(height < 250, `the replicas of 14 topics take ${height} pixels`);
  await third.kill();
  const name = servers.addresses[2].replace(":", "-");
  await page.waitForSelector(`.headline:has(h2:has-text('Server ${name}')):not(:has(.findings))`);
  assertMatch(
    await page.innerText(`.server:has(a:text-is('${name}'))`),
    /Last heartbeat\s+(now|\d+ \w+ ago)/,
  );
  await page.setViewportSize({ width: 380, height: 700 });
  await page.goto(`http://${first}/#/history`);
  await page.waitForSelector(`.timeline .name:text-is('${name}')`);
  await page.goto(`http://${first}/#/operations`);
  await page.waitForSelector("select[name=broker]");
  assertEquals(await page.evaluate(CUT_CHOICES), []);
});
