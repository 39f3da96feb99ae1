/** These scenes kill servers, and compare the pages with the times at which the cluster was down. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { confirmMajority, recordHistorySample } from "../../../lib/manager/metadata/history.ts";
import { eventually, type RunningProcess } from "../../../tools/harness/harness.ts";
import { clusterOf } from "../../manager/metadata/fixture.ts";
import type { Page } from "../../support/packages.ts";
import type { Scene } from "./scene.ts";

const MINUTE_MS = 60_000;

/** Chooses a time on the timeline, to within a pixel, and returns what the page says about it. */
async function verdictAt(page: Page, timeMs: number): Promise<string> {
  await page.$eval(".timeline svg", (svg, timeMs) => {
    const [fromMs, untilMs] = ["min", "max"].map((end) => +svg.getAttribute(`aria-value${end}`));
    const [left, right] = ["x1", "x2"].map((end) => +svg.querySelector(".grid").getAttribute(end));
    const x = left + (timeMs - fromMs) / (untilMs - fromMs) * (right - left);
    const clientX = svg.getBoundingClientRect().left + x;
    svg.dispatchEvent(new globalThis.MouseEvent("click", { clientX }));
  }, timeMs);
  await page.waitForSelector(".headline h2:not(:has-text('Now'))");
  return await page.innerText(".headline");
}

/** The managers' state machine holds 25 hours of records, of which it drops the first. */
export async function showDayOfHistory({ page, url }: Scene): Promise<void> {
  const managers = clusterOf(1);
  const startMs = Date.now() - 1_500 * MINUTE_MS;
  const servers = { s1: ["alive", 1, 0] };
  for (let second = 0; second <= 1_500 * 60; second += 5) {
    managers.timeMs = startMs + second * 1_000;
    const minute = second / 60;
    const full = minute % 30 === 15 && { said: ["fine", "All is well"], servers, topics: {} };
    const seen = JSON.stringify({ servers, ...full, rate: 5, behind: {} });
    if (Number.isInteger(minute)) managers.run(recordHistorySample, { term: 1, seen });
    else if (second !== 615 * 60 - 5) managers.run(confirmMajority, { term: 1 });
  }
  const moments = managers.machine.state.history.list.map(({ timeMs, seen }) => (
    { timeMs, ...JSON.parse(seen) }
  ));
  assert(moments.length > 1_400 && moments[0].said === undefined);
  await page.route(
    "**/dashboard/history?after=0",
    (route) => route.fulfill({ json: { status: "success", moments, acts: [] } }),
  );
  await page.route(
    /history\?after=[1-9]/,
    (route) => route.fulfill({ json: { status: "success", moments: [], acts: [] } }),
  );
  await page.goto(`${url}/history`);
  await page.reload();
  await page.click(".outages button:has-text('for 10 s')");
  await page.waitForSelector(".headline:has-text('Outage')");
  const chosenMs = Number(await page.getAttribute(".timeline svg", "aria-valuenow"));
  const { timeMs, outageMs } = moments.find((moment) => "outageMs" in moment);
  assertEquals(chosenMs, timeMs - outageMs / 2);
  for (
    const [key, verdict] of [
      ["ArrowRight", "Healthy"],
      ["PageUp", "Healthy"],
      ["Home", "Healthy"],
      ["PageUp", "Unknown"],
    ]
  ) {
    await page.press(".timeline svg", key);
    await page.waitForSelector(`.headline .badge:has-text('${verdict}')`);
  }
  await page.unrouteAll({ behavior: "ignoreErrors" });
}

interface Cluster {
  readonly addresses: readonly string[];
  readonly processes: readonly RunningProcess[];
  readonly restart: (number: number) => void;
}

export async function showLostMajority({ page, api }: Scene, cluster: Cluster): Promise<void> {
  const { addresses: [first, second, third], processes, restart } = cluster;
  await page.goto(`http://${third}/`);
  await page.waitForSelector("main.live .server >> nth=2");
  await processes[2].kill();
  await page.waitForSelector(".banner.lost:has-text('does not answer. The data below is from')");
  await page.waitForSelector(".headline.unknown");
  const links = await page.locator(".banner a").evaluateAll((all) => all.map(({ href }) => href));
  assertEquals(links.sort(), [first, second].map((address) => `http://${address}/`).sort());

  await page.goto(`http://${first}/#/history`);
  await page.waitForSelector(".timeline");
  await processes[1].kill();
  await page.waitForSelector(".banner.outdated:has-text('have had no majority since')");
  const downMs = Date.now();
  await page.waitForSelector(".headline:has-text('Now:') .badge:has-text('Outage')");
  await eventually("an outage of ten seconds", () => Date.now() - downMs >= 10_000);
  // The history must be readable during the outage too.
  await page.reload();
  await page.waitForSelector(".headline:has-text('Now:') .badge:has-text('Outage')");
  const restartMs = Date.now();
  restart(2);
  await eventually("a new record", async () => {
    const { moments } = await api.sendWithRetries("GET /dashboard/history", { after: restartMs });
    return moments.length > 0;
  }, 2 * MINUTE_MS);

  // This server has not seen the outage, so its page relies on the records alone.
  await eventually("the restarted server", () => page.goto(`http://${second}/#/history`));
  await page.waitForSelector(".timeline .outage");
  await page.selectOption("label:has-text('Show') select", "10 minutes");
  await eventually("the outage", async () => {
    assertMatch(await verdictAt(page, restartMs - 3_000), /Outage/);
    return true;
  });
}
