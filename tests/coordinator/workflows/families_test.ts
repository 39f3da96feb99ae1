/** These tests check the order, the timeouts and the cancellation of children, and removed waits. */

import { assert, assertEquals } from "@std/assert";
import { resetWork } from "../../../lib/client/jobs/work_groups.ts";
import { WAKE_SIGNAL } from "../../../lib/protocol/mod.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";

const DAY_MS = 86_400_000;
const QUIET = { onError() {} };
const stopAll = (workers) => Promise.all(workers.map((worker) => worker.stop()));
const statesOf = (outcomes) => outcomes.map(({ state }) => state);

async function resetTo(client, topic: string, offset: number) {
  const [{ raftGroupId }] = (await client.topic(topic)).partitions;
  await resetWork(client, topic, [{ topic, partition: 0, raftGroupId, offset }]);
}

for (const [ordered, others, failsOver] of [[false, 0], [false, 60], [true, 60, true]]) {
  const place = `${ordered ? "an ordered" : "a plain"} queue behind ${others} other jobs`;
  Deno.test(`a backlog of children in ${place} holds up no woken job and no retry`, () =>
    scenario(async ({ world, client, coordinatorOf, wait }) => {
      const parents = client.queue("parents", { steps: true });
      const queue = client.queue("q", { steps: true, backoffMs: 1, ordered });
      const started = [];
      const handle = async (job) => {
        if (job.data === "woken") await job.waitFor("go");
        started.push(job.data);
        if (job.data === 0 && job.attempt === 1) throw new Error("once");
        await wait(5);
      };
      const numbers = Array.from({ length: 60 }, (_, at) => at);
      const workers = [
        queue.process(handle, { prefetch: 0, ...QUIET }),
        parents.process((job) => job.children("all", numbers.map((at) => queue.child(at)))),
      ];
      const woken = await queue.add("woken");
      await untilState(woken, "suspended");
      await queue.pause();
      await queue.addMany(numbers.slice(0, others).map(() => ({ data: "other" })));
      const parent = await parents.add(null);
      await wait(3_000);
      if (failsOver) {
        world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
        await wait(5_000);
      }
      await woken.signal("go");
      await queue.resume();
      await parent.result();
      // Each coordinator promotes two children during the pause, and up to four follow it.
      const childrenBefore = (at) => started.slice(0, at).filter(Number.isInteger).length;
      assert(childrenBefore(started.indexOf("woken")) <= 8, `${started}`);
      const [failed, retried] = [started.indexOf(0), started.lastIndexOf(0)].map(childrenBefore);
      assert(retried - failed <= 8, `${started}`);
      assert(started.indexOf(10) < 40, `the children overtake the other jobs in ${started}`);
      await stopAll(workers);
    }));
}

Deno.test("cancelling a parent cancels its dead and retried children, but finishing it does not", () =>
  scenario(async ({ client, wait }) => {
    const orders = client.queue("orders", { steps: true });
    const parcels = client.queue("parcels", { steps: true, retries: 0 });
    let isDown = true;
    const workers = [
      orders.process(async (job) => {
        await job.children("ship", [parcels.child(job.data), parcels.child(job.data)]);
        await job.waitFor("paid");
      }),
      parcels.process((job) => isDown ? Promise.reject("down") : job.waitFor("packed"), QUIET),
    ];
    const [cancelled, paid] = [await orders.add("cancelled"), await orders.add("paid")];
    await wait(3_000);
    isDown = false;
    await parcels.retry((await cancelled.timeline()).steps[0].children[0].address);
    await wait(1_000);
    await Promise.all([orders.cancel(cancelled.address), paid.signal("paid")]);
    await wait(2_000);
    const left = (await parcels.list()).jobs.map(({ data, state }) => `${data} ${state}`);
    assertEquals(left, ["paid dead", "paid dead"]);
    await stopAll(workers);
  }));

