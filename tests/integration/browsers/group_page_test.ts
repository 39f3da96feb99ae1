/**
 * These tests check the web pages of an ATM and of a key-value node, which show the live state of
 * the Raft group and its problems.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { assertAccessible, launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { AtmCluster } from "../../../tools/harness/atm_cluster.ts";
import { type RunningProcess, skippedIf } from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";

const path = findChromium();
const inBrowser = skippedIf(path === null);

/** Returns the URL of a node's page. */
async function pageOf(process: RunningProcess): Promise<string> {
  const { text } = await process.line("stderr", /serving HTTP/);
  return `http://${/address=(\S+)/.exec(text)![1]}/`;
}

inBrowser.test("an ATM with --http shows its Raft group, and gives advice when the two other ATMs are killed", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, ["--http", "127.0.0.1:0"]);
  await cluster.at("a1").eventually("deposit alice 5");
  const url = await pageOf(cluster.process("a1"));
  await using browser = await launch(path!);
  for (const colorScheme of ["light", "dark"] as const) {
    const viewport = { width: colorScheme === "light" ? 1280 : 380, height: 800 };
    const context = await browser.newContext({ colorScheme, viewport });
    const { page, errors } = await openPage(context, url);
    await page.waitForSelector(".node.leader");
    await page.waitForSelector(".entries:has-text('deposit 5.00 to alice')");
    await assertAccessible(page, colorScheme);
    assertEquals(errors, []);
    await context.close();
  }
  const { page } = await openPage(await browser.newContext(), url);
  await page.waitForSelector(".headline.fine");
  await page.waitForSelector(".node.leader :text-is('leader, idle')");
  await page.waitForSelector(".node.follower :text-is('follower, idle') >> nth=1");
  await cluster.kill("a2", "a3");
  const headline = await page.textContent(
    ".headline.trouble:has-text('There is no majority: 2 of 3 nodes are needed')",
  );
  const { findings } = await cluster.at("a1").sendOk("explain");
  assert(headline!.includes(findings[0].text), "the page and the command say the same");
});

inBrowser.test("a key-value node's page shows its entries after a login with the token, and reports when the node is down", async (harness) => {
  const file = join(harness.temporaryDirectory(), "token");
  Deno.writeTextFileSync(file, "s3cret", { mode: 0o600 });
  const login = ["--token-file", file];
  // With lease reads, an idle leader keeps sending heartbeats.
  const flags = ["--http", "127.0.0.1:0", "--reads", "lease", ...login];
  const cluster = await KvCluster.start(harness, 3, flags);
  const set = await cluster.run(["k1"], ["set", "color", "blue"], [...login, "--timeout", "60s"]);
  assertEquals([set.stdout, set.code], ["ok\n", 0], set.stderr);
  const client = await harness.run(["token", "client", ...login]);
  await using browser = await launch(path!);
  const url = await pageOf(cluster.process("k1"));
  const { page } = await openPage(await browser.newContext(), url);
  await page.fill("input[name=token]", client.stdout.trim());
  await page.click(".signin button");
  await page.waitForSelector(".headline.fine");
  await page.waitForSelector(".entries :text('set \"color\" to 4 bytes')");
  // Heartbeats are hidden by default, so that they do not crowd out elections and entries.
  await page.waitForSelector(".feed :text('is leader in term')");
  const heartbeatCount = () => page.locator(".feed li", { hasText: "heartbeat" }).count();
  assertEquals(await heartbeatCount(), 0);
  await page.check("label:has-text('Heartbeats') input");
  await page.waitForSelector(".feed :text('heartbeat request')");
  await cluster.kill("k1");
  await page.waitForSelector(".banner:has-text('k1 does not answer. The data below is from')");
  await page.waitForSelector(".headline.unknown");
  assert(!/manager/i.test(await page.innerText("body")), "a node is not a manager");
});
