/** In a group with steps, the success of a delivery that has ended counts until the job has begun. */

import { assertEquals } from "@std/assert";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { encodeChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { EMPTY_WORK } from "../../../lib/coordinator/jobs/results/result_tracker.ts";
import { DEFAULTS_CURSOR } from "../../../lib/protocol/jobs/job_steps.ts";
import { scenario, smallScenario } from "../jobs/results/scenario.ts";
import { filled, TestWorker } from "../jobs/work_world.ts";
import { messagesIn } from "./observations.ts";
import { RawWorker, reportOf, returning } from "./raw_worker.ts";
import { NO_FIELDS } from "../../../lib/client/workflows/step_requests.ts";

const LEASE_MS = 1_000;

/** Adds a job, and lets the lease of its first delivery expire. */
async function expired({ client, wait }, options = {}, abilities = {}) {
  await client.createTopic("events");
  const queue = client.queue("q", { leaseMs: LEASE_MS, ...options });
  const handle = await queue.add(1, { id: "a", key: "k" });
  const slow = new RawWorker(client, "q", abilities);
  const job = await slow.take();
  await wait(3 * LEASE_MS);
  const stateOf = async () => (await handle.status()).state;
  return { queue, handle, slow, job, stateOf, other: new RawWorker(client, "q", { version: 1 }) };
}

for (const state of ["ready", "running", "dead"]) {
  Deno.test(`a late success finishes a ${state} job once, with its value, messages and outcome`, () =>
    smallScenario(async (world) => {
      const options = { outcomes: "outcomes", retries: state === "dead" ? 0 : 5 };
      const { handle, slow, job, other, stateOf } = await expired(world, options);
      const second = state === "running" ? await other.take() : null;
      assertEquals(await stateOf(), state);
      for (const _ of ["first", "repeated"]) {
        assertEquals((await slow.report(job, returning("late", "events"))).lost, []);
      }
      if (second) await other.report(second, returning("second", "events"));
      await world.wait(1_000);
      assertEquals(await handle.result(), "late");
      assertEquals(await messagesIn(world.client, "events"), ['"late"']);
      const outcomes = (await messagesIn(world.client, "outcomes")).map((text) => JSON.parse(text));
      assertEquals(
        outcomes.map((one) => one.state),
        state === "dead" ? ["dead", "done"] : ["done"],
      );
      assertEquals(outcomes.at(-1).result, "late");
    }));
}

Deno.test("the late success of a child with a signal reaches its parent", () =>
  smallScenario(async ({ client, wait }) => {
    const children = client.queue("q", { leaseMs: LEASE_MS });
    await children.counts();
    const parents = client.queue("parents");
    const worker = parents.process((job) => job.children("all", [children.child(1)]));
    const parent = await parents.add(1);
    const slow = new RawWorker(client, "q");
    const job = await slow.take();
    await children.job(`q/${job.partition}/${job.offset}`).signal("unused");
    await wait(3 * LEASE_MS);
    await slow.report(job, returning("late"));
    const [{ state, result }] = await parent.result();
    assertEquals([state, result], ["done", "late"]);
    await worker.stop();
  }));

for (const level of [SERVED_LEVEL, undefined]) {
  const where = level ? ` at level ${level}` : "";
  Deno.test(`a late success counts although the defaults of its input are stored${where}`, () =>
    scenario(
      async (world) => {
        const { handle, slow, job, other } = await expired(world);
        const defaults = { kind: "cursor", name: DEFAULTS_CURSOR, value: '[[["to"],"x"]]' };
        assertEquals(await other.store(await other.take(), defaults), "stored");
        assertEquals((await slow.report(job, returning("late"))).lost, []);
        assertEquals(await handle.result(), "late");
      },
      level,
      { managers: 1, brokers: 1 },
    ));
}

const OBSTACLES = {
  "has saved a cursor": ({ other }, job) => other.store(job, { kind: "cursor", name: "row" }),
  "has stored a step": ({ other }, job) => other.store(job, { name: "charge" }),
  "is suspended": ({ other }, job) => other.store(job, { kind: "sleep", name: "z", forMs: 1e6 }),
  "has restarted": ({ other }, job) => other.store(job, { kind: "restart", value: "2" }),
  "is being cancelled": async ({ other, queue }, job) => {
    await other.store(job, { kind: "version" });
    await queue.cancel({ id: "a" });
  },
};

for (const [obstacle, create] of Object.entries(OBSTACLES)) {
  for (const level of [SERVED_LEVEL, undefined]) {
    const where = level ? ` at level ${level}` : "";
    Deno.test(`a late success is reported as lost if its job ${obstacle}${where}`, () =>
      scenario(
        async (world) => {
          const parts = await expired(world);
          await create(parts, await parts.other.take());
          const before = await parts.stateOf();
          const { sharePartition, offset, delivery } = parts.job;
          const { lost } = await parts.slow.report(parts.job);
          assertEquals(lost, [{ sharePartition, offset, delivery }]);
          assertEquals(await parts.stateOf(), before);
        },
        level,
        { managers: 1, brokers: 1 },
      ));
  }
}

Deno.test("a late success does not free the key of an ordered job that runs elsewhere", () =>
  smallScenario(async (world) => {
    const { slow, job, other, stateOf } = await expired(world, { ordered: true });
    await other.take();
    assertEquals([(await slow.report(job)).lost.length, await stateOf()], [1, "running"]);
  }));

for (const abilities of [{ version: 1 }, { isLibrary: true }]) {
  const [name] = Object.keys(abilities);
  Deno.test(`the late success of a library with ${name} counts only if no call was refused`, () =>
    smallScenario(async (world) => {
      const { slow, job, stateOf } = await expired(world, {}, abilities);
      assertEquals(await slow.store(job, { name: "charge" }), "fenced");
      await slow.report(job);
      assertEquals(await stateOf(), "ready");
      await slow.report(job, { stepsEnded: true });
      assertEquals(await stateOf(), "done");
    }));
}

Deno.test("at level 9, a late success counts unless it would lose messages", () =>
  scenario(
    async (world) => {
      const { handle, slow, job, stateOf } = await expired(world);
      await slow.report(job, returning("with messages", "events"));
      assertEquals(await stateOf(), "ready");
      await slow.report(job, returning("late"));
      assertEquals(await handle.result(), "late");
    },
    SERVED_LEVEL,
    { managers: 1, brokers: 1 },
  ));

/** Returns a world whose only job is in its second delivery. */
async function redelivered(level?: number) {
  const world = filled(1, { steps: true, keepResultsMs: 60_000 });
  world.level = level ?? world.level;
  world.createGroup();
  const worker = new TestWorker(world, "w");
  const [first] = await worker.take(1, { knowsSteps: true });
  await worker.report([first], "release");
  const [{ sharePartition, offset, delivery }] = await worker.take(1, { knowsSteps: true });
  const step = { ...NO_FIELDS, sharePartition, offset, delivery, name: "charge" };
  return { world, first, store: () => world.leader.steps.store(step, null) };
}

Deno.test("a late success is ignored if its own round stores the job's first step", async () => {
  const { world, first, store } = await redelivered(SERVED_LEVEL);
  // Both requests arrive during this round, and so share the next one.
  world.entryMs = 50;
  void world.leader.changeJobs(world.machine.sharePartitionsOf("g")[0], "wake", 0, 1);
  await world.run(10);
  const [{ lost }, { status }] = await world.settle(
    Promise.all([world.call("w", { results: [reportOf(first)] }), store()]),
  );
  assertEquals([lost.length, status, world.table().at(0)?.state], [1, "stored", "leased"]);
});

Deno.test("the state machine ignores a late success whose leader has missed a step", async () => {
  const { world, first: { sharePartition, delivery }, store } = await redelivered();
  await world.settle(store());
  const changes = encodeChanges([{ kind: "complete_late", from: 0, to: 1, delivery, untilMs: 0 }]);
  world.apply({ ...EMPTY_WORK, sharePartitions: [{ sharePartition, changes }] });
  assertEquals(world.table().at(0)?.state, "leased");
});
