/** These tests open the dashboard of a real cluster in a real browser. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { assertAccessible, HORIZONTAL_OVERFLOW, launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { eventually, nowMs, skippedIf, TIMEOUT_MS } from "../../../tools/harness/harness.ts";
import { sendRequest } from "../../e2e/http_client.ts";
import { numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sweepCases } from "../../runner/sweeps.ts";

const path = findChromium();
const inBrowser = skippedIf(path === null);
const VIEWS = [
  "",
  "history",
  "topics",
  "topics/logs",
  "groups",
  "groups/billing",
  "groups/mail",
  "raft",
  "operations",
  "servers/b1",
];

inBrowser.test("every view is accessible and free of errors, in both themes and in a narrow window", async (harness) => {
  const managerFlags = ["--dashboard-operations"];
  const cluster = await QueueCluster.started(harness, { http: true, managerFlags });
  await cluster.createTopic("logs", 4);
  await cluster.runOk(["produce", "logs", "--partition", "0"], numberedLines(0, 500).join("\n"));
  await cluster.runOk(["consume", "logs", "--group", "billing", "--max", "100"]);
  const work = ["work", "logs", "--group", "mail", "--max", "1"];
  await harness.run([...work, "--bootstrap", cluster.bootstrap, "--", "true"]);
  const { http } = cluster.managers[0];
  await using browser = await launch(path!);
  for (const colorScheme of ["light", "dark"] as const) {
    const viewport = colorScheme === "light"
      ? { width: 1280, height: 800 }
      : { width: 380, height: 700 };
    const context = await browser.newContext({ colorScheme, viewport });
    // CI checks each view once, in the narrow window, and the first two also in the wide one.
    for (const view of sweepCases(VIEWS, (_, at) => colorScheme === "dark" || at < 2)) {
      const { page, errors } = await openPage(context, `http://${http}/#/${view}`);
      await page.waitForSelector("main.live section, main.live .note");
      if (view.includes("/")) {
        await page.waitForSelector("main.live section:nth-of-type(2) table");
      }
      const what = `${view} in ${colorScheme}`;
      await assertAccessible(page, what);
      const overhang = await page.evaluate(HORIZONTAL_OVERFLOW);
      assertEquals([errors, overhang], [[], 0], what);
      await page.close();
    }
    await context.close();
  }
  const context = await browser.newContext();
  const unlisted = await openPage(context, `http://${http}/#/groups/unlisted`);
  await unlisted.page.waitForSelector("text=The group unlisted is not listed");
  assertEquals(unlisted.errors, []);
  await unlisted.page.close();
  const { page } = await openPage(context, `http://${http}/#/topics/logs/0`);
  await page.waitForSelector(".messages pre");
  assert((await page.textContent(".messages pre"))!.startsWith("line "));
  // The page shows only the last entries, and each new leader has appended one in the meantime.
  await cluster.runOk(["produce", "logs", "--partition", "0"], "the last\n");
  await page.goto(`http://${http}/#/raft/logs/0`);
  await page.waitForSelector(".node.leader");
  await page.waitForSelector(".entries:has-text('1 message at offset 500')");
  await page.click("text=Pause");
  await page.click("text=Step back");
  await page.selectOption(".controls select", "0.1x");
  await page.click("button:text-is('Live')");
  await page.waitForSelector("button:text-is('Pause')");
  assertEquals(await page.inputValue(".controls select"), "live");
  await page.selectOption("h2 + label select", "logs/1");
  await page.reload();
  assertEquals(await page.inputValue("h2 + label select"), "logs/1");
  await page.goto(`http://${http}/#/operations`);
  await page.click("form:has(select[name=broker]) button");
  // The replicas of one of three brokers have nowhere to go, so the preview refuses.
  await page.waitForSelector("section:has-text('Drain a broker') .note.failed");
  const lead = "section:has-text('Choose a leader')";
  await page.fill(`${lead} input[name=partition]`, "0");
  await page.selectOption(`${lead} select[name=broker]`, "b2");
  await page.click(`${lead} form button`);
  const transfer = await page.textContent(`${lead} .plan`);
  assert(transfer!.includes("trilog cluster move logs/0 --to b2,"), transfer!);
  await page.click(`${lead} .plan button.main`);
  assert((await page.textContent(`${lead} .note.done`))!.includes("b2 will lead logs/0"));
  const reset = "section:has-text('Reset a group')";
  await page.selectOption(`${reset} select[name=group]`, "billing");
  await page.click(`${reset} form button`);
  const rewind = await page.textContent(`${reset} .plan`);
  assert(rewind!.includes("trilog group reset billing --topic logs --to earliest"), rewind!);
  await page.click(`${reset} .plan button.main`);
  const done = await page.textContent(`${reset} .note`);
  assert(done!.includes("Group billing was reset in 4 partitions"), done!);
  const place = "section:has-text('Move a partition')";
  await page.fill(`${place} input[name=partition]`, "1");
  await page.fill(`${place} input[name=to]`, "b3,b1,b2");
  await page.click(`${place} form button`);
  await page.click(`${place} .plan button.main`);
  assert((await page.textContent(`${place} .note`))!.includes("b3 will lead logs/1"));
  await page.click("section:has-text('Rebalance the cluster') form button");
  await page.click("section:has-text('Rebalance the cluster') .plan button.main");
  const evened = await page.textContent("section:has-text('Rebalance the cluster') .note.done");
  assert(evened!.includes("Partitions moving now"), evened!);
});

inBrowser.test("killed brokers and managers are shown at once, even with more tabs than the browser has connections", async (harness) => {
  // The dashboard must show the failure before the managers declare the broker dead.
  const managerFlags = ["--time-to-dead", "10m"];
  const cluster = await QueueCluster.started(harness, { http: true, managerFlags });
  const { http, process } = cluster.managers[0];
  await using browser = await launch(path!);
  const context = await browser.newContext();
  const tabs = [];
  for (let tab = 0; tab < 8; tab += 1) tabs.push(await openPage(context, `http://${http}/`));
  for (const { page } of tabs) await page.waitForSelector(".headline.fine");
  const killedMs = nowMs();
  cluster.brokers[1].process.signal("SIGKILL");
  await tabs[7].page.waitForSelector(".headline.suspect:has-text('Broker b2 may be down')");
  console.log(`suspect after ${Math.round(nowMs() - killedMs)} ms`);
  const history = (await openPage(context, `http://${http}/#/history`)).page;
  await history.waitForSelector(".timeline .down");
  // The most recent point in the history may have been recorded while a server was slow.
  await eventually("the past to have it", async () => {
    for (const key of ["End", "ArrowLeft"]) await history.press(".timeline svg", key);
    assertMatch((await history.textContent(".headline"))!, /UTC\S*: .*Broker b2 may be down/s);
    return true;
  }, 2 * TIMEOUT_MS);
  await history.close();
  for (const { process } of cluster.managers.slice(1)) process.signal("SIGKILL");
  await tabs[7].page.waitForSelector(".headline:has-text('The managers have no majority')");
  await tabs[7].page.goto(`http://${http}/#/raft`);
  await tabs[7].page.waitForSelector(".node.gone >> nth=1");
  process.signal("SIGKILL");
  await tabs[0].page.waitForSelector(".banner:has-text('m1 does not answer')");
  const other = await tabs[0].page.getAttribute(".banner a", "href");
  assertEquals(other, `http://${cluster.managers[1].http}/`);
});

inBrowser.test("the page asks for the token once, and stores only a cookie that scripts cannot read", async (harness) => {
  const file = join(harness.temporaryDirectory(), "token");
  Deno.writeTextFileSync(file, "s3cret", { mode: 0o600 });
  const managerFlags = ["--token-file", file, "--no-start-closed"];
  const cluster = new QueueCluster(harness, { http: true, managers: 1, brokers: 0, managerFlags });
  const { http, process } = cluster.managers[0];
  await process.line("stderr", /serving HTTP/);
  assertEquals((await sendRequest(http!, "GET /dashboard/events")).http, 401);
  await using browser = await launch(path!);
  const context = await browser.newContext();
  const { page } = await openPage(context, `http://${http}/`);
  for (
    const [user, secret, text] of [
      ["", "wrong", "this is not the client token"],
      ["ann", "wrong €", "the user or the password is wrong"],
      ["", "wrong €", "this is not the client token"],
    ]
  ) {
    await page.fill("input[name=user]", user);
    await page.fill("input[name=token]", secret);
    await page.click(".signin button");
    await page.waitForSelector(`.signin .note.failed:has-text('Cannot sign in: ${text}')`);
  }
  // Clients have a separate token, which is derived from the servers' token.
  const { stdout } = await harness.run(["token", "client", "--token-file", file]);
  await page.fill("input[name=token]", stdout.trim());
  await page.click(".signin button");
  await page.waitForSelector("main.live .headline");
  assertEquals(await page.evaluate("document.cookie"), "");
  await page.reload();
  await page.waitForSelector("main.live .headline");
});
