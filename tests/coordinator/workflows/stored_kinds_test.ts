/** These tests continue the four kinds of queue of release 0.10.0, from the records that it leaves. */

import { assertEquals, assertMatch } from "@std/assert";
import { createCoordinatorTopicMethod } from "../../../lib/protocol/mod.ts";
import { smallScenario } from "../jobs/results/scenario.ts";
import { storeEntries, storeSettings } from "./earlier_release.ts";
import { RawWorker } from "./raw_worker.ts";

const QUIET = { onError() {}, concurrency: 20 };
const WORKFLOW = { steps: true, workflow: true, timeoutMs: 3_600_000 };

const step = (name, value = null) => ({
  kind: "step",
  name,
  value: value && JSON.stringify(value),
});
const cursor = (name, value) => ({ kind: "cursor", name, value: JSON.stringify(value) });
const GO = { kind: "signal", name: "go", signals: ["go"] };
/** A timeout of 0 ends this wait at once. */
const POLL = { kind: "signal", name: "poll", signals: ["poll"], forMs: 0 };
const DECLINED = { name: "Error", message: "503", mayHaveSucceeded: false };

const order = (wait, isSkipped = (_job) => false) => async (job, run) => {
  await run("charge");
  const isReserved = !isSkipped(job) && await run("reserve").then(() => true, () => false);
  if (!isReserved) await run("refund");
  await wait(job);
  if (isReserved) await run("ship");
};
const go = (job) => job.waitFor("go");
const poll = (job) => job.waitFor("poll", { timeoutMs: 0 });

/** Each has the record of a job, its handler, and the steps that this must still run. */
const NEW = { entries: [], handler: order(go), effects: "charge reserve ship" };
const SUSPENDED = { ...NEW, entries: [step("charge"), step("reserve"), GO], effects: "ship" };
const BETWEEN_STEPS = { ...NEW, entries: [step("charge")], effects: "reserve ship" };
const COMPENSATED = {
  ...NEW,
  entries: [step("charge"), { ...step("reserve"), error: DECLINED }, step("refund"), GO],
  effects: "",
};
const OF_VERSION_0 = [
  SUSPENDED,
  BETWEEN_STEPS,
  { ...SUSPENDED, entries: [step("charge"), step("removed"), step("reserve"), GO] },
  {
    entries: [step("inner"), step("outer"), GO],
    handler: (job, run) => run("outer", () => run("inner")).then(() => go(job)),
    effects: "",
  },
  {
    entries: [step("inner"), step("outer")],
    handler: (_, run) => run("outer", () => run("inner")).then(() => run("mail")),
    effects: "mail",
  },
  {
    entries: [step("fast")],
    handler: (_, run) => Promise.all([run("slow"), run("fast")]),
    effects: "slow",
  },
  {
    entries: [step("row 0"), POLL, cursor("row", 1)],
    async handler(job, run) {
      for (let row = job.saved("row") ?? 0; row < 2; row += 1) {
        await run(`row ${row}`);
        if (row === 0) await poll(job);
        await job.save("row", row + 1);
      }
    },
    effects: "row 1",
  },
];

const KINDS = {
  "a plain queue": { settings: {}, version: 0, begun: [] },
  "a plain queue with steps": { settings: { steps: true }, version: 0, begun: OF_VERSION_0 },
  "a workflow without a version": {
    settings: WORKFLOW,
    version: 0,
    begun: [...OF_VERSION_0, COMPENSATED],
  },
  "a workflow with a version": {
    settings: WORKFLOW,
    version: 1,
    begun: [SUSPENDED, BETWEEN_STEPS, COMPENSATED],
  },
};

/** Creates a queue with one job for each record. */
async function stored(client, name, { settings, version }, records) {
  await client.createTopic(name, { untilDone: true });
  await client.managers.request(createCoordinatorTopicMethod, { topics: [name] }, 15_000);
  await storeSettings(client, name, settings);
  const addresses = [];
  for (const at of records.keys()) addresses.push((await client.enqueue(name, `${at}`)).address);
  await storeEntries(client, name, records.length, (at) => records[at], version);
  const queue = client.queue(name, { retries: 1, backoffMs: 10 });
  return { queue, jobs: addresses.map((address) => queue.job(address)) };
}

function runner(job, effects: string[], work = (_name) => {}) {
  return (name, inner = () => work(name)) => job.step(name, () => effects.push(name) && inner());
}

for (const [name, kind] of Object.entries(KINDS)) {
  Deno.test(`the jobs of ${name} finish, and only those that have begun keep their version`, () =>
    smallScenario(async ({ client }) => {
      const cases = [NEW, ...kind.begun];
      const { queue, jobs } = await stored(client, "q", kind, cases.map(({ entries }) => entries));
      const effects = cases.map(() => []);
      const worker = queue.process(async (job) => {
        await cases[job.data].handler(job, runner(job, effects[job.data]));
        return job.version;
      }, QUIET);
      await worker.ready;
      const versions = await Promise.all(jobs.map(async (job, at) => {
        if (cases[at].entries.includes(GO) || cases[at].handler === NEW.handler) {
          await job.signal("go");
        }
        return await job.result();
      }));
      assertEquals(effects.map((one) => one.join(" ")), cases.map((one) => one.effects));
      assertEquals(versions, [1, ...kind.begun.map(() => kind.version)]);
      const { steps, timeoutMs, history } = (await queue.describe()).settings;
      assertEquals([steps, timeoutMs, history], [true, kind.settings.timeoutMs ?? 0, undefined]);
      await worker.stop();
    }));
}

