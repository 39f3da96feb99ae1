/** These tests run queues with the setting `perKey` in a cluster on virtual time. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { withLongestLines } from "../../../lib/cli/explain/longest_lines.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const ONE_SERVER = { managers: 1, brokers: 1, heartbeatMs: 200, electionTimeoutMs: 1_000 };
const HOURLY = { rate: { limit: 1, periodMs: 3_600_000 } };

async function findings(cluster: VirtualCluster) {
  const { client } = cluster.program;
  const ask = client.askServer.bind(client);
  const [status] = await cluster.settle(readStatus(client.managers.request.bind(client.managers)));
  const contacts = await cluster.settle(readContacts(status, ask, 5_000));
  const jobs = await cluster.settle(
    withLongestLines(allJobReports(contacts.values()), status, ask),
  );
  return explainJobs(evidenceOf(status, { contacts, jobs }));
}

async function untilCompleted(cluster: VirtualCluster, queue, count: number): Promise<void> {
  await cluster.settle((async () => {
    while ((await queue.counts()).completed < count) await sleep(cluster.program.clock, 100);
  })());
}

Deno.test("explain names the key that fills the lines", async () => {
  const memory = { budgets: [1024 * 1024], shares: ["key_lines"] };
  const cluster = await VirtualCluster.start(1, { ...ONE_SERVER, memory });
  const queue = cluster.program.client.queue("sync", { perKey: HOURLY });
  queue.process(() => {});
  await cluster.settle(
    queue.addMany(Array.from({ length: 400 }, (_, data) => ({ data, key: "acme" }))),
  );
  await cluster.settle(queue.add(0, { key: "small" }));
  await untilCompleted(cluster, queue, 2);
  const [finding, ...others] = await findings(cluster);
  assertEquals([finding.code, others], ["jobs_lines_full", []]);
  assertStringIncludes(finding.text, 'is that of key "acme"');
  await cluster.settle(queue.cancel({ state: "ready" }));
  await cluster.run(1_000);
  assertEquals(await findings(cluster), []);
});

Deno.test("small keys pass a large one until that has as many jobs as a plain table has spans", async () => {
  const tableSpans = 20;
  const cluster = await VirtualCluster.start(1, { ...ONE_SERVER, limits: { tableSpans } });
  const queue = cluster.program.client.queue("sync", { perKey: HOURLY });
  queue.process(() => {});
  for (let at = 0; at < tableSpans - 1; at += 1) {
    await cluster.settle(queue.addMany([{ data: at, key: "large" }, { data: at, key: `k${at}` }]));
    await untilCompleted(cluster, queue, at + 2);
  }
});

Deno.test("a suspended parent holds no slot, and its children are limited by their own keys", async () => {
  const cluster = await VirtualCluster.start(1, ONE_SERVER);
  const { client, clock } = cluster.program;
  const queue = client.queue("sync", { steps: true, perKey: { concurrency: 1 } });
  let [running, mostRunning] = [0, 0];
  queue.process(async (job) => {
    if (job.data === "parent") {
      await job.sleep("pause", 2_000);
      const children = [1, 2, 3].map(() => queue.child("child", { key: "acme" }));
      return (await job.children("parts", children)).length;
    }
    mostRunning = Math.max(mostRunning, running += 1);
    await sleep(clock, 100);
    running -= 1;
  }, { concurrency: 5 });
  await cluster.settle(queue.addMany([1, 2].map(() => ({ data: "parent", key: "acme" }))));
  await cluster.run(1_000);
  assertEquals((await cluster.settle(queue.counts())).suspended, 2);
  await untilCompleted(cluster, queue, 8);
  assert(mostRunning === 1, `${mostRunning} children ran at once`);
});

Deno.test("a worker prefetches no slow jobs that a new key would wait for, but does quick ones", async () => {
  const cluster = await VirtualCluster.start(1, ONE_SERVER);
  const { client, clock } = cluster.program;
  const queue = client.queue("mail", { perKey: { fair: true } });
  const addLarge = (data, length) =>
    cluster.settle(queue.addMany(Array.from({ length }, () => ({ data, key: "large" }))));
  await addLarge("slow", 8);
  await addLarge("quick", 200);
  const started: string[] = [];
  let mostHeld = 0;
  queue.process(async ({ data }) => {
    if (started.push(data) === 5) await queue.add("other", { key: "small" });
    if (data === "slow") await sleep(clock, 80);
    if (started.length === 100) mostHeld = (await queue.counts()).running;
  });
  await untilCompleted(cluster, queue, 209);
  assertEquals(started.indexOf("other"), 5);
  assert(mostHeld > 4, `the worker held ${mostHeld} jobs`);
});
