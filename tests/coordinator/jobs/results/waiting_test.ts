/** These tests check what a caller learns about a job, and that no wait hangs. */

import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { JobFailedError } from "../../../../lib/client/mod.ts";
import { failure, scenario } from "./scenario.ts";

Deno.test("a wait ends with the outcome of its job, a deadline, or an abort", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { retries: 0 });
    const cancelled = await queue.add(1, { id: "c", delayMs: 60_000 });
    const expired = await queue.add(2, { expiresInMs: 100 });
    await failure(cancelled.result({ timeoutMs: 300 }), "deadline_exceeded", "still delayed");
    const controller = new AbortController();
    const aborted = failure(cancelled.result({ signal: controller.signal }), "cancelled");
    client.clock.after(50, () => controller.abort());
    await aborted;
    const waiting = failure(queue.job({ id: "c" }).result(), "job_failed", "it was cancelled");
    await queue.job({ id: "c" }).status();
    await queue.cancel({ id: "c" });
    assertInstanceOf(await waiting, JobFailedError);
    assertEquals((await queue.job({ id: "c" }).status()).state, "cancelled");
    // The simulated clocks of the managers and the brokers differ by up to ten seconds.
    await wait(11_000);
    let isBroken = true;
    const worker = queue.process(() => isBroken ? Promise.reject(new Error("disk")) : "ok", {
      onError() {},
    });
    assertEquals((await failure(expired.result(), "job_failed")).state, "expired");
    const dead = await queue.add(3);
    const { state, lastError } = await failure(dead.result(), "job_failed", "disk");
    assertEquals([state, lastError.message], ["dead", "disk"]);
    isBroken = false;
    await queue.retry(dead.address);
    assertEquals(await dead.result(), "ok");
    const first = await queue.results({ limit: 2 });
    const second = await queue.results({ after: first.next });
    const states = [...first.results, ...second.results].map(({ state }) => state);
    assertEquals([states[0], states.sort(), second.next], [
      "done",
      ["cancelled", "done", "expired"],
      null,
    ]);
    await worker.stop();
  }));

Deno.test("a job that is unknown or forgotten is never reported as pending", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { keepResultsMs: 2_000 });
    const worker = queue.process(() => "ok");
    const job = await queue.add(1, { id: "a", uniqueForMs: 4_000 });
    assertEquals(await job.result(), "ok");
    for (const reference of ["q/0/1", "q/7/0", "other/0/0", { id: "b" }]) {
      await failure(queue.job(reference).result(), "no_such_job");
      await failure(queue.job(reference).watch().next(), "no_such_job");
    }
    await wait(2_100);
    await failure(queue.job({ id: "a" }).result(), "forgotten");
    await wait(2_000);
    await (await queue.add(2)).result();
    await failure(queue.job({ id: "a" }).result(), "no_such_job");
    await failure(job.result(), "forgotten");
    assertEquals((await queue.results()).results.map(({ address }) => address), ["q/0/1"]);
    await worker.stop();
  }));

Deno.test("an id finds its newest job after the topic has forgotten the id", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q");
    const byId = queue.job({ id: "\uFEFFid" });
    await queue.counts();
    for (const data of ["first", "second"]) {
      await client.alterTopic("q", { holdIds: false });
      await wait(3_500);
      await queue.add(data, { id: "\uFEFFid", uniqueForMs: 100 });
      await wait(3_500);
      assertEquals((await byId.status()).state, "ready");
      const worker = queue.process((job) => job.data);
      assertEquals(await byId.result(), data);
      await worker.stop();
    }
  }));

Deno.test("a job behind an open transaction exists, although its group cannot read it yet", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q");
    const worker = queue.process(({ data }) => data);
    await worker.ready;
    const job = await client.transaction(async (transaction) => {
      for (const _ of [0, 1]) await transaction.produce("q", { value: `"${"x".repeat(70_000)}"` });
      await wait(500);
      const job = await queue.add(2);
      assertEquals((await job.status()).state, "unscanned");
      return job;
    });
    assertEquals(await job.result(), 2);
    await worker.stop();
  }));

