/** These tests deploy releases of a workflow while its jobs are unfinished. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { PermanentError } from "../../../lib/client/mod.ts";
import { ReplayError, replayJobs } from "../../../lib/client/testing/mod.ts";
import { releaseScenario } from "./releases.ts";
import { addWithoutVersion } from "./earlier_release.ts";

const around = (steps, before, after) => async (job) => {
  await steps(job, ...before);
  await job.waitFor("go");
  await steps(job, ...after);
  return job.version;
};

async function predicted(workflow, handler) {
  const { report } = await assertRejects(() => replayJobs(workflow, handler), ReplayError);
  return report.jobs.map(({ outcome, nextCalls, uncalled }) => [outcome, nextCalls, uncalled]);
}

Deno.test("a job keeps its starting version, which is 0 if it began without one", () =>
  releaseScenario(async ({ client, orders, deploy, steps, reaches, versions }) => {
    const jobs = await addWithoutVersion(client, orders, [1]);
    for (const version of [1, 2]) {
      await deploy(version, around(steps, ["a"], ["b"]));
      jobs.push(await orders.add(1));
      await reaches(jobs.at(-1), "suspended");
    }
    assertEquals((await versions()).versions, [0, 1, 2].map((version) => ({ version, jobs: 1 })));
    for (const job of jobs) await job.signal("go");
    assertEquals(await Promise.all(jobs.map((job) => job.result())), [0, 1, 2]);
    assertEquals((await versions()).versions, []);
  }));

Deno.test("a job that does not match is held without losing attempts, and a rollback heals it", () =>
  releaseScenario(async ({ orders, release, deploy, steps, effects, reaches, versions, wait }) => {
    const [good, bad] = [around(steps, ["a"], ["b"]), around(steps, ["a", "new"], ["b"])];
    await deploy(1, good);
    const job = await orders.add(1);
    await reaches(job, "suspended");
    assertEquals((await replayJobs(orders, good)).jobs[0].nextCalls, ["go"]);
    assertEquals(await predicted(release(2), bad), [["held", ["new"], ["go"]]]);
    await deploy(2, bad);
    await job.signal("go");
    await wait(220_000);
    const { held, examples } = await versions();
    const { state, attempts, errors } = await orders.get(job.address);
    assertEquals([held, state, attempts, errors.length, effects], [1, "delayed", 0, 1, ["a"]]);
    assertMatch(examples[0].mismatch.reason, /wait .?go.*job\.waive\("go"\)/);
    await deploy(1, good);
    await reaches(job, "done");
    assertEquals([effects, (await versions()).held], [["a", "b"], 0]);
  }));

Deno.test("no older worker receives a job in which a newer one has begun a step", () =>
  releaseScenario(async ({ orders, deploy, steps, effects, versions, wait, printed }) => {
    const worker = await deploy(2, (job) => job.step("refund", () => new Promise(() => {})));
    const job = await orders.add(1);
    await wait(1_000);
    await worker.stop({ graceMs: 0 });
    const ship = (job) => steps(job, "ship");
    for (const version of [1, undefined]) {
      await deploy(version, ship);
      await wait(15_000);
    }
    const { postponed, neededVersion } = await versions();
    assertEquals([effects, postponed, neededVersion], [[], 1, 2]);
    assert(printed.some((line) => line.includes("version 2 or higher")));
    assertEquals(await predicted(orders, ship), [["postponed", [], []]]);
    await deploy(3, ship);
    await job.result();
  }));

Deno.test("no worker is warned of a postponed job that has been cancelled", () =>
  releaseScenario(async ({ orders, deploy, wait, printed }) => {
    const warnings = () => printed.filter((line) => line.includes("version 2 or higher")).length;
    await deploy(2, (job) => job.waitFor("go"));
    const job = await orders.add(1);
    await wait(1_000);
    const worker = await deploy(1, () => {});
    await job.signal("go");
    await wait(15_000);
    await worker.stop();
    await orders.cancel(job.address);
    assert(warnings() > 0);
    printed.length = 0;
    await deploy(1, () => {});
    await (await orders.add(2)).result();
    assertEquals(warnings(), 0);
  }));

Deno.test("a job whose timeout is shorter than five seconds is held without losing attempts", () =>
  releaseScenario(async ({ orders, deploy, steps, reaches, wait }) => {
    await deploy(1, around(steps, ["a"], []));
    const job = await orders.add(1);
    await reaches(job, "suspended");
    await deploy(2, around(steps, ["b"], []), {}, { timeoutMs: 2_000 });
    await job.signal("go");
    await wait(30_000);
    assertEquals((await orders.get(job.address)).attempts, 0);
    assertMatch((await job.timeline()).lifetime.mismatch.reason, /job\.waive\("a"\)/);
  }));

Deno.test("a return, a fatal error and an unaccepted signal hold a job, and a waiver frees it", () =>
  releaseScenario(async ({ orders, deploy, steps, effects, reaches, wait }) => {
    await deploy(1, async (job) => {
      await job.waitFor("decision", { signals: ["yes", "no"] });
      await job.waitFor("later");
    });
    const job = await orders.add(1);
    await job.signal("no");
    await wait(2_000);
    const unaccepting = async (job) => {
      job.waive("later");
      await job.waitFor("decision", { signals: ["yes"] });
      await steps(job, "ship");
    };
    const fatal = () => Promise.reject(new PermanentError("typo"));
    for (
      const [handler, reason] of [[() => {}, /has not called/], [fatal, /typo/], [
        unaccepting,
        /does not accept/,
      ]]
    ) {
      await deploy(1, handler);
      await orders.retry(job.address);
      await wait(8_000);
      assertMatch((await job.timeline()).lifetime.mismatch.reason, reason);
    }
    await deploy(1, (job) => ["decision", "later", "other"].map((name) => job.waive(name)));
    await reaches(job, "done");
    assertEquals([await job.result(), effects], [[true, true, false], []]);
  }));

for (const version of [0, 1]) {
  Deno.test(`jobs of version ${version} that do not match occupy no slot`, () =>
    releaseScenario(async ({ client, orders, deploy, steps, wait, versions }) => {
      if (version === 0) await addWithoutVersion(client, orders, Array(8).fill(1));
      else await orders.addMany(Array(8).fill({ data: 1 }));
      await deploy(1, async (job) => {
        await job.step("charge", () => Promise.reject(new PermanentError("no"))).catch(() => {});
        await job.waitFor("go");
      });
      await wait(3_000);
      await deploy(1, (job) => steps(job, "ship"));
      await orders.retry({ state: "suspended" });
      await wait(500);
      await (await orders.add(2)).result({ timeoutMs: 2_000 });
      await wait(7_000);
      const { held, stopped } = await versions();
      assertEquals([held, stopped], [8, 0]);
    }));
}

for (const kind of ["own", "shared"]) {
  Deno.test(`runs that have vacated their ${kind} slots regain them before their steps`, () =>
    releaseScenario(async ({ client, orders, deploy, steps, wait }) => {
      await deploy(1, around(steps, [], []));
      const jobs = await orders.addMany(Array(6).fill({ data: 1 }));
      await wait(3_000);
      let [running, most] = [0, 0];
      const work = async () => {
        most = Math.max(most, running += 1);
        await wait(700);
        running -= 1;
      };
      const handler = (job) =>
        Promise.all([job.step("work", work), wait(300).then(() => job.waive("go"))]);
      await deploy(1, handler, kind === "own" ? { concurrency: 2 } : { slots: client.slots(2) });
      await orders.retry({ state: "suspended" });
      await wait(500);
      jobs.push(...await orders.addMany(Array(4).fill({ data: 2 })));
      await Promise.all(jobs.map((job) => job.result()));
      assertEquals(most, 2);
      most = 0;
      await Promise.all(
        (await orders.addMany(Array(4).fill({ data: 3 }))).map((job) => job.result()),
      );
      assertEquals(most, 2);
    }));
}

Deno.test("a replay warns of nested steps and outside cursors, with which old jobs still finish", () =>
  releaseScenario(async ({ client, orders, deploy, steps, reaches }) => {
    const handler = async (job) => {
      if (job.data === "nested") await job.step("outer", () => steps(job, "inner"));
      else if (!job.saved("page")) await job.save("page", 1);
      await job.waitFor("go");
    };
    const jobs = await addWithoutVersion(client, orders, ["nested", "cursor"]);
    await deploy(1, handler);
    for (const job of jobs) await reaches(job, "suspended");
    const warnings = (await replayJobs(orders, handler)).warnings.toSorted();
    assertMatch(warnings.join("\n"), /inner.*nested.*\n.*page.*outside steps/);
    await deploy(1, handler);
    for (const job of jobs) await job.signal("go").then(() => job.result());
  }));

Deno.test("a replay warns once about each stored step that is waived and not called", () =>
  releaseScenario(async ({ orders, release, deploy, steps, reaches }) => {
    await deploy(1, around(steps, ["charge", "refund"], []));
    for (const job of await orders.addMany([{ data: 1 }, { data: 2 }])) {
      await reaches(job, "suspended");
    }
    const { jobs, warnings } = await replayJobs(release(2), async (job) => {
      for (const name of ["charge", "refund", "go", "never stored"]) job.waive(name);
      await steps(job, "charge", "ship");
    });
    assertEquals(jobs.map(({ outcome }) => outcome), ["continues", "continues"]);
    assertEquals(warnings.length, 2);
    assertMatch(
      warnings.join("\n"),
      /stored step .?refund.*job\.waive.*\n.*stored wait .?go.*job\.waive/,
    );
  }));
