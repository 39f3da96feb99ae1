/** These tests follow outcomes that outlast a lease, the coordinator's memory or a client, on virtual time. */

import { assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../lib/base/server_limits.ts";
import { COORDINATOR_TOPIC, workMethod } from "../../lib/protocol/mod.ts";
import { failure, scenario, schema, smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { messagesIn } from "../coordinator/workflows/observations.ts";

/** Passes each `work` request of a client to `change`, which returns the one to send. */
function changeWorkRequests(client, change): void {
  const pinned = Object.getPrototypeOf(client).partitionRequest;
  client.partitionRequest = function (topic, partition, method, request, options) {
    const isWork = topic === COORDINATOR_TOPIC && method === workMethod;
    return pinned.call(this, topic, partition, method, isWork ? change(request) : request, options);
  };
}

/** Runs `handler` once its lease has expired and its worker has learnt of that. */
async function afterLostLease({ client, wait }, options, handler) {
  const queue = client.queue("q", { leaseMs: 1_000, backoffMs: 60_000, ...options });
  const job = await queue.add(1);
  let [isCutOff, runs] = [false, 0];
  changeWorkRequests(
    client,
    (request) => isCutOff ? { ...request, worker: "other", leased: null } : request,
  );
  const worker = queue.process(async (job) => {
    [isCutOff, runs] = [true, runs + 1];
    await wait(3_000);
    isCutOff = false;
    await wait(1_000);
    assertEquals(job.job.isAborted, true);
    void worker.stop();
    return await handler(job);
  }, { onError() {} });
  await worker.finished;
  assertEquals(runs, 1);
  return await job.status();
}

Deno.test("a handler that returns after its lease finishes its job, and sends its messages", () =>
  smallScenario(async (world) => {
    await world.client.createTopic("mail");
    const { state, result } = await afterLostLease(world, {}, (job) => {
      job.send("mail", "ready");
      return "report.pdf";
    });
    assertEquals([state, result], ["done", "report.pdf"]);
    await world.wait(2_000);
    assertEquals(await messagesIn(world.client, "mail"), ["ready"]);
  }));

const UNFINISHED = {
  "its result is invalid": [{ output: schema(() => undefined) }, () => "wrong"],
  "its step could not start": [{}, (job) => void job.step("mail", () => {})],
  "it has seen its signal": [{}, (job) => job.signal.aborted],
};
for (const [reason, [options, handler]] of Object.entries(UNFINISHED)) {
  Deno.test(`a handler that returns after its lease finishes nothing if ${reason}`, () =>
    smallScenario(async (world) => {
      assertEquals((await afterLostLease(world, options, handler)).state, "ready");
    }));
}

Deno.test("a result that the coordinator has forgotten is read from the history", () =>
  scenario(
    async ({ client, wait }) => {
      const [queue, bare] = [client.queue("q"), client.queue("bare", { history: false })];
      const workers = [queue, bare].map((one) => one.process(({ data }) => data));
      const [done, lost] = [await queue.add("page"), await bare.add(1)];
      const cancelled = await queue.add(null, { delayMs: 60_000 });
      await queue.cancel(cancelled.address);
      for (let left = 10; left > 0; left -= 1) {
        await wait(1_000);
        for (const one of [queue, bare]) await one.add("x".repeat(400));
      }
      await Promise.all(workers.map((worker) => worker.stop()));
      for (const { address } of [done, cancelled]) {
        assertEquals((await client.jobs("q").statusReader(address).read()).job.state, "forgotten");
      }
      assertEquals(await done.result(), "page");
      assertEquals(await queue.job(done.address).result({ timeoutMs: 0 }), "page");
      const { state, result, attempts } = await done.status();
      assertEquals([state, result, attempts], ["done", "page", 1]);
      assertEquals((await Array.fromAsync(done.watch())).map(({ state }) => state), ["done"]);
      await failure(cancelled.result(), "job_failed", "it was cancelled");
      await failure(lost.result(), "forgotten");
    },
    undefined,
    { managers: 1, brokers: 1, limits: { ...DEFAULT_LIMITS, resultsBytes: 2_000 } },
  ));

Deno.test("a queue that keeps no results sends only the values of children", () =>
  smallScenario(async ({ client, wait }) => {
    const [parents, parts] = [client.queue("parents"), client.queue("parts", { keepResultsMs: 0 })];
    const values = [];
    changeWorkRequests(client, (request) => {
      if (request.group === "parts") values.push(...request.results.map((one) => one.completion));
      return request;
    });
    parts.process(({ data }) => data);
    parents.process(async (job) => (await job.children("all", [parts.child("child")]))[0].result);
    await parts.add("alone");
    await wait(5_000);
    assertEquals(await (await parents.add(1)).result(), "child");
    assertEquals(values.map(({ value }) => value), [null, '"child"']);
  }));

Deno.test("a client that is closed during a stop first reports the running jobs", () =>
  smallScenario(async ({ client, wait, printed }) => {
    for (const caller of ["program", "handler"]) {
      const own = client.duplicate(null);
      const job = await client.queue(caller).add(1);
      const shutDown = () => void [worker.stop(), own.close()];
      const started = Promise.withResolvers();
      const worker = own.queue(caller).process(async () => {
        if (caller === "handler") shutDown();
        started.resolve();
        await wait(2_000);
        return "sent";
      });
      await started.promise;
      if (caller === "program") shutDown();
      assertEquals(own.isClosed, false);
      await worker.finished;
      assertEquals([own.isClosed, (await job.status()).result], [true, "sent"]);
    }
    assertEquals(printed, []);
  }));

Deno.test("a client closes at once after a stop that was awaited", () =>
  smallScenario(async ({ client }) => {
    const worker = client.queue("q").process(() => {});
    await worker.ready;
    await worker.stop();
    client.close();
    assertEquals(client.isClosed, true);
  }));
