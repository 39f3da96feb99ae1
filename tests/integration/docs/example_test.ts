/**
 * This test installs the application of docs/example from the npm package, and kills its programs
 * and its servers with SIGKILL while a browser waits for a job. Afterwards, the browser finds an
 * earlier job in the dashboard and runs it again. It also runs the program of README.md.
 * If EXAMPLE_SCREENSHOT is set, it saves the picture for docs/images to that path.
 */

import { assert, assertEquals } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { Buffer } from "node:buffer";
import type { Page } from "../../support/packages.ts";
import {
  eventually,
  freeAddress,
  Harness,
  ROOT,
  type RunningProcess,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { findChromium, findProgram } from "../../../tools/harness/programs.ts";
import { archive, runOk, startIn } from "../../../tools/harness/npm_project.ts";
import { launch, openPage } from "../browser.ts";
import {
  findModernPython,
  installedWheel,
  pythonWithTools,
} from "../../../tools/harness/python_tools.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));
const python = findModernPython();
const chromium = findChromium();

/** Each file is listed with what the page shows for it in the end. */
const FILES = {
  "notes.txt": ["Tea, more tea", "3 words · tea (2) · more (1)"],
  "cat.jpg": [new Uint8Array([0xff, 0xd8, 0xff]), "Failed: The file is not a text in UTF-8"],
  "novel.txt": [
    "to be or not to be\n".repeat(200_000),
    "1200000 words · to (400000) · be (400000) · or (200000) · not (200000)",
  ],
} as const;
/** With this pause, the novel takes over eight minutes, so it is still running after all kills. */
const SLOW_STEP_MS = 250;

const ORDER = {
  id: "order-42-receipt",
  json: { to: "ann@example.com", subject: "Your order" },
};
const ORDER_FAILURES = ["the mailbox is locked", "the mailbox is full"];

/** A mail provider that fails the first request for every fifth e-mail, and two for the order. */
class Provider {
  readonly address = freeAddress();
  /** The idempotency keys of the accepted e-mails. */
  readonly delivered = new Set<string>();
  /** While this is set, e-mails are accepted without an answer, so that their jobs keep running. */
  stalled: string[] | null = null;
  /** The idempotency keys of the accepted e-mails about the order, which `delivered` omits. */
  readonly receipts = new Set<string>();
  private readonly orderFailures = [...ORDER_FAILURES];
  private readonly seen = new Set<string>();
  private readonly closed = Promise.withResolvers<void>();

  constructor(harness: Harness) {
    const [hostname, port] = this.address.split(":");
    const options = { hostname, port: Number(port), onListen() {} };
    const server = Deno.serve(options, (request) => this.answer(request));
    harness.defer(() => {
      this.closed.resolve();
      return server.shutdown();
    });
  }

  private async answer(request: Request): Promise<Response> {
    const key = request.headers.get("idempotency-key")!;
    const mail = await request.json().catch(() => null);
    if (mail === null) return new Response("incomplete", { status: 400 });
    if (mail.subject === ORDER.json.subject) {
      const failure = this.orderFailures.shift();
      if (failure !== undefined) return new Response(failure, { status: 503 });
      this.receipts.add(key);
      return new Response("sent");
    }
    const isFirst = !this.seen.has(key);
    this.seen.add(key);
    if (isFirst && this.seen.size % 5 === 0) return new Response("busy", { status: 503 });
    this.delivered.add(key);
    if (this.stalled !== null) {
      this.stalled.push(key);
      await this.closed.promise;
    }
    return new Response("sent");
  }
}

/** A process that can be killed and started again. */
class Program {
  process: RunningProcess;

  constructor(private readonly launch: () => RunningProcess) {
    this.process = launch();
  }

  /** Kills the process, and starts it again after `meanwhile`. It must not have ended by itself. */
  async crash(meanwhile: () => unknown = () => {}): Promise<void> {
    assert(!this.process.exited, this.process.text("stderr"));
    await this.process.kill();
    await meanwhile();
    this.process = this.launch();
  }
}

/** Sends a request to the REST API until it succeeds, and returns the body of the response. */
function api(server: string, method: string, path: string, body?: unknown) {
  return eventually(`${method} ${path}`, async () => {
    const content = body === undefined ? null : JSON.stringify(body);
    const response = await fetch(`http://${server}${path}`, { method, body: content });
    const answer = await response.json();
    if (!response.ok) throw new Error(answer.message);
    return answer;
  });
}

/** Installs the application, and starts it with three servers from the same package. */
async function startApplication(harness: Harness) {
  const project = harness.temporaryPath("words");
  copySync(join(ROOT, "docs/example"), project);
  const quiet = ["--no-audit", "--no-fund", "--prefer-offline"];
  await runOk(harness, project, npm!, "install", ...quiet, await archive(harness));

  const installed = new Harness(join(project, "node_modules", ".bin", "trilog"));
  harness.defer(() => installed.dispose());
  const cluster = new Servers(installed);
  const bootstrap = cluster.addresses.join(",");
  const servers = [1, 2, 3].map((at) => new Program(() => cluster.start(at, "--join", bootstrap)));
  await cluster.waitForSize(3, 3);

  const provider = new Provider(harness);
  const webAddress = freeAddress();
  const environment = {
    TRILOG_BOOTSTRAP: bootstrap,
    PORT: webAddress.split(":")[1],
    WEB_URL: `http://${webAddress}`,
    MAIL_URL: `http://${provider.address}`,
    REPORT_CRON: "* * * * * *",
    STEP_MS: SLOW_STEP_MS,
    PYTHONPATH: await installedWheel(),
    no_proxy: "127.0.0.1",
  };
  const start = (...words: string[]) =>
    new Program(() => {
      const variables = Object.entries(environment).map((entry) => entry.join("="));
      return startIn(harness, project, "env", ...variables, ...words);
    });
  const web = start(node!, "--import", "tsx", "web.ts");
  const worker = start(node!, "--import", "tsx", "worker.ts");
  await web.process.line("stdout", /^listening/);
  await worker.process.line("stdout", /^waiting for jobs/);
  const [first] = cluster.addresses;
  // A report fails while the web server is down, and the test should not wait long for its retry.
  const backoff = { backoff_seconds: 0.2, longest_backoff_seconds: 1, retries: 1_000 };
  await api(first, "PUT", "/groups/reports", backoff);
  const reporter = start(await pythonWithTools(), "-m", "trilog", "worker", "reporter:reports");
  await cluster.waitForSize(3, 3);
  return { project, first, environment, servers, provider, web, worker, reporter };
}

type Application = Awaited<ReturnType<typeof startApplication>>;
type FileName = keyof typeof FILES;

function upload(page: Page, name: FileName): Promise<void> {
  const file = { name, mimeType: "text/plain", buffer: Buffer.from(FILES[name][0]) };
  return page.setInputFiles("input", file);
}

function waitForEnd(page: Page, name: FileName): Promise<void> {
  return page.locator("article", { hasText: name }).getByText(FILES[name][1], { exact: true })
    .waitFor();
}

/** Waits until the novel's bar moves twice, because one update may already have been on its way. */
async function waitForProgress(page: Page): Promise<void> {
  const bar = page.locator("article", { hasText: "novel.txt" }).locator("progress");
  const values = new Set<string | null>();
  await eventually("the bar to move", async () => {
    return values.add(await bar.getAttribute("value")).size >= 3;
  });
}

/** Waits until the order's job is in the history, with its log lines. */
async function waitForReceipt({ first }: Application): Promise<void> {
  await eventually("the receipt's history", async () => {
    const { job, details, lines } = await api(
      first,
      "GET",
      `/groups/mail/job/history?id=${ORDER.id}`,
    );
    return job.state === "done" && details === "kept" && lines.length >= 3;
  });
}

/** Finds the order by a part of its id, reads why it failed twice, and runs it again. */
async function resendReceipt({ first, provider }: Application, page: Page): Promise<void> {
  await page.goto(`http://${first}/#/jobs`);
  await page.fill(".search-box input", "42-rec");
  await page.press(".search-box input", "Enter");
  await page.click(`.job:has-text('${ORDER.id}') .address`);
  await page.waitForSelector(".job-log li:has-text('posting the e-mail for ann@example.com')");
  assertEquals(JSON.parse((await page.textContent(".input .body"))!), ORDER.json);
  for (const failure of ORDER_FAILURES) {
    await page.waitForSelector(`.attempts .error:has-text('answered 503: ${failure}')`);
  }
  assertEquals(provider.receipts.size, 1);
  await page.click("button:text-is('Run again')");
  await page.click("dialog button:text-is('Run again')");
  await page.click(".notice a");
  await page.waitForSelector(`.job.outcome-done:has-text('${ORDER.id}~rerun-')`);
  assertEquals(provider.receipts.size, 2);
}

/** Kills the reporter while it runs a job, and the web server during an upload. */
async function killWebAndReporter({ first, web, reporter }: Application, page: Page) {
  web.process.signal("SIGSTOP");
  await upload(page, "notes.txt");
  await eventually("a running report", async () => {
    const { counts } = await api(first, "GET", "/groups/reports");
    return counts.running > 0 && counts.ready > 0;
  });
  await reporter.crash(() => web.crash());
}

/** Kills the worker while it counts the novel and sends an e-mail, and starts a faster one. */
async function killWorker({ environment, provider, worker }: Application) {
  const stalled: string[] = provider.stalled = [];
  await eventually("a running e-mail job", () => stalled.length > 0);
  environment.STEP_MS = 1;
  await worker.crash(() => provider.stalled = null);
}

/** Waits until a queue has only dead jobs left, and returns the numbers of done and dead jobs. */
function finalCounts(server: string, queue: string) {
  return eventually(`the last job of ${queue}`, async () => {
    const { counts } = await api(server, "GET", `/groups/${queue}`);
    const open = counts.ready + counts.delayed + counts.running + counts.unscanned;
    return open === 0 && [counts.completed, counts.dead];
  });
}

/** Checks that each upload led to one pair of jobs, and each tick to one e-mail. */
async function assertNothingLost({ project, first, provider }: Application): Promise<void> {
  await api(first, "DELETE", "/topics/reports/schedules/nightly");
  assertEquals(await finalCounts(first, "counts"), [2, 1]);
  await api(first, "POST", "/groups/removals/jobs/retry", { state: "delayed" });
  assertEquals(await finalCounts(first, "removals"), [3, 0]);
  assertEquals([...Deno.readDirSync(join(project, "uploads"))], []);

  const reports = await finalCounts(first, "reports");
  const mails = await finalCounts(first, "mail");
  const { delivered, receipts } = provider;
  assertEquals([reports, mails], [[delivered.size, 0], [delivered.size + receipts.size, 0]]);
}

async function runProgramOfReadme(harness: Harness, { project, first }: Application) {
  const readme = Deno.readTextFileSync(join(ROOT, "README.md"));
  const program = /^```ts\n(.*?)^```$/ms.exec(readme)![1].replace("127.0.0.1:9001", first);
  Deno.writeTextFileSync(join(project, "hello.mts"), program);
  await startIn(harness, project, node!, "--import", "tsx", "hello.mts")
    .line("stdout", /^Welcomed ann@example.com$/);
}

const { test } = skippedIf(!npm || !node || !python || !chromium);

test("a browser gets each job's result or failure while servers and workers are killed", async (harness) => {
  const application = await startApplication(harness);
  const { first, environment, servers, worker, reporter } = application;
  await api(first, "POST", "/topics/mail/messages", ORDER);
  await using browser = await launch(chromium!);
  const context = await browser.newContext({ viewport: { width: 680, height: 460 } });
  const { page } = await openPage(context, environment.WEB_URL);

  await upload(page, "cat.jpg");
  await waitForEnd(page, "cat.jpg");
  await upload(page, "novel.txt");
  await waitForProgress(page);
  await waitForReceipt(application);
  await killWebAndReporter(application, page);
  await waitForEnd(page, "notes.txt");
  await waitForProgress(page);
  for (const server of servers) await server.crash(() => waitForProgress(page));

  await killWorker(application);
  const path = Deno.env.get("EXAMPLE_SCREENSHOT");
  if (path !== undefined) {
    await page.getByText(/^Counting, attempt (?!1$)/).waitFor();
    await page.waitForFunction("document.querySelector('progress:not([hidden])').value > 30");
    await page.screenshot({ path });
  }
  // Only the new worker is fast enough to finish the novel. The number of its attempt is not checked,
  // because the job loses none if the kill coincides with a change of the coordinator.
  await waitForEnd(page, "novel.txt");

  await Promise.all(servers.map((server) => server.crash()));
  await page.reload();
  for (const name of Object.keys(FILES)) await waitForEnd(page, name as FileName);
  await assertNothingLost(application);
  await resendReceipt(application, page);
  // The worker in TypeScript stops gracefully, and then lets the signal end it.
  assertEquals([await worker.process.terminate(), await reporter.process.terminate()], [143, 0]);
  await runProgramOfReadme(harness, application);
});
