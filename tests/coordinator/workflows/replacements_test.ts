/** These tests check that a job starts only when a cancelled job with its id has ended. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { waitReason } from "../../../lib/monitor/dashboard/page/jobs/wait_reasons.js";
import { RestoreWatcher } from "../../../lib/coordinator/workflows/outbox/restore_watcher.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { QUIET, releaseScenario } from "./releases.ts";

const UPLOAD_MS = 60_000;

async function findingsOf(client) {
  const [status] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client), 5_000);
  return explainJobs(evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) }));
}

/** Cancels the job `old` during its long step, and adds the job `new` with the same id. */
async function replace({ orders, deploy, effects, wait }, options = {}) {
  const publish = (job) =>
    job.step("publish", async ({ signal }) => {
      signal.addEventListener("abort", () => effects.push(`aborted ${job.data}`));
      if (job.data === "old") await wait(UPLOAD_MS);
      effects.push(job.data);
    });
  await deploy(1, publish, { concurrency: 4 });
  const old = await orders.add("old", { id: "site", ...options });
  await wait(2_000);
  await orders.cancel({ id: "site" });
  const next = await orders.add("new", { id: "site", ...options });
  assertEquals(next.duplicate, false);
  await wait(2_000);
  return { old, next };
}

for (
  const [name, settings, options] of [
    ["a workflow", {}, {}],
    ["an ordered workflow, with a key", { ordered: true }, { key: "k" }],
    ["an ordered workflow, without a key", { ordered: true }, {}],
    ["a fair workflow", { perKey: { fair: true } }, { key: "k" }],
    ["a workflow with a limit of two jobs", { concurrency: 2 }, {}],
  ]
) {
  Deno.test(`in ${name}, a replacement waits for the cancelled job, and others do not`, () =>
    releaseScenario(async (world) => {
      const { next } = await replace(world, options);
      await (await world.orders.add("other", { id: "other" })).result();
      await next.result();
      assertEquals(world.effects, ["other", "old", "new"]);
    }, settings));
}

Deno.test("the job, the page and explain name the cancelled job, which force then aborts", () =>
  releaseScenario(async (world) => {
    const { client, orders, effects, versions, wait } = world;
    const { old, next } = await replace(world);
    for (let polls = 0; polls < 10; polls += 1, await wait(700)) {
      const job = await orders.get(next.address);
      assertEquals([job.attempts, job.obstacle.awaits], [0, old.address]);
      assertStringIncludes(job.obstacle.reason, `cancel ${old.address} by that address with force`);
      assertEquals(waitReason(job, {}, {}), `waits for the job ${old.address} with its id to end`);
      const findings = await findingsOf(client);
      assertEquals(findings.map(({ code }) => code), ["jobs_await_cancelled"]);
      assertStringIncludes(findings[0].text, `1 job until the cancelled job ${old.address}`);
      assertEquals((await versions()).postponed, 0);
    }
    assertEquals((await orders.get(next.address)).readyAtMs, null);
    assertEquals([await orders.retry(next.address), await orders.retry({ state: "delayed" })], [
      0,
      0,
    ]);
    assertEquals([effects, (await orders.get(old.address)).obstacle], [[], undefined]);
    await orders.cancel(old.address, { force: true });
    await next.result();
    await wait(15_000);
    assertEquals([effects.toSorted(), await findingsOf(client)], [["aborted old", "new"], []]);
  }));

Deno.test("the replacement of a waiting replacement also waits for the first job", () =>
  releaseScenario(async (world) => {
    const { orders, effects } = world;
    await replace(world);
    await orders.cancel({ id: "site" });
    await (await orders.add("newest", { id: "site" })).result();
    assertEquals(effects, ["old", "newest"]);
  }));

Deno.test("after a restore, neither job runs until the cancellation has been settled", async () => {
  const runs = [];
  const ordersOf = ({ client }) => client.workflow("orders", { version: 1 });
  const upload = (job) => job.step("upload", () => new Promise(() => runs.push(job.data)));
  const world = await World.start(1, ONE_SERVER);
  ordersOf(world).process(upload, QUIET);
  await world.settle(ordersOf(world).add("old", { id: "site" }));
  await world.cluster.run(2_000);
  await world.settle(ordersOf(world).cancel({ id: "site" }));
  await world.settle(ordersOf(world).add("new", { id: "site" }));
  const file = await world.backUp();

  const restored = await World.start(2, ONE_SERVER);
  // The coordinator notices only some time later that the topic has been opened.
  const { releaseEnded } = RestoreWatcher.prototype;
  RestoreWatcher.prototype.releaseEnded = () => Promise.resolve();
  try {
    await restored.restore(file);
    ordersOf(restored).process(upload, { ...QUIET, concurrency: 2 });
    await restored.cluster.run(5_000);
  } finally {
    RestoreWatcher.prototype.releaseEnded = releaseEnded;
  }
  assertEquals(runs, ["old"]);
  await restored.cluster.run(10_000);
  assertEquals(runs, ["old", "new"]);
});
