/** These tests check what the servers store and decide about the steps of a workflow, through HTTP. */

import { assertEquals, assertMatch } from "@std/assert";
import { RestWorld, SEND, WORK } from "../../gateways/http/rest_world.ts";

const GROUP = "/groups/senders";
const ERROR = { name: "TypeError", message: "no carrier", may_have_succeeded: false };
const NEW = { headers: { "trilog-knows-failures": "true" } };
const ENDED = { steps_ended: true, pause_seconds: 0 };

function workflow(settings, test, options = { brokers: 1 }) {
  return RestWorld.run(options, async (world) => {
    await world.ok(`PUT ${GROUP}`, { topics: ["mail"], workflow: true, ...settings });
    const take = async (more = NEW, wait_seconds = 5) =>
      (await world.ask(`POST ${WORK}/take`, { wait_seconds }, more)).jobs[0];
    const post = (route, job, fields = {}) =>
      world.ok(`POST ${WORK}/${route}`, { job: job.job, ...fields });
    await test({ world, take, post });
  });
}

const KINDS = { plain: {}, ordered: { ordered: true }, fair: { per_key: { concurrency: 1 } } };
for (const [kind, settings] of Object.entries(KINDS)) {
  Deno.test(`in a ${kind} group, a stored failure waits for a worker that knows it, and holds up no other job`, () =>
    workflow(settings, async ({ world, take, post }) => {
      await world.ok(SEND, { text: "a", id: "a", key: "a" });
      await post("retry", await take(), ENDED);
      const job = await take();
      const stored = await post("step", job, { name: "ship", error: ERROR });
      assertEquals(stored, { value: null, attempt: 1, error: ERROR });
      assertEquals((await post("step", job, { name: "ship", value: 1 })).error, ERROR);
      await post("release", job, ENDED);
      await world.ok(SEND, { text: "b", id: "b", key: "b" });
      const other = await take({});
      assertEquals(other.id, "b");
      await post("done", other);
      const { jobs, warning } = await world.ok(`POST ${WORK}/take`, { wait_seconds: 5 });
      assertEquals(jobs, []);
      assertMatch(warning, /have a failed step/);
      const postponed = () =>
        world.cluster.deployment.brokers[0].broker.coordinators.leaderships.all.values()
          .reduce(
            (sum, { work }) => sum + (work?.steps.postponedJobs.countOf("senders") ?? 0),
            0,
          );
      assertEquals(postponed(), 1);
      const [old, again] = await Promise.all([take({}), take()]);
      assertEquals([old, again.attempt, postponed()], [undefined, 1, 0]);
      assertEquals(again.steps, [{ name: "ship", kind: "step", error: ERROR }]);
    }));
}

Deno.test("a stored failure outlasts a failover, a death and a retry, and reaches the history", () =>
  workflow({ history: {} }, async ({ world, take, post }) => {
    await world.ok(SEND, { text: "a", id: "a" });
    const job = await take();
    await post("step", job, { name: "ship", error: { ...ERROR, message: "x".repeat(3_000) } });
    await post("reject", job, { steps_ended: true });
    world.killCoordinator();
    await world.sleep(5_000);
    const error = { ...ERROR, message: "x".repeat(2_048) };
    assertEquals((await world.ok(`GET ${GROUP}/job/timeline?id=a`)).steps[0].error, error);
    await world.ok(`POST ${GROUP}/jobs/retry`, { state: "dead" });
    const again = await take();
    assertEquals([again.steps[0].error, again.interrupted_after], [error, undefined]);
    await post("done", again);
    const { steps } = await world.ok(`GET ${GROUP}/job/history?id=a`);
    assertEquals(steps[0].error, error);
  }, { brokers: 3 }));

const INTERRUPTIONS = {
  "a report without steps_ended": (_, post, job) => post("retry", job, { pause_seconds: 0 }),
  "an expired lease": (world) => world.sleep(12_000),
  "a timeout": async (world, _, { job }) => {
    while ((await world.ask(`POST ${WORK}/renew`, { job })).http === 200) await world.sleep(2_000);
  },
};
for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  Deno.test(`${name} is remembered through later steps, a death and a retry`, () =>
    workflow({ lease_seconds: 10, timeout_seconds: 20 }, async ({ world, take, post }) => {
      await world.ok(SEND, { text: "a" });
      const first = await take();
      await post("step", first, { name: "charge" });
      await interrupt(world, post, first);
      const second = await take();
      await post("step", second, { name: "mail" });
      await post("reject", second, { steps_ended: true });
      await world.ok(`POST ${GROUP}/jobs/retry`, { state: "dead" });
      assertEquals([first, second, await take()].map((job) => job.interrupted_after), [
        undefined,
        1,
        1,
      ]);
    }));
}

Deno.test("a step or a save restarts the timeout on request, and a later job still times out", () =>
  workflow({ timeout_seconds: 10, lease_seconds: 90, retries: 0 }, async ({ world, post }) => {
    for (const text of ["healthy", "plain"]) await world.ok(SEND, { text });
    await world.sleep(1_000);
    const [healthy, plain] = await world.take();
    const codes = [];
    for (let at = 0; at < 4; at += 1) {
      await world.sleep(8_000);
      await post(at % 2 ? "step" : "save", healthy, { name: `s${at}`, restart_timeout: true });
      codes.push((await world.ask(`POST ${WORK}/step`, { job: plain.job, name: `s${at}` })).code);
    }
    assertEquals(codes, [undefined, "fenced", "fenced", "fenced"]);
    assertEquals((await world.ok(`GET ${GROUP}`)).workers[0].oldest_job_seconds > 30, true);
    await world.sleep(13_000);
    assertEquals((await world.ok(`GET ${GROUP}`)).counts.running, 0);
  }));

Deno.test("only the permanent failure of a child reaches its parent before a repair", () =>
  workflow({ retries: 0 }, async ({ world, take, post }) => {
    await world.ok(SEND, { text: "parent", id: "p" });
    const children = Array(4).fill({ topic: "mail", group: "senders", text: "child" });
    await post("wait", await take(), { name: "all", children, report_permanent: true });
    await post("reject", await take(), { error: "declined" });
    await post("retry", await take());
    await post("reject", await take(), { awaits_repair: true });
    await world.ask(`POST ${WORK}/done`, { job: (await take()).job, result: "x".repeat(70_000) });
    await world.sleep(150_000);
    const { steps: [step] } = await world.ok(`GET ${GROUP}/job/timeline?id=p`);
    assertEquals(step.children.map((child) => child.awaits_retry), [undefined, true, true, true]);
    const { count, reported } = await world.ok(`POST ${GROUP}/jobs/retry`, { state: "dead" });
    assertEquals([count, reported], [3, 1]);
    for (let done = 0; done < count; done += 1) await post("done", await take());
    const { steps: [{ value }] } = await take();
    assertEquals(value.map(({ state }) => state), ["dead", "done", "done", "done"]);
  }));
