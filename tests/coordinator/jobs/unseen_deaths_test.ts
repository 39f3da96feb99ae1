/** `onDead` is called once for every job that dies, however its last attempt has ended. */

import { assertEquals } from "@std/assert";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { RestWorld } from "../../gateways/http/rest_world.ts";
import { RawWorker } from "../workflows/raw_worker.ts";
import { scenario, schema, smallScenario } from "./results/scenario.ts";

const LEASE_MS = 2_000;
const OPTIONS = { retries: 0, leaseMs: LEASE_MS, input: schema(({ n }) => ({ n: Number(n) })) };

/** The ways in which a worker that holds a job can leave it, with the beginning of the job's error. */
const ENDINGS = {
  "The lease expired": () => {},
  "The job timed out": async (worker, job, wait) => {
    for (let renewal = 0; renewal < 10; renewal += 1) {
      await worker.send({ leased: [job] });
      await wait(LEASE_MS / 2);
    }
  },
  "It has crashed": (worker, job) =>
    worker.report(job, {
      outcome: "retry",
      isAbandoned: true,
      error: { message: "It has crashed", stack: null },
    }),
};

function observe(queue, seen: unknown[]) {
  const onDead = ({ message }, { id, data, attempt }) => seen.push({ message, id, data, attempt });
  return queue.process(() => {}, { onDead });
}

for (const [reason, leave] of Object.entries(ENDINGS)) {
  Deno.test(`one worker with onDead is told of a job that has died elsewhere: ${reason}`, () =>
    smallScenario(async ({ client, wait }) => {
      const queue = client.queue("q", { ...OPTIONS, timeoutMs: 5_000 });
      await queue.add({ n: "1" }, { id: "a" });
      const lost = new RawWorker(client, "q", { version: 1 });
      const job = await lost.take();
      const [withoutCallback, seen] = [queue.process(() => {}), []];
      await leave(lost, job, wait);
      await wait(30_000);
      const workers = [withoutCallback, observe(queue, seen), observe(queue, seen)];
      await wait(30_000);
      const [{ message, ...fields }, ...others] = seen;
      assertEquals([fields, others], [{ id: "a", data: { n: 1 }, attempt: 1 }, []]);
      assertEquals(message.slice(0, reason.length), reason);
      await Promise.all(workers.map((worker) => worker.stop()));
    }));
}

Deno.test("onDead is not called for a job that has been retried since, nor twice for a failure", () =>
  smallScenario(async ({ client, wait }) => {
    const [queue, seen] = [client.queue("q", OPTIONS), []];
    await queue.add({ n: 1 }, { id: "a" });
    await new RawWorker(client, "q", { version: 1 }).take();
    await wait(3 * LEASE_MS);
    assertEquals(await queue.retry({ state: "dead" }), 1);
    await queue.pause();
    const onDead = ({ message }) => seen.push(message);
    const worker = queue.process(() => Promise.reject(new Error("own")), { onDead, onError() {} });
    await wait(30_000);
    await queue.resume();
    await wait(30_000);
    assertEquals(seen, ["own"]);
    await worker.stop();
  }));

for (const isClaimedFirst of [true, false]) {
  Deno.test(`a stalled worker's late failure calls no second onDead (claimed first: ${isClaimedFirst})`, () =>
    smallScenario(async ({ client, wait }) => {
      const [queue, seen] = [client.queue("q", OPTIONS), []];
      await queue.add({ n: 1 });
      const stalled = new RawWorker(client, "q", { version: 1 });
      const job = await stalled.take();
      await wait(3 * LEASE_MS);
      const workers = isClaimedFirst ? [observe(queue, seen)] : [];
      await wait(30_000);
      const { dead } = await stalled.report(job, { outcome: "retry" });
      workers.push(observe(queue, seen));
      await wait(30_000);
      assertEquals([seen.length, dead?.length ?? 0], isClaimedFirst ? [1, 0] : [0, 1]);
      await Promise.all(workers.map((worker) => worker.stop()));
    }));
}

Deno.test("at level 9, a worker with onDead claims nothing and keeps working", () =>
  scenario(
    async ({ client, wait }) => {
      const [queue, seen] = [client.queue("q", OPTIONS), []];
      await queue.add({ n: 1 });
      await new RawWorker(client, "q", { version: 1 }).take();
      const worker = observe(queue, seen);
      await wait(30_000);
      await (await queue.add({ n: 2 })).result();
      assertEquals([seen, (await queue.counts()).dead], [[], 1]);
      await worker.stop();
    },
    SERVED_LEVEL,
    { managers: 1, brokers: 1 },
  ));

Deno.test("an HTTP worker that asks for them gets each such job once", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    await world.ok("PUT /groups/senders", { topics: ["mail"], retries: 0, lease_seconds: 1 });
    await world.ok("POST /topics/mail/messages", { messages: [{ text: "a" }] });
    await world.take();
    await world.sleep(5_000);
    const take = async (headers) =>
      (await world.ask("POST /topics/mail/groups/senders/take", {}, { headers })).deaths
        ?.map(({ job }) => job.message);
    const asking = { "trilog-takes-deaths": "true" };
    assertEquals([await take({}), await take(asking), await take(asking)], [
      undefined,
      ["a"],
      undefined,
    ]);
  }));