const WITH_STEPS = KINDS["a plain queue with steps"];

const REFUNDED = [step("charge"), step("refund")];
const refundedOrder = (wait, after = []) => ({
  record: [...REFUNDED, ...after],
  handler: order(wait),
  advice: /branch on job\.waive/,
  mended: order(wait, (job) => job.waive("refund")),
});
const nested = (_, run) => run("outer", () => run("first").then(() => run("second")));
const NESTED = { record: [step("first")], handler: nested };

/** Each has a handler that does not match the record, and one that follows the advice of the error. */
const HELD = {
  "an unstored failure before an open wait": refundedOrder(go, [GO]),
  "an unstored failure before an ended wait": refundedOrder(poll, [POLL]),
  "an unstored failure before its newest step": refundedOrder(() => {}),
  "an unstored failure of a handler that only sends a message": {
    ...refundedOrder(() => {}),
    handler: (job) => job.send("q", 1),
    mended: (job) => job.waive("refund") || job.send("q", 1),
  },
  "a removed last step": {
    record: [step("charge"), step("removed")],
    handler: (_, run) => run("charge").then(() => run("ship")),
    advice: /removed, call job\.waive\("removed"\)/,
    mended: (job, run) => run("charge").then(() => job.waive("removed") && run("ship")),
    effects: ["ship"],
  },
  "a nested step of an unfinished step": {
    ...NESTED,
    advice: /make the outer step a plain function/,
    mended: (_, run) => run("first").then(() => run("second")),
    effects: ["second"],
  },
  "a nested step that its handler keeps": {
    ...NESTED,
    advice: /job\.waive\("first"\)/,
    mended: (job, run) => job.waive("first") && nested(job, run),
    effects: ["outer", "second"],
  },
};

for (const [cause, { record, advice, mended, ...one }] of Object.entries(HELD)) {
  Deno.test(`a job with ${cause} is held, until its handler follows the advice`, () =>
    smallScenario(async (world) => {
      const { queue, jobs: [job] } = await stored(world.client, "q", WITH_STEPS, [record]);
      const effects = [];
      let { handler } = one;
      const worker = queue.process((job) => handler(job, runner(job, effects)), QUIET);
      await job.signal("go");
      await world.wait(140_000);
      const { obstacle } = await queue.get("q/0/0");
      const { failedAttempts } = await queue.counts();
      assertEquals([obstacle.kind, failedAttempts, effects], ["held", 0, []]);
      assertMatch(obstacle.reason, advice);
      handler = mended;
      await job.result({ timeoutMs: 100_000 });
      assertEquals(effects, one.effects ?? []);
      await worker.stop();
    }));
}

Deno.test("a held job goes to no worker without a version", () =>
  smallScenario(async ({ client, wait }) => {
    const { queue } = await stored(client, "q", WITH_STEPS, [REFUNDED]);
    const worker = queue.process((job) => order(go)(job, runner(job, [])), QUIET);
    await wait(10_000);
    await worker.stop();
    await queue.add(1);
    assertEquals(await queue.retry({ state: "delayed" }), 1);
    assertEquals((await new RawWorker(client, "q").take()).offset, 1);
    assertEquals((await new RawWorker(client, "q", { version: 1 }).take()).offset, 0);
  }));

Deno.test("a new failure of a begun job is retried and stored, and does not run again after a wait", () =>
  smallScenario(async ({ client }) => {
    const { queue, jobs: [job] } = await stored(client, "q", WITH_STEPS, [[step("charge")]]);
    const effects = [];
    const work = (name) => name === "reserve" && Promise.reject(new Error("503"));
    const handler = order((job) => job.sleep("apology", 100));
    const worker = queue.process((job) => handler(job, runner(job, effects, work)), QUIET);
    await job.result();
    assertEquals(effects, ["reserve", "reserve", "refund"]);
    await worker.stop();
  }));

Deno.test("a job of version 0 may still die before it has called its wait", () =>
  smallScenario(async ({ client }) => {
    const { queue, jobs: [job] } = await stored(client, "q", WITH_STEPS, [[POLL]]);
    const worker = queue.process(() => Promise.reject(new Error("the order is gone")), QUIET);
    assertEquals(await job.result().catch(({ state }) => state), "dead");
    await worker.stop();
  }));

Deno.test("client.process gets no job of a queue that has begun its steps", () =>
  smallScenario(async ({ client, wait }) => {
    await stored(client, "q", WITH_STEPS, [[step("charge")], []]);
    const seen = [];
    const worker = client.process("q", { group: "q" }, (job) => void seen.push(job.json()));
    await wait(5_000);
    await worker.stop();
    assertEquals(seen, [1]);
  }));
