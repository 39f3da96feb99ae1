/** These tests check that a timeout or a signal ends only its own call, and no sooner than it must. */

import { getEventListeners } from "node:events";
import { assertEquals } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { intercept, outcomeOf, WAYS } from "./appends.ts";

async function queueWithDeadJob(client) {
  const queue = client.queue("mail", { retries: 0 });
  const worker = queue.process(() => Promise.reject(new Error("No")), { onError() {} });
  const job = await queue.add(1);
  await outcomeOf(job.result());
  await worker.stop();
  return queue;
}

async function outage({ world: { cluster: { deployment } }, wait }, ms, during) {
  for (const machine of deployment.machines) machine.stop("kill");
  await wait(100);
  const calls = during();
  await wait(ms);
  for (const machine of deployment.machines) machine.start();
  return await calls;
}

Deno.test("a burst that fits into its timeout is stored", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("mail");
    await queue.add(0);
    let link = Promise.resolve();
    // The link needs 3.2 s for the burst, and adds little latency to each request.
    intercept(client, (send, bytes) => (link = link.then(() => wait(bytes / 4_000))).then(send));
    const calls = Array.from(
      { length: 128 },
      () => outcomeOf(queue.add("x".repeat(100_000), { timeoutMs: 5_000 })),
    );
    assertEquals(new Set(await Promise.all(calls)), new Set(["added"]));
  }));

for (const [way, add] of Object.entries(WAYS)) {
  Deno.test(`an add ${way} leaves no listener, and is uncertain if its client closes`, () =>
    smallScenario(async ({ world: { cluster }, client, wait }) => {
      const [queue, { signal }] = [client.queue("mail"), new AbortController()];
      await add(queue, 1, "a", { signal });
      assertEquals(getEventListeners(signal, "abort"), []);
      for (const machine of cluster.deployment.machines) machine.process.pause();
      const sent = outcomeOf(add(queue, 1, "c"));
      await wait(100);
      client.close();
      assertEquals(await sent, "outcome_unknown");
    }));
}

Deno.test("an add that times out while it looks for its leader is withdrawn", () =>
  smallScenario(async ({ client, wait }) => {
    const queue = client.queue("mail");
    await queue.add(0);
    const route = client.route.bind(client);
    client.route = (...given) => wait(500).then(() => route(...given));
    const [hasty, patient] = [outcomeOf(queue.add(1, { timeoutMs: 100 })), queue.add(2)];
    assertEquals([await hasty, (await patient).address], ["unavailable", "mail/0/1"]);
    assertEquals((await queue.add(3)).address, "mail/0/2");
  }));

Deno.test("the long timeout of a rerun or of runNow replaces the defaults and the client's", () =>
  smallScenario(async (scenario) => {
    const { deployment } = scenario.world.cluster;
    const { client } = new ClientProcess(deployment, "app", new Prng(1), { timeoutMs: 1_000 });
    const [queue, options] = [await queueWithDeadJob(client), { timeoutMs: 60_000 }];
    await queue.schedules.set("yearly", { cron: "0 0 1 1 *", data: 8 });
    const calls =
      () => [queue.rerun("mail/0/0", options), queue.schedules.runNow("yearly", options)];
    const outcomes = await outage(scenario, 20_000, () => Promise.all(calls().map(outcomeOf)));
    assertEquals(outcomes, ["added", "added"]);
  }));

Deno.test("a rerun that is aborted at any of its requests reports that", () =>
  smallScenario(async ({ client }) => {
    const queue = await queueWithDeadJob(client);
    const askLeader = client.askLeader.bind(client);
    for (const jobs of ["mail/0/0", { state: "dead" }]) {
      for (let count = 1, isSent = false; !isSent; count += 1) {
        const abort = new AbortController();
        let requests = 0;
        client.askLeader = (route, method, request, timeoutMs) => {
          if (++requests < count) return askLeader(route, method, request, timeoutMs);
          isSent = "batch" in request;
          abort.abort();
          return new Promise(() => {});
        };
        const outcome = await outcomeOf(queue.rerun(jobs, { signal: abort.signal }));
        assertEquals(
          outcome,
          isSent ? "outcome_unknown" : "cancelled",
          JSON.stringify([jobs, count]),
        );
      }
    }
  }));

const FIRST_USES = {
  children: (job, client) =>
    job.children("a", [client.queue("new", { steps: true }).child(1)], { timeoutMs: 1 }).then((
      [child],
    ) => child.state),
  "a step's event": (job, client) => job.step("a", ({ send }) => send(client.event("new").name, 1)),
  "the result's event": (job, client) => job.send(client.event("new").name, 1),
};

for (const [name, use] of Object.entries(FIRST_USES)) {
  Deno.test(`an outage during the first use of ${name} costs no attempt`, () =>
    smallScenario(async (scenario) => {
      const { deployment } = scenario.world.cluster;
      const { client } = new ClientProcess(deployment, "app", new Prng(1), { timeoutMs: 1_000 });
      const queue = client.queue("mail", { steps: true, retries: 0 });
      const [started, down] = [Promise.withResolvers(), Promise.withResolvers()];
      const worker = queue.process(async (job) => {
        started.resolve();
        await down.promise;
        await use(job, client);
        return "done";
      }, { onError() {} });
      const job = await queue.add(1);
      await started.promise;
      await outage(scenario, 3_000, down.resolve);
      assertEquals(await job.result(), "done");
      await worker.stop();
    }));
}
