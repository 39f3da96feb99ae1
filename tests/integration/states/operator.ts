/**
 * This module captures the dashboard during incidents. A consumer group falls behind, brokers crash
 * and hang, and disks fill up and become corrupt.
 */

import { walkSync } from "@std/fs";
import { join } from "@std/path";
import type { Page } from "../../support/packages.ts";
import { SmallDisk } from "../../../lib/verify/chaos/small_disk.ts";
import { eventually, type Harness, nowMs, sleep } from "../../../tools/harness/harness.ts";
import { numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import type { Camera } from "./camera.ts";

const headlineWith = (words: string) => `.headline h2:has-text("${words}")`;

/**
 * Starts a cluster that keeps receiving orders while the only member of the group `billing` hangs.
 */
async function busyCluster(harness: Harness): Promise<QueueCluster> {
  const managerFlags = ["--dashboard-operations"];
  const cluster = await QueueCluster.started(harness, { http: true, managerFlags });
  await cluster.createTopic("orders", 6);
  await cluster.createTopic("payments", 4);
  const feeder = cluster.start("produce", "orders", "--key-separator", ":", "--timeout", "10m");
  const feed = async () => {
    for (let order = 1; !feeder.exited; order += 1) {
      await feeder.write(`customer-${order % 50}:{"order":${order},"item":"apples"}\n`);
      await sleep(50);
    }
  };
  feed().catch(() => {});
  // Brokers report a group's lag only after its first commit.
  await cluster.runOk(["consume", "orders", "--group", "billing", "--follow", "--max", "20"]);
  const words = ["--group", "billing", "--follow", "--session-timeout", "5m"];
  const billing = cluster.start("consume", "orders", ...words);
  await billing.line("stdout", /order/);
  billing.signal("SIGSTOP");
  return cluster;
}

export async function operator(harness: Harness, camera: Camera): Promise<void> {
  const cluster = await busyCluster(harness);
  const page = await camera.open(`http://${cluster.managers[0].http}/`);
  const go = (view: string) => page.goto(`http://${cluster.managers[0].http}/#/${view}`);
  await camera.shoot(page, "operator-01-healthy", ".headline.fine");
  await go("topics/orders/0");
  await camera.shoot(page, "operator-02-topic", ".messages pre");
  await page.check("label:has-text('Follow') input");
  await camera.shoot(page, "operator-03-follow", ".messages pre", "h2:has-text('Messages of')");
  await page.fill("input[name=key]", "customer-7");
  await page.click("button:text-is('Find')");
  const found = "section:has-text('Messages with a key')";
  await camera.shoot(page, "operator-04-key", `${found} pre`, found);
  await go("");
  // A group is reported as falling behind after one minute.
  await page.waitForSelector(headlineWith("falling further behind"), { timeout: 120_000 });
  await camera.shoot(page, "operator-05-behind", ".headline");
  await outage(cluster, camera, page, go);
  await go("history");
  await page.waitForSelector(".timeline .down");
  await page.locator(".timeline .down").last().click({ force: true });
  await camera.shoot(page, "operator-11-history", ".headline");
  await cluster.createTopic("clicks", 200);
  await go("topics/clicks");
  await page.click("button.sort:has-text('Leader')");
  await camera.shoot(page, "operator-12-sorted", "th[aria-sort]");
  await go("");
  await cluster.managers[1].process.kill();
  await camera.shoot(page, "operator-13-manager-down", ".headline:has-text('Manager m2')");
  await cluster.managers[0].process.kill();
  await camera.shoot(page, "operator-14-page-alone", ".banner a");
}

async function outage(
  cluster: QueueCluster,
  camera: Camera,
  page: Page,
  go: (view: string) => Promise<unknown>,
): Promise<void> {
  const [, second, third] = cluster.brokers;
  await second.process.kill();
  await camera.shoot(page, "operator-06-one-down", headlineWith("Broker b2"));
  await third.process.kill();
  const killedMs = nowMs();
  const since = () => `${Math.round(nowMs() - killedMs)} ms after the second kill`;
  await Promise.all([
    page.waitForSelector(headlineWith("Writes have stopped")).then(() =>
      console.log(`page: ${since()}`)
    ),
    cluster.run(["explain"]).then(({ stdout }) => console.log(`explain: ${since()}\n${stdout}`)),
  ]);
  await camera.shoot(page, "operator-07-two-down", headlineWith("Writes have stopped"));
  await go("servers/b2");
  await camera.shoot(page, "operator-08-broker", "h2:has-text('Partitions')");
  await go("operations");
  await page.click("form:has(select[name=broker]) button");
  await camera.shoot(page, "operator-09-refusal", ".plan, .note.failed");
  await go("");
  for (const broker of [second, third]) cluster.restart(broker);
  await cluster.ready();
  await cluster.allOk();
  second.process.signal("SIGSTOP");
  await camera.shoot(page, "operator-10-paused", ".headline:has-text('suspended or hung')");
  second.process.signal("SIGCONT");
}

/** Corrupts the first bytes of the logs that hold the messages. */
function corruptLogs(directory: string): void {
  const holdsLines = (path: string) => Deno.readTextFileSync(path).includes("line 100");
  for (const { path } of walkSync(join(directory, "groups"), { includeDirs: false })) {
    if (!holdsLines(path)) continue;
    const bytes = Deno.readFileSync(path);
    for (let at = 0; at < 2_000; at += 1) bytes[at] ^= 0xff;
    Deno.writeFileSync(path, bytes);
  }
}

export async function disks(harness: Harness, camera: Camera): Promise<void> {
  const cluster = new QueueCluster(harness, { http: true, managers: 1, brokers: 0 });
  Deno.mkdirSync(join(cluster.data, "b1"));
  const disk = await SmallDisk.mount(join(cluster.data, "b1"), "64m");
  if (typeof disk === "string") return console.log(`no full disk: ${disk}`);
  harness.defer(() => disk.unmount());
  Deno.chmodSync(disk.directory, 0o700);
  const [, second] = ["b1", "b2", "b3"].map((id) => cluster.addBroker(id));
  await cluster.ready();
  await cluster.createTopic("orders", 1);
  const lines = numberedLines(0, 50_000).join("\n");
  await cluster.runOk(["produce", "orders"], lines);
  const page = await camera.open(`http://${cluster.managers[0].http}/`);
  disk.fill();
  await cluster.run(["produce", "orders"], lines);
  await camera.shoot(page, "disks-1-full", ".server.full");
  await second.process.terminate();
  corruptLogs(join(cluster.data, "b2"));
  cluster.restart(second);
  await camera.shoot(page, "disks-2-full-and-rotten", ".headline:has-text('damaged')");
  console.log((await cluster.run(["explain"])).stdout);
  disk.free();
  await eventually("the repair", async () => {
    return (await cluster.status()).partitions.every(({ state }) => state === "ok");
  });
  await page.goto(`http://${cluster.managers[0].http}/#/history`);
  await camera.shoot(page, "disks-3-history", ".timeline .repairs");
}
