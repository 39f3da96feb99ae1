/**
 * This script (`deno run -A tests/integration/browsers/screenshots.ts [NAME...]`) takes the screenshots of the
 * dashboard for docs/images, in both themes, from a cluster under load, and those of the lab. It
 * takes all screenshots, or only the named ones, such as `overview` or `lab`. It needs Chromium, and
 * compresses the files if pngquant is installed.
 */

import { join } from "@std/path";
import { bundlePage } from "../../../lib/course/lab/deno_page.ts";
import { pageHtml } from "../../../lib/course/lab/page_html.ts";
import type { Browser, Page } from "../../support/packages.ts";
import { launch } from "../browser.ts";
import { startDemoOrder } from "./demo_order.ts";
import { startDemoQueues } from "./demo_queues.ts";
import { findChromium, findProgram } from "../../../tools/harness/programs.ts";
import { AtmCluster } from "../../../tools/harness/atm_cluster.ts";
import { type Harness, nowMs, sleep, withHarness } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const IMAGES = join(import.meta.dirname!, "../../../docs/images");
const SIZE = { width: 1120, height: 760 };
const THEMES = ["light", "dark"] as const;
/** The time for the charts to collect some data points. */
const PLOT_MS = 20_000;
/** The time for which the chart of jobs collects data. A queue without a worker is red by then. */
const JOBS_PLOT_MS = 140_000;

/** The lab has one picture in each theme, of a free run and of a lesson. */
const LAB_SCENES = [
  {
    colorScheme: "light",
    width: 1200,
    height: 800,
    link: "do=2000+send+x&do=2300+send+y&do=3000+send+z&at=3060",
  },
  { colorScheme: "dark", width: 1500, height: 900, link: "lesson=old-term&at=9900" },
] as const;

/** An expression that replaces the temporary directory in the first command with a typical one. */
const SHORTEN_DIRECTORY = `{
  const text = document.querySelector(".command code").firstChild;
  text.data = text.data.replace(/--data .*/, "--data /srv/b2");
}`;

async function shrink(path: string): Promise<void> {
  const args = ["--force", "--strip", "--speed", "1", "--output", path, "96", path];
  const pngquant = findProgram("pngquant");
  if (pngquant !== null) await new Deno.Command(pngquant, { args }).output();
}

const isWanted = (name: string) => Deno.args.length === 0 || Deno.args.includes(name);

/** The manual only links to the other pictures, so they need no dark theme. */
const EMBEDDED = ["overview", "jobs", "timeline", "completed"];

/** Saves an open page as `dashboard-NAME-THEME.png`. */
async function save(page: Page, name: string): Promise<void> {
  for (const colorScheme of EMBEDDED.includes(name) ? THEMES : THEMES.slice(0, 1)) {
    await page.emulateMedia({ colorScheme });
    await page.waitForSelector("main.lost", { state: "detached" });
    const path = join(IMAGES, `dashboard-${name}-${colorScheme}.png`);
    await page.screenshot({ path });
    await shrink(path);
    console.log(`${path}: ${Deno.statSync(path).size} bytes`);
  }
}

/** Opens a page and saves it once the element `ready` is shown and `then` has run. */
async function shoot(
  browser: Browser,
  name: string,
  url: string,
  ready: string,
  then: (page: Page) => Promise<unknown> = () => Promise.resolve(),
): Promise<void> {
  if (!isWanted(name)) return;
  const page = await browser.newPage({ viewport: SIZE });
  await page.goto(url);
  await page.waitForSelector(ready);
  await then(page);
  await save(page, name);
  await page.close();
}

/** Starts a cluster with topics of different sizes, a lagging group, a producer and job queues. */
async function busyCluster(harness: Harness): Promise<QueueCluster> {
  const managerFlags = ["--dashboard-operations"];
  const cluster = await QueueCluster.started(harness, { http: true, managerFlags });
  await cluster.createTopic("orders", 4);
  await cluster.createTopic("payments", 8);
  const lines = (count: number) =>
    Array.from({ length: count }, (_, at) => `{"order":${at + 1},"item":"apples","count":3}`);
  await cluster.runOk(["produce", "orders"], lines(4_000).join("\n"));
  await cluster.runOk(["consume", "orders", "--group", "billing", "--max", "2500"]);
  const feeder = cluster.start("produce", "orders");
  const feed = async () => {
    while (!feeder.exited) {
      await feeder.write(`${lines(40).join("\n")}\n`).catch(() => {});
      await sleep(100);
    }
  };
  void feed();
  cluster.start("consume", "payments", "--group", "ledger", "--follow");
  await startDemoQueues(harness, cluster.bootstrap);
  return cluster;
}

