/** These tests read results, progress, percentiles and timelines on the Jobs page, in a real browser. */

import { assert, assertEquals } from "@std/assert";
import type { Page } from "../../support/packages.ts";
import { assertAccessible, HORIZONTAL_OVERFLOW, launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { eventually, type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const path = findChromium();

/** Text that would run a script, reverse what follows it, and colour a terminal. */
const HOSTILE = "<img src=x onerror=document.title=1>\u202eevil\u001b[31m";
const ESCAPED = "<img src=x onerror=document.title=1>\\u{202e}evil\\u{1b}[31m";
/** The name of a step or a signal cannot contain the escape character. */
const HOSTILE_NAME = "<img src=x>\u202eevil";
const ESCAPED_NAME = "<img src=x>\\u{202e}evil";
/** The largest string whose JSON is a valid result. */
const LARGEST = "x".repeat(64 * 1024 - 2);
const PASSWORD = "a password for tests";

/** Creates a topic and a work group with the same name, and returns the calls of a worker. */
async function createQueue(api: RetryingClient, name: string, settings: object = {}) {
  await api.sendWithRetries("POST /topics", { name, until_done: true });
  await api.sendWithRetries(`PUT /groups/${name}`, {
    topics: [name],
    lease_seconds: 600,
    ...settings,
  });
  const report = (verb: string, fields: object) =>
    api.sendWithRetries(`POST /topics/${name}/groups/${name}/${verb}`, fields);
  /** Adds jobs, and takes them all. */
  const start = async (...messages: object[]) => {
    await api.sendWithRetries(`POST /topics/${name}/messages`, {
      messages: messages.map((message) => ({ text: "secret", ...message })),
    });
    const jobs: string[] = [];
    while (jobs.length < messages.length) {
      const taken = await report("take", { max: messages.length, wait_seconds: 5 });
      jobs.push(...taken.jobs.map(({ job }) => job));
    }
    return jobs;
  };
  return { start, report };
}

/**
 * Starts a server with the user `viewer`, who may only inspect. In the queue `images`, jobs 0 to 2
 * are done, 3 is cancelled, 4 to 7 are running, and 8 is dead. `plain` keeps no results, and `bulk`
 * has more than fit.
 */
async function serverWithResults(harness: Harness) {
  const secret = harness.temporaryPath("secret");
  Deno.writeTextFileSync(secret, PASSWORD, { mode: 0o600 });
  const servers = new Servers(harness);
  await servers.started(1, "--token-file", secret, "--no-start-closed");
  const [address] = servers.addresses;
  const run = (...args: string[]) =>
    harness.runOk([...args, "--bootstrap", address, "--token-file", secret]);
  await run("user", "add", "root", "--admin", "--new-password-file", secret);
  await run("user", "add", "viewer", "--new-password-file", secret);
  await run("grant", "viewer", "inspect", "*");
  const api = new RetryingClient([address]);
  api.headers = {
    authorization: `Bearer ${
      (await harness.runOk(["token", "client", "--token-file", secret])).trim()
    }`,
  };
  const keeping = { keep_results_seconds: 3_600 };
  const images = await createQueue(api, "images", keeping);
  const jobs = await images.start({ id: HOSTILE }, {}, {}, {}, { id: "upload-4" }, {}, {}, {}, {
    id: "broken",
  });
  const results = [
    HOSTILE,
    { order: JSON.rawJSON("12345678901234567890"), note: HOSTILE },
    LARGEST,
  ];
  for (const [at, result] of results.entries()) {
    await images.report("done", { job: jobs[at], result });
  }
  await api.sendWithRetries("POST /groups/images/jobs/cancel", {
    address: "images/0/3",
    force: true,
  });
  const progress = [{ percent: 40, step: "resize" }, 75, HOSTILE, { page: "y".repeat(1_000) }];
  await images.report("renew", {
    jobs: progress.map((progress, at) => ({ job: jobs[4 + at], progress })),
  });
  await images.report("reject", { job: jobs[8], error: "no such file" });
  // A group that reads several topics is not a queue.
  await api.sendWithRetries("POST /topics", { name: "other", until_done: true });
  const plain = await createQueue(api, "plain", { topics: ["plain", "other"] });
  await plain.report("done", { jobs: await plain.start({ id: "once" }) });
  const bulk = await createQueue(api, "bulk", keeping);
  for (let count = 0; count < 520; count += 26) {
    const jobs = await bulk.start(...Array(26).fill({}));
    await bulk.report("done", { jobs, result: LARGEST });
  }
  const finish = (result: unknown) => images.report("done", { job: jobs[4], result });
  return { url: `http://${address}/#`, run, finish, api };
}

const texts = (page: Page, selector: string) => page.locator(selector).allTextContents();
const card = (address: string) => `.job:has(.address:text-is("${address}"))`;

async function waitForJobs(page: Page, topic: string, offsets: readonly number[]): Promise<void> {
  await eventually("the list of jobs", async () => {
    assertEquals(await texts(page, ".job .address"), offsets.map((at) => `${topic}/0/${at}`));
    return true;
  });
}

async function search(page: Page, text: string): Promise<void> {
  await page.fill("input[name=job]", text);
  await page.press("input[name=job]", "Enter");
}

async function assertPresentable(page: Page, what: string): Promise<void> {
  assertEquals(await page.locator("main img").count(), 0);
  assert(!(await page.innerText("main")).includes("\u202e"), what);
  for (const [colorScheme, width] of [["dark", 380], ["light", 1280]] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await assertAccessible(page, `${what} in ${colorScheme}`);
    assertEquals(await page.evaluate(HORIZONTAL_OVERFLOW), 0, `${what} at ${width} pixels`);
  }
}

async function readResults(page: Page): Promise<void> {
  await page.click(".tabs .completed:has(.count:text-is('4'))");
  await waitForJobs(page, "images", [3, 2, 1, 0]);
  assertEquals((await texts(page, ".job .badge")).map((text) => text.trim()), [
    "Cancelled",
    "Done",
    "Done",
    "Done",
  ]);
  assertEquals(await texts(page, ".job .tag"), [], "ids need the consume permission");
  assertEquals(await page.textContent(`${card("images/0/0")} .preview`), ESCAPED);
  assert(/ran \d/.test(await page.innerText(`${card("images/0/0")} .facts`)));
  assertEquals(
    (await texts(page, ".percentiles strong")).filter((text) => /\d/.test(text)).length,
    6,
  );
  await page.click(`${card("images/0/2")} >> text=Details`);
  await page.click("text=Show all 65,534 characters");
  await page.waitForSelector("text=Show all", { state: "detached" });
  assertEquals(await page.textContent(".body"), LARGEST);
  await page.click(`${card("images/0/1")} >> text=Details`);
  await page.waitForSelector(".body .literal:text-is('12345678901234567890')");
  await page.waitForSelector(".gap:has-text('needs the consume permission for images')");
  await assertPresentable(page, "results");
  await page.selectOption("select[name=state]", "cancelled");
  await waitForJobs(page, "images", [3]);
}

async function searchAllStates(page: Page): Promise<void> {
  const cases = [[HOSTILE, 0, "Done"], ["broken", 8, "Dead"], ["images/0/3", 3, "Cancelled"], [
    "upload-4",
    4,
    "Running",
  ]];
  await page.click(".tabs .delayed");
  await page.waitForSelector("text=No job is scheduled");
  for (const [text, offset, state] of cases) {
    await search(page, text);
    await page.waitForSelector(`${card(`images/0/${offset}`)} .badge:has-text('${state}')`);
    if (text === HOSTILE) assertEquals(await texts(page, ".job .tag"), [`id ${ESCAPED}`]);
  }
  await search(page, "unknown");
  await page.waitForSelector("text=No job with this id or address");
}

async function followProgress(page: Page, finish: (result: unknown) => Promise<unknown>) {
  await page.click(".tabs .running");
  await waitForJobs(page, "images", [4, 5, 6, 7]);
  assertEquals(await page.locator("progress").evaluateAll((bars) => bars.map((bar) => bar.value)), [
    40,
    75,
  ]);
  assertEquals((await texts(page, ".job-progress .mono")).slice(0, 2), [
    '{"step":"resize"}',
    ESCAPED,
  ]);
  await assertPresentable(page, "progress");
  await page.click("a:text-is('images/0/4')");
  await page.waitForSelector(".job:has(.job-details) progress");
  await finish({ width: 200 });
  await page.waitForSelector(".finished .body:has-text('\"width\": 200')");
}

async function readEvictedResults(page: Page, url: string): Promise<void> {
  await page.goto(`${url}/jobs/bulk/completed`);
  await page.waitForSelector(".evictions:has-text('evicted early')");
  await page.waitForSelector(".queue-heading .badge.warning:has-text('results evicted')");
  // A page of large results is shorter than usual.
  await waitForJobs(page, "bulk", [519, 518, 517, 516, 515, 514, 513, 512]);
  await page.click("button:text-is('Next')");
  await waitForJobs(page, "bulk", [511, 510, 509, 508, 507, 506, 505, 504]);
  await search(page, "bulk/0/0");
  await page.waitForSelector(`${card("bulk/0/0")}:has-text('Its outcome is unknown')`);
  await page.goto(`${url}/`);
  await page.waitForSelector(".queue-summary .finding:has-text('Results of queue bulk')");
  await page.waitForSelector("h2:text-is('2 queues need attention')");
  assertEquals(await page.locator(".queue-summary tbody th").count(), 2);
  assertEquals(
    await page.locator(
      "main p:has-text('were evicted'), .headline:has-text('were evicted')",
    ).count(),
    1,
  );
}

/** Job 0 of `orders` waits for children after a failed attempt and a step, and job 1 for a signal. */
async function suspendOrder(api: RetryingClient): Promise<void> {
  const settings = { steps: true, backoff_seconds: 0.001 };
  const { report } = await createQueue(api, "orders", settings);
  await createQueue(api, "parts", settings);
  const take = async () => (await report("take", { wait_seconds: 20 })).jobs[0].job;
  await api.sendWithRetries("POST /topics/orders/messages", { text: "secret" });
  await report("retry", { job: await take(), error: HOSTILE });
  const job = await take();
  await report("step", { job, name: HOSTILE_NAME, value: { note: HOSTILE } });
  await report("wait", {
    job,
    name: "pack",
    children: Array(12).fill({ topic: "parts", text: "" }),
  });
  await api.sendWithRetries("POST /topics/orders/messages", { text: "secret" });
  await report("wait", { job: await take(), name: "review", signals: [HOSTILE_NAME, "no"] });
}

async function readTimeline(page: Page, url: string): Promise<void> {
  await page.goto(`${url}/jobs`);
  await page.click(
    ".queue-card:has-text('orders') .counts div:has-text('Suspended') a:text-is('2')",
  );
  await page.waitForSelector(".tabs .suspended[aria-current] .count:text-is('2')");
  await page.click(`${card("orders/0/0")} >> text=Details`);
  await page.click("text=Show all 12 children");
  assertEquals(await texts(page, ".job-timeline .label strong"), [
    "attempt 1",
    ESCAPED_NAME,
    "pack",
  ]);
  assertEquals(await texts(page, ".job-actions button, .queue-heading button"), [
    "Details",
    "Details",
  ]);
  await page.click(".entry-step summary");
  await page.waitForSelector(".entry-step .body .key");
  await assertPresentable(page, "a timeline");
  await page.click(".children a:text-is('parts/0/11')");
  await page.click(".parent a:text-is('orders/0/0')");
  await page.waitForSelector(".entry-children.lasts:has-text('12 open')");
}

async function sendSignal(page: Page, url: string): Promise<void> {
  await page.goto(`${url}/jobs/orders/job/orders/0/1`);
  await page.click("button:text-is('Signal')");
  await page.click(".awaited button >> nth=0");
  await page.fill("textarea[name=value]", "{");
  await page.click("button:text-is('Send the signal')");
  await page.waitForSelector("dialog .note:has-text('Cannot read the value as JSON')");
  await page.fill("textarea[name=value]", "[12345678901234567890]");
  await page.click("button:text-is('Send the signal')");
  await page.waitForSelector(".job.ready .entry-pending summary:text-is('[12345678901234567890]')");
  assertEquals(await page.textContent(".entry-pending strong"), ESCAPED_NAME);
}

async function readWithoutHistory(page: Page, url: string): Promise<void> {
  await page.goto(`${url}/jobs/images/job/images/0/1`);
  await page.waitForSelector(".gap:has-text('consume permission for images.history')");
  assert(!/not kept|no longer stored/.test(await page.innerText(".job")));
  await page.goto(`${url}/search?text=nowhere`);
  await page.waitForSelector(".note.empty:has-text('some jobs could not be searched')");
  await page.waitForSelector(".omissions li:has-text('The history of images was not searched')");
}

skippedIf(path === null).test(
  "a user who may only inspect sees results, progress and steps as text, and why results are missing",
  async (harness) => {
    const { url, run, finish, api } = await serverWithResults(harness);
    await eventually(
      "an advance warning",
      async () => /^HEALTHY.*WARNING: Results of queue bulk/s.test(await run("explain", "bulk")),
    );
    await using browser = await launch(path!);
    const { page, errors } = await openPage(await browser.newContext(), `${url}/jobs/images`);
    await page.fill("input[name=user]", "viewer");
    await page.fill("input[name=token]", PASSWORD);
    await page.click(".signin button");
    await readResults(page);
    await searchAllStates(page);
    await followProgress(page, finish);
    await page.click(".tabs .settings");
    await page.waitForSelector(
      ".queue-settings div:has-text('Results are kept') :text-is('for 1h')",
    );
    await page.click(".tabs .schedules");
    await page.waitForSelector("[aria-label='Search schedules']");
    assertEquals(await page.locator("text=Add a schedule").count(), 0);
    await readEvictedResults(page, url);
    await page.goto(`${url}/jobs/plain`);
    await page.waitForSelector(".note.empty:has-text('keeps no results') :text('--keep-results')");
    await search(page, "once");
    await page.waitForSelector(`${card("plain/0/0")}:has-text('Finished')`);
    await suspendOrder(api);
    await readTimeline(page, url);
    await run("grant", "viewer", "produce", "orders");
    await sendSignal(page, url);
    await api.sendWithRetries("PUT /groups/images", { history: {} });
    await run("grant", "viewer", "consume", "images");
    await readWithoutHistory(page, url);
    // The browser logs each refusal, such as that of a search for an unknown id.
    assertEquals(errors.filter((error) => !error.startsWith("Failed to load resource")), []);
  },
);
