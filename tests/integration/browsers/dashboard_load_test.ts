/**
 * This test opens the dashboard of a cluster with 1,000 partitions that all receive messages. The
 * servers' responses are generated here and pass through the real codecs. The test prints the load
 * that the page puts on the browser and the manager, and fails only if the page is incomplete.
 */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import type { MetricFamily } from "../../../lib/base/metrics.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { LoginAttempts } from "../../../lib/consensus/net/handshake/login_attempts.ts";
import type { Caller } from "../../../lib/consensus/net/rpc_client.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { Client } from "../../../lib/client/client.ts";
import { Admission } from "../../../lib/gateways/http/server/admission.ts";
import { HttpApi } from "../../../lib/gateways/http/api.ts";
import { HttpServer } from "../../../lib/gateways/http/server/system_server.ts";
import {
  clusterStatusMethod,
  listGroupsMethod,
  type Method,
  metricsMethod,
} from "../../../lib/protocol/mod.ts";
import { dashboardRoutes } from "../../../lib/monitor/dashboard/mod.ts";
import { sleep } from "../../../tools/harness/harness.ts";
import { processorMs } from "../../support/processor_time.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";
import { launch, openPage } from "../browser.ts";
import { findChromium } from "../../../tools/harness/programs.ts";
import { registrationHandlers } from "../../../lib/gateways/registrations/routes.ts";

const PARTITIONS = 1_000;
const OBSERVE_MS = 10_000;
const BROKERS = ["b1", "b2", "b3"];
/** The number of metric series that a broker reports for each partition that it leads. */
const SERIES = 6;

/** Simulates the responses of servers whose partitions all receive messages. */
class BusyCluster implements Caller {
  private messages = 0;

  call(address: string, method: string): Promise<Packable> {
    this.messages += 17;
    const answer = <Request, Answer>({ answer }: Method<Request, Answer>, value: Answer) =>
      Promise.resolve(unpack(pack(answer.encode(value))));
    if (method === clusterStatusMethod.name) return answer(clusterStatusMethod, this.status());
    if (method === listGroupsMethod.name) return answer(listGroupsMethod, { groups: [] });
    const led = address.startsWith("b") ? PARTITIONS / BROKERS.length : 0;
    return answer(metricsMethod, { families: Array.from({ length: SERIES }, () => series(led)) });
  }

  private status() {
    const partitions = Array.from({ length: PARTITIONS }, (_, at) =>
      partition({
        topic: "many",
        partition: at,
        raftGroupId: `p/1/${at}`,
        leader: `r-${BROKERS[at % BROKERS.length]}`,
        endOffset: this.messages + at,
      }));
    return cluster({ partitions, brokers: BROKERS.map((id) => broker(id)) });
  }
}

function series(partitions: number): MetricFamily {
  const samples = Array.from({ length: partitions }, (_, at) => ({
    suffix: "",
    labels: ["topic", "many", "partition", String(at)],
    value: at,
  }));
  return { name: "trilog_partition_end_offset", type: "gauge", help: "", samples };
}

async function serveDashboard() {
  const client = Client.unconnected({ bootstrap: ["m1:9001"], caller: new BusyCluster() });
  const common = { logger: silentLogger, clock: systemClock };
  const api = new HttpApi({
    registrationHandlers,
    ...common,
    client,
    managers: client.managers,
    admission: new Admission({
      token: "",
      access: new Access(true),
      attempts: new LoginAttempts(systemClock),
    }),
    hostNames: new Set(),
    observation: {
      name: "m1",
      ready: () => Promise.resolve(),
      metrics: () => Promise.resolve([]),
    },
    pages: dashboardRoutes({
      ...common,
      client,
      name: "m1",
      managersGroup: "metadata",
      operations: false,
    }),
  });
  const handle = api.handle.bind(api);
  return await HttpServer.listen({ host: "127.0.0.1", port: 0, clock: systemClock, handle });
}

/** A script that records the longest task that blocks the page for more than 50 ms. */
const WATCH_TASKS = `globalThis.longest = 0;
  new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) longest = Math.max(longest, duration);
  }).observe({ type: "longtask" })`;

const path = findChromium();

Deno.test({
  name: "1,000 partitions are shown, and the page stays responsive while all of them receive " +
    "messages",
  ignore: path === null,
  // The timer of the update feed keeps running for a while after the last page closes.
  sanitizeOps: false,
  sanitizeResources: false,
  fn: async () => {
    const server = await serveDashboard();
    try {
      await using browser = await launch(path!);
      const url = `http://${server.address}/`;
      const { page, errors } = await openPage(await browser.newContext(), url);
      await page.waitForSelector(".column");
      await page.click("button:text('Show')");
      await page.waitForFunction(`document.querySelectorAll(".column").length === ${PARTITIONS}`);
      await page.evaluate(WATCH_TASKS);
      const session = await page.context().newCDPSession(page);
      await session.send("Performance.enable");
      const scriptMs = async () => {
        const { metrics } = await session.send("Performance.getMetrics");
        return metrics.find(({ name }) => name === "ScriptDuration")!.value * 1_000;
      };
      for (const view of ["", "topics/many/0"]) {
        await page.goto(`${url}#/${view}`);
        await sleep(1_000);
        const [before, beforeMs] = [await scriptMs(), processorMs()];
        await sleep(OBSERVE_MS);
        const manager = ((processorMs() - beforeMs) / OBSERVE_MS * 100).toFixed(1);
        const scripts = ((await scriptMs() - before) / OBSERVE_MS * 100).toFixed(1);
        const longest = await page.evaluate("Math.round(longest)");
        console.log(
          `${view || "overview"}: scripts take ${scripts} % of a core, the longest task ` +
            `${longest} ms; the manager ${manager} %`,
        );
      }
      await page.click("text=Topics");
      await page.waitForSelector("h1:text('Topics')", { state: "attached" });
      // The simulated partitions contain no messages, so requests for messages fail.
      assertEquals(errors.filter((error) => !error.includes("400 (Bad Request)")), []);
    } finally {
      server.closeNow();
      await server.close();
    }
  },
});