const path = findChromium();
if (path === null) Deno.exit(1);
await withHarness(async (harness) => {
  if (!isWanted("lab")) return;
  const file = join(harness.temporaryDirectory(), "lab.html");
  Deno.writeTextFileSync(file, await pageHtml(await bundlePage()));
  await using browser = await launch(path);
  for (const { colorScheme, link, ...viewport } of LAB_SCENES) {
    const page = await browser.newPage({ colorScheme, viewport, reducedMotion: "reduce" });
    await page.goto(`file://${file}#${link}`);
    await page.waitForSelector(".node.leader");
    const image = join(IMAGES, `lab-${colorScheme}.png`);
    await page.screenshot({ path: image });
    await shrink(image);
  }
});
await withHarness(async (harness) => {
  if (!isWanted("timeline")) return;
  const servers = new Servers(harness);
  await servers.started(1);
  const [address] = servers.addresses;
  await using browser = await launch(path);
  await startDemoOrder(harness, address);
  const url = `http://${address}/#/jobs/orders/suspended`;
  await shoot(browser, "timeline", url, ".job.suspended", async (page) => {
    await page.click("text=Details");
    await page.waitForSelector(".entry-signal.lasts");
    await page.setViewportSize({ ...SIZE, height: 640 });
    await page.evaluate(`document.querySelector(".tabs").parentElement.scrollIntoView()`);
  });
});
const needsNoCluster = (name: string) => name === "lab" || name === "timeline";
if (Deno.args.length > 0 && Deno.args.every(needsNoCluster)) Deno.exit(0);
await withHarness(async (harness) => {
  const cluster = await busyCluster(harness);
  const [{ http }] = cluster.managers;
  const at = (view: string) => `http://${http}/#/${view}`;
  await using browser = await launch(path);
  // The charts collect data only while a page is open.
  const jobs = await browser.newPage({ viewport: { ...SIZE, height: 880 } });
  await jobs.goto(at("jobs/senders/dead"));
  await jobs.click("button:text-is('5 min')");
  const openedMs = nowMs();
  await sleep(PLOT_MS);
  await shoot(
    browser,
    "topic",
    at("topics/orders/0"),
    ".messages pre",
    (page) => page.setViewportSize({ ...SIZE, height: 900 }),
  );
  await shoot(browser, "groups", at("groups/billing"), "section:nth-of-type(2) table");
  await shoot(browser, "raft", at("raft/orders/0"), ".node.leader", () => sleep(2_000));
  await shoot(browser, "operations", at("operations"), "form", async (page) => {
    const lead = "section:has-text('Choose a leader')";
    await page.selectOption(`${lead} select[name=topic]`, "orders");
    await page.fill(`${lead} input[name=partition]`, "0");
    await page.click(`${lead} form button`);
    await page.waitForSelector(".plan");
  });
  if (["overview", "jobs", "completed"].some(isWanted)) {
    await sleep(Math.max(0, openedMs + JOBS_PLOT_MS - nowMs()));
  }
  await shoot(browser, "overview", at(""), ".queue-summary.trouble");
  if (isWanted("jobs")) {
    await jobs.click("text=Details");
    await save(jobs, "jobs");
  }
  if (isWanted("completed")) {
    await jobs.click(".tabs .completed");
    await jobs.click(".finished:nth-child(2) >> text=Details");
    await save(jobs, "completed");
  }
  await jobs.close();
  cluster.brokers[1].process.signal("SIGKILL");
  await shoot(
    browser,
    "outage",
    at(""),
    ".headline h2:has-text('Broker b2')",
    (page) => page.evaluate(SHORTEN_DIRECTORY),
  );
  await shoot(browser, "history", at("history"), ".timeline .down", async (page) => {
    await page.focus(".timeline svg");
    await page.keyboard.press("ArrowLeft");
  });
});
await withHarness(async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, ["--http", "127.0.0.1:0"]);
  for (const line of ["deposit alice 100", "deposit bob 5", "transfer alice bob 30.50"]) {
    await cluster.at("a1").eventually(line);
  }
  const { text } = await cluster.process("a1").line("stderr", /serving HTTP/);
  const [, address] = /address=(\S+)/.exec(text)!;
  await cluster.kill("a3");
  await using browser = await launch(path);
  await shoot(browser, "atm", `http://${address}/`, ".headline.trouble", () => sleep(1_000));
});
Deno.exit(0);