Deno.test("progress, waits and results survive the loss of the coordinator", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    const queue = client.queue("q");
    const { promise: mayFinish, resolve } = Promise.withResolvers();
    const worker = queue.process(async (job) => {
      if (job.data === "quick") return "early";
      job.progress({ percent: 10 });
      job.progress({ percent: 50 });
      await mayFinish;
      return "late";
    });
    await (await queue.add("quick", { id: "quick" })).result();
    const job = await queue.add("slow", { delayMs: 500 });
    const [updates, result] = [Array.fromAsync(job.watch()), job.result()];
    while ((await job.status()).progress === null) await wait(100);
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
    await wait(5_000);
    assertEquals((await queue.list()).jobs[0].progress, { percent: 50 });
    resolve();
    assertEquals([await result, await queue.job({ id: "quick" }).result()], ["late", "early"]);
    const seen = (await updates).map(({ state, progress }) => `${state} ${progress?.percent}`);
    assertEquals([seen[0], ...seen.slice(-2)], [
      "delayed undefined",
      "running 50",
      "done undefined",
    ]);
    assertEquals(new Set(seen).size, seen.length);
    const { runningMs, results } = await queue.statistics();
    assert(results === 2 && runningMs.p50 > 5_000 && (await job.status()).runMs === runningMs.p99);
    await worker.stop();
  }));

Deno.test("a caller that waits is answered even if the result expires at once", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { keepResultsMs: 1 });
    const job = await queue.add(1);
    const result = job.result();
    await wait(200);
    const worker = queue.process(() => "ok");
    assertEquals(await result, "ok");
    await worker.stop();
  }));

Deno.test("a wait ends when its queue is deleted, or stops keeping results", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { history: false });
    const job = await queue.add(1);
    const unkept = failure(job.result(), "results_not_kept");
    await wait(200);
    await queue.configure({ keepResultsMs: 0 });
    await unkept;
    const deleted = failure(Array.fromAsync(job.watch({ timeoutMs: 15_000 })), "no_such_job");
    await wait(200);
    await client.deleteTopic("q", { acceptLoss: true });
    await deleted;
  }));

Deno.test("a wait for a job of a deleted queue ends, and does not create the queue again", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("q");
    const job = await queue.add(1);
    const handles = [job, queue.job(job.address)];
    const waits = () =>
      handles.map((one) => failure(one.result({ timeoutMs: 9_000 }), "no_such_job"));
    const early = waits();
    await wait(200);
    await world.newProgram().client.queue("q").delete();
    await Promise.all(early);
    await Promise.all(waits());
    assertEquals(await client.listTopics(), []);
    await client.createTopic("q");
    const { address } = await client.enqueue("q", 2);
    assertEquals((await queue.job(address).status()).state, "ready");
  }));

Deno.test("a wait keeps its deadline during an outage, and otherwise outlasts the outage", () =>
  scenario(async ({ world, client }) => {
    const { clock } = client;
    const { deployment } = world.cluster;
    const { address } = await client.queue("q").add(1);
    for (const machine of [...deployment.brokers, ...deployment.managers]) {
      deployment.crash(machine, "kill", 17_000);
    }
    const [queue, startMs] = [client.queue("q"), clock.monotonicMs()];
    const patient = queue.job(address).result();
    const controller = new AbortController();
    clock.after(100, () => controller.abort());
    await failure(queue.job(address).result({ signal: controller.signal }), "cancelled");
    await failure(queue.job(address).result({ timeoutMs: 300 }), "deadline_exceeded");
    assert(clock.monotonicMs() - startMs < 2_000);
    const worker = queue.process(() => "ok");
    assertEquals(await patient, "ok");
    await worker.stop();
  }));

Deno.test("a long poll that is repeated after a failover waits only for the remaining time", () =>
  scenario(async ({ world, client, coordinatorOf, wait }) => {
    const job = await client.queue("q").add(1);
    const waiting = failure(job.result({ timeoutMs: 6_000 }), "deadline_exceeded", "still ready");
    await wait(2_000);
    world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
    await waiting;
  }));
