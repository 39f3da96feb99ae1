/** These tests check what operators learn about jobs that cannot continue, or cannot run again. */

import { assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { jobLines, jobRow } from "../../../lib/cli/job/job_view.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { PermanentError } from "../../../lib/client/mod.ts";
import { failure } from "../jobs/results/scenario.ts";
import { releaseScenario } from "./releases.ts";
import { MismatchError } from "../../../lib/client/workers/job_errors.ts";
import { WORKFLOW_VERSION } from "../../../lib/client/workers/work_options.ts";
import { addWithoutVersion } from "./earlier_release.ts";

async function findingsOf(client) {
  const [status] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client), 5_000);
  return explainJobs(evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) }));
}

const decline = () => Promise.reject(new PermanentError("declined"));
const paying = async (job) => {
  await job.step("pay", decline).catch(() => {});
  await job.waitFor("go");
};
const shipping = (job) => job.step("ship", () => {});

for (
  const [kind, code, before, after, reason] of [
    ["held", "jobs_held", 1, 2, /step .?pay.*job\.waive\("pay"\)/],
    ["postponed", "jobs_need_higher_version", 2, 1, /Start a worker with version 2/],
  ]
) {
  Deno.test(`the job, the counts and explain agree while a job is ${kind}, and afterwards`, () =>
    releaseScenario(async ({ client, orders, deploy, reaches, versions, wait }) => {
      await deploy(before, paying);
      const job = await orders.add(1);
      await reaches(job, "suspended");
      await deploy(after, shipping);
      await job.signal("go");
      // A held job passes through all its states in this time.
      for (const ms of [10_000, ...Array(25).fill(3_000)]) {
        await wait(ms);
        const { obstacle } = await orders.get(job.address);
        const findings = (await findingsOf(client)).filter((one) => one.code !== "jobs_failing");
        const { held, stopped, postponed } = await versions();
        assertEquals([obstacle.kind, findings.map(({ code }) => code)], [kind, [code]]);
        assertEquals({ held, stopped, postponed }, {
          held: 0,
          stopped: 0,
          postponed: 0,
          [kind]: 1,
        });
        assertMatch(obstacle.reason, reason);
        assertStringIncludes(findings[0].advice, obstacle.reason);
      }
      await deploy(before, paying);
      await reaches(job, "done");
      assertEquals((await findingsOf(client)).filter((one) => one.code === code), []);
    }, { retries: 100, backoffMs: 20_000, longestBackoffMs: 20_000 }));
}

Deno.test("they also agree on a job that a worker of release 0.10.0 has stopped", () =>
  releaseScenario(async ({ client, orders, deploy, reaches, versions, wait }) => {
    const [job] = await addWithoutVersion(client, orders, [1]);
    const worker = client.work("orders", { group: "orders", [WORKFLOW_VERSION]: 1 });
    await (await worker.next()).retry({ error: new MismatchError("Restore the call") });
    await worker.stop();
    await wait(10_000);
    const { obstacle } = await orders.get(job.address);
    const findings = (await findingsOf(client)).filter((one) => one.code !== "jobs_failing");
    assertEquals([obstacle.kind, (await versions()).stopped], ["stopped", 1]);
    assertEquals(findings.map(({ code }) => code), ["jobs_stopped"]);
    assertStringIncludes(findings[0].advice, obstacle.reason);
    await deploy(1, shipping);
    await reaches(job, "done");
    assertEquals((await findingsOf(client)).filter((one) => one.code === "jobs_stopped"), []);
  }, { backoffMs: 20_000 }));

Deno.test("a hold is no failed attempt, and a job that has healed shows it as past", () =>
  releaseScenario(async ({ client, orders, deploy, reaches, wait }) => {
    const waitingTwice = async (job) => {
      await paying(job);
      await job.waitFor("end");
    };
    await deploy(1, waitingTwice);
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await deploy(2, shipping);
    await job.signal("go");
    await wait(10_000);
    assertStringIncludes((await job.status()).error.message, "has not called");
    await deploy(1, waitingTwice);
    await reaches(job, "suspended");
    assertMatch((await job.status()).error.message, /^The job was held, which cost no attempt/);
    const stored = await client.jobs("orders").get(job.address);
    assertStringIncludes(jobRow(stored, 0).at(-1), "was held");
    const timeline = { steps: [{}], lifetime: { version: 1, highestVersion: 1, endMessages: [] } };
    const shown = jobLines(stored, timeline).join("\n");
    assertMatch(shown, /1 error listed below.*was held.*has not called/s);
    assertNotMatch(shown, /failed/);
  }));

Deno.test("explain says that a dead job may refuse retries, if it has steps", () =>
  releaseScenario(async ({ client, orders, deploy, reaches }) => {
    await client.createTopic("refunds");
    await deploy(1, async (job) => {
      await job.step("plan", (step) => step.sendAtEnd("refunds", 1, { ifDead: true }));
      await decline();
    });
    await reaches(await orders.add(1), "dead");
    const { advice } = (await findingsOf(client)).find(({ code }) => code === "jobs_died");
    assertStringIncludes(advice, "(ifDead) cannot be retried");
  }));

for (const history of [undefined, true]) {
  Deno.test(`a restarted job is not run again, ${history ? "with" : "without"} a history`, () =>
    releaseScenario(async ({ orders, deploy, reaches, wait }) => {
      await deploy(1, async (job) => {
        if (job.restarts === 0 && job.data !== "plain") await job.restart(job.data);
        if (job.data === "dead") await decline();
        await job.step("large", () => "x".repeat(100_000));
        if (job.data === "cancelled") await job.waitFor("go");
      });
      const states = { done: "done", dead: "dead", cancelled: "suspended", plain: "done" };
      const jobs = {};
      for (const [data, state] of Object.entries(states)) {
        await reaches(jobs[data] = await orders.add(data), state);
      }
      await orders.cancel(jobs.cancelled.address);
      await wait(3_000);
      for (const { address } of [jobs.done, jobs.dead, jobs.cancelled]) {
        await failure(orders.rerun(address), "invalid_argument", "it has restarted");
      }
      if (!history) return;
      assertEquals((await jobs.done.history()).steps[0].value.length, 100_000);
      const { added, leftOut: [{ reason, addresses, message }] } = await orders.rerun({
        state: "done",
      });
      assertEquals([added, reason, addresses], [1, "no_input", [jobs.done.address]]);
      assertMatch(message, /1 job with restarts/);
    }, { history }));
}

Deno.test("a forced cancellation does not wait for a running step", () =>
  releaseScenario(async ({ orders, deploy, reaches, wait }) => {
    await deploy(1, (job) => job.step("slow", () => wait(100_000)));
    const job = await orders.add(1);
    await reaches(job, "running");
    await wait(1_000);
    assertEquals([await orders.cancel(job.address), (await job.status()).state], [1, "running"]);
    assertEquals(await orders.cancel(job.address, { force: true }), 1);
    assertEquals((await job.status()).state, "cancelled");
  }));
