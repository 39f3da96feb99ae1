/** These tests add jobs faster than a link carries them, and give up on some, on virtual time. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { JobBacklog } from "../../lib/client/jobs/job_backlog.ts";
import { ClientProcess, readAll } from "../../lib/verify/sim/deployment/clients.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { failure, smallScenario } from "../coordinator/jobs/results/scenario.ts";
import { errorOf, intercept, outcomeOf, WAYS } from "./appends.ts";

for (const [way, add] of Object.entries(WAYS)) {
  Deno.test(`a thin link stays useful during a surge of adds ${way}, and after it`, () =>
    smallScenario(async ({ world: { cluster }, client, wait }) => {
      const queue = client.queue("mail");
      await queue.add(0);
      let [freeMs, count] = [0, 0];
      // The link carries ten jobs a second.
      intercept(client, (send, bytes) => {
        freeMs = Math.max(freeMs, cluster.nowMs) + bytes / 200;
        return wait(freeMs - cluster.nowMs).then(send);
      });
      const offer = async (rate, seconds) => {
        const calls = [];
        for (; calls.length < rate * seconds; await wait(1_000 / rate)) {
          calls.push(
            outcomeOf(add(queue, "x".repeat(19_800), `${++count}`, { timeoutMs: 10_000 })),
          );
        }
        return calls;
      };
      const surge = await offer(50, 25);
      await offer(5, 15);
      assertEquals(new Set(await Promise.all(await offer(5, 5))), new Set(["added"]));
      const { added, unavailable, ...others } = Object.groupBy(await Promise.all(surge), String);
      assert(added.length > 250 && unavailable.length > 0, `${added.length} were added`);
      assertEquals(others, {});
    }));

  Deno.test(`adds ${way} that give up amid faults report what was stored`, () =>
    smallScenario(async ({ world, client, wait }) => {
      const [queue, random] = [client.queue("mail"), new Prng(1)];
      await queue.add(-1);
      const faults = [
        (send) => send(),
        (send) => wait(random.below(400)).then(send),
        () => wait(5).then(() => Promise.reject(errorOf("overloaded"))),
        (send) => send().then(() => Promise.reject(errorOf("connection_closed"))),
        (send) => {
          wait(random.below(900)).then(send).catch(() => {});
          return Promise.reject(errorOf("connection_closed"));
        },
      ];
      intercept(client, (send) => random.chance(0.5) ? send() : random.pick(faults)(send));
      const calls = [];
      for (let at = 0; at < 900; at += 1) {
        const [abort, timeoutMs] = [new AbortController(), 1 + random.below(300)];
        wait(timeoutMs).then(() => abort.abort());
        const options = [{}, { timeoutMs }, { signal: abort.signal }][at % 3];
        calls.push(outcomeOf(add(queue, at, `${at}`, options)));
        if (random.chance(0.3)) await wait(random.below(200));
      }
      const outcomes = await Promise.all(calls);
      await wait(5_000);
      const stored = [...(await readAll(world.cluster.program, "mail", 0)).values.values()].map(
        Number,
      );
      const copies = { added: [1], outcome_unknown: [0, 1], unavailable: [0], cancelled: [0] };
      assertEquals(new Set(outcomes), new Set(Object.keys(copies)));
      for (const [at, outcome] of outcomes.entries()) {
        assert(
          copies[outcome].includes(stored.filter((one) => one === at).length),
          `${at} ${outcome}`,
        );
        if (at % 3 === 0) assertEquals(outcome, "added", "no job pays for another's deadline");
      }
      const added = stored.filter((at) => at % 3 === 0);
      if (way === "without ids") assertEquals(added, added.toSorted((a, b) => a - b));
    }));
}

Deno.test("concurrent adds with ids share requests, and each has its own result", () =>
  smallScenario(async ({ world, client }) => {
    const queue = client.queue("mail");
    await queue.add(0);
    let requests = 0;
    intercept(client, (send) => (requests += 1, send()));
    const jobs = await Promise.all(
      Array.from({ length: 1_000 }, (_, at) => queue.add(at, { id: `${at >> 1}` })),
    );
    assertEquals(requests, 10);
    assertEquals(
      jobs.map(({ address, duplicate }) => [address, duplicate]),
      jobs.map((_, at) => [`mail/0/${1 + (at >> 1)}`, at % 2 === 1]),
    );
    world.leaderOf("mail").served.machine.ids.limits = { jobIds: 501, tickHistories: 1 };
    assertEquals(
      await Promise.all(["a", "b", "7", "c"].map((id) => outcomeOf(queue.add(1, { id })))),
      ["added", "storage_full", "added", "storage_full"],
    );
  }));

Deno.test("an overloaded partition gets few attempts, and delays no other queue", () =>
  smallScenario(async ({ client, wait }) => {
    const [queue, other] = [client.queue("mail"), client.queue("other")];
    await Promise.all([queue.add(0), other.add(0)]);
    const { raftGroupId } = await client.route("mail", 0);
    let attempts = 0;
    intercept(client, (send, _bytes, route) => {
      if (route.raftGroupId !== raftGroupId) return send();
      attempts += 1;
      return Promise.reject(errorOf("overloaded"));
    });
    const calls = Array.from(
      { length: 2_000 },
      (_, at) => outcomeOf(queue.add(1, { id: `${at}`, timeoutMs: 5_000 })),
    );
    await wait(100);
    await other.add(1, { id: "a", timeoutMs: 100 });
    await wait(3_800);
    // The shortest backoffs allow each of the five slots twelve attempts in four seconds.
    assert(attempts > 5 && attempts <= 5 * 12, `${attempts} attempts`);
    assertEquals(new Set(await Promise.all(calls)), new Set(["unavailable"]));
    // In the last second, the slots pass to the other 15 requests, whose backoffs begin anew.
    assert(attempts < 100, `${attempts} attempts`);
  }));

Deno.test("a long timeout outlasts the defaults, but not the partition's memory of requests", () =>
  smallScenario(async ({ world: { cluster }, client, wait }) => {
    const [queue, options] = [client.queue("mail"), { timeoutMs: 200_000 }];
    await queue.add(0);
    for (const machine of cluster.deployment.machines) machine.stop("kill");
    await wait(100);
    const calls = [queue, client.queue("new")].flatMap((target) =>
      Object.values(WAYS).map((add) => add(target, 1, "a", options))
    );
    await wait(140_000);
    for (const machine of cluster.deployment.machines) machine.start();
    await Promise.all(calls);
    intercept(client, () => Promise.reject(errorOf("connection_closed")));
    const startMs = cluster.nowMs;
    await Promise.all([
      failure(queue.add(1, { id: "b", ...options }), "outcome_unknown"),
      failure(queue.addMany([{ data: 1 }], options), "outcome_unknown"),
    ]);
    assertEquals(Math.ceil((cluster.nowMs - startMs) / 10_000), 6);
  }));

Deno.test("an aborted signal, a hanging validator and invalid options store nothing", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail");
    const input = {
      "~standard": { version: 1, vendor: "test", validate: () => new Promise(() => {}) },
    };
    for (const add of Object.values(WAYS)) {
      await failure(add(queue, 1, "a", { signal: AbortSignal.abort() }), "cancelled");
      await failure(add(queue, 1, "a", { signal: true }), "invalid_argument", "signal");
      await failure(add(queue, 1, "a", { timeoutMs: NaN }), "invalid_argument", "timeoutMs");
      const hanging = client.queue("mail", { input });
      await failure(add(hanging, 1, "a", { timeoutMs: 50 }), "unavailable", "validator");
    }
    assertEquals((await queue.add(1)).address, "mail/0/0");
  }));

Deno.test("a full backlog refuses later calls for its topic, but not those of the same burst", async () => {
  const clock = new VirtualClock();
  const backlog = new JobBacklog(clock);
  const releases = Array.from({ length: 300 }, () => backlog.reserve("mail", 2 ** 20));
  await clock.run(1);
  assertEquals(assertThrows(() => backlog.reserve("mail", 1)).code, "overloaded");
  backlog.reserve("other", 1);
  for (const release of releases.slice(250)) release();
  backlog.reserve("mail", 1);
});

Deno.test("a client with a timeout runs jobs that take longer, and reruns them within a deadline", () =>
  smallScenario(async ({ world: { cluster }, wait }) => {
    const options = { timeoutMs: 1_000 };
    const { client } = new ClientProcess(cluster.deployment, "app", new Prng(1), options);
    const queue = client.queue("mail", { history: true });
    const worker = queue.process((job) => wait(4_000).then(() => job.data));
    const job = await queue.add(7);
    assertEquals(await job.result(), 7);
    await wait(2_000);
    assertEquals(await (await queue.rerun(job.address, options)).result(), 7);
    await queue.schedules.set("yearly", { cron: "0 0 1 1 *", data: 8 });
    const { address } = await queue.schedules.runNow("yearly", options);
    assertEquals(await queue.job(address).result(), 8);
    await worker.stop();
    assertEquals(await queue.delete(), true);
  }));