Deno.test("the timeout of children cancels those that have not ended, and the wake signal ends it early", () =>
  scenario(async ({ client, wait }) => {
    const orders = client.queue("orders", { steps: true, retries: 0 });
    const [fast, idle] = ["fast", "idle"].map((name) => client.queue(name, { steps: true }));
    const workers = [
      fast.process(() => 1),
      orders.process(async (job) => {
        const children = [idle.child(0), ...job.data > 0 ? [fast.child(0)] : []];
        return statesOf(await job.children("all", children, { timeoutMs: job.data }));
      }),
    ];
    const [atOnce, soon, late] = await orders.addMany([0, 5_000, DAY_MS].map((data) => ({ data })));
    assertEquals(await atOnce.result(), ["cancelled"]);
    await wait(2_000);
    assertEquals(await orders.retry({ state: "suspended" }), 2);
    await wait(500);
    assertEquals((await soon.status()).state, "suspended");
    assertEquals(await soon.result(), ["cancelled", "done"]);
    await late.signal(WAKE_SIGNAL);
    assertEquals(await late.result(), ["cancelled", "done"]);
    assertEquals((await idle.counts()).cancelled, 3);
    await stopAll(workers);
  }));

Deno.test("a reset reports only the children as lost that it skips", () =>
  scenario(async ({ client, wait }) => {
    const [orders, parts] = ["orders", "parts"].map((name) => client.queue(name, { steps: true }));
    const workers = [
      orders.process(async (job) =>
        statesOf(await job.children("all", [parts.child(0), parts.child(1)]))
      ),
    ];
    const order = await orders.add(null);
    await wait(4_000);
    await resetTo(client, "parts", 1);
    await wait(1_000);
    workers.push(parts.process(() => {}));
    assertEquals(await order.result(), ["lost", "done"]);
    await stopAll(workers);
  }));

Deno.test("a retry frees a job whose wait a deployment has removed, and ends no other wait", () =>
  scenario(async ({ client, wait }) => {
    const [queue, idle] = ["q", "idle"].map((name) => client.queue(name, { steps: true }));
    const waits = {
      sleep: (job) => job.sleep("old", DAY_MS),
      signal: (job) => job.waitFor("old"),
      children: (job) => job.children("old", [idle.child(0)]),
    };
    let isRemoved = false;
    const worker = queue.process(async (job) => {
      if (isRemoved) job.waive("old");
      else await waits[job.data](job);
      await job.sleep("new", 3_000);
    });
    const jobs = await queue.addMany(Object.keys(waits).map((data) => ({ data })));
    const openWaitsAfterRetry = async () => {
      await Promise.all(jobs.map((job) => untilState(job, "suspended")));
      for (const { address } of jobs) assertEquals(await queue.retry(address), 1);
      await wait(1_000);
      return await Promise.all(jobs.map(async (job) => (await job.timeline()).steps.at(-1).name));
    };
    assertEquals(await openWaitsAfterRetry(), ["old", "old", "old"]);
    isRemoved = true;
    assertEquals(await openWaitsAfterRetry(), ["new", "new", "new"]);
    await Promise.all(jobs.map((job) => job.result()));
    await wait(1_000);
    assertEquals((await idle.counts()).cancelled, 1);
    await worker.stop();
  }));

Deno.test("get, retry and cancel find a job that has continued itself under its id", () =>
  scenario(async ({ client, wait }) => {
    const plans = client.queue("plans", { steps: true });
    const worker = plans.process(async (job) => {
      if (job.data > 1) await job.sleep("until renewal", DAY_MS);
      job.send("plans", job.data + 1, { id: job.id });
    });
    await plans.add(1, { id: "ann", uniqueForMs: 365 * DAY_MS });
    await wait(2_000);
    assertEquals((await plans.get({ id: "ann" })).data, 2);
    assertEquals([await plans.retry({ id: "ann" }), await plans.cancel({ id: "ann" })], [1, 1]);
    assertEquals(await plans.get({ id: "ann" }), null);
    assertEquals((await plans.add(2, { id: "ann" })).duplicate, false);
    await worker.stop();
  }));
