/** These tests check HTTP workers that keep one identity across their requests. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import { type Fields, RestWorld, SEND, WORK } from "./rest_world.ts";

const TAKE = `POST ${WORK}/take`;
const GROUP = "/groups/senders";

const attemptsOf = (jobs: Fields[]) => jobs.map(({ message, attempt }) => `${message} ${attempt}`);
const namesOf = (jobs: Fields[]) => jobs.map(({ job }) => job);

class Worker {
  sequence = 0;

  constructor(private readonly world: RestWorld, readonly id = "0123456789abcdef") {}

  ask(fields: Fields = {}, more: Partial<HttpRequest> = {}): Promise<Fields> {
    const identity = { worker: this.id, sequence: ++this.sequence, worker_name: "ann" };
    return this.world.ask(TAKE, { ...identity, max: 100, wait_seconds: 3, ...fields }, more);
  }

  async take(fields: Fields = {}, more: Partial<HttpRequest> = {}): Promise<Fields[]> {
    const { http, message, jobs } = await this.ask(fields, more);
    assertEquals(http, 200, message);
    return jobs;
  }
}

function test(name: string, settings: Fields, run: (world: RestWorld, worker: Worker) => unknown) {
  Deno.test(name, () =>
    RestWorld.run({}, async (world) => {
      await world.ok(`PUT ${GROUP}`, { topics: ["mail"], retries: 0, ...settings });
      await run(world, new Worker(world));
    }));
}

async function isRunning(world: RestWorld, { job }: Fields): Promise<boolean> {
  return (await world.ask(`POST ${WORK}/renew`, { job })).http === 200;
}

async function sendAndTake(world: RestWorld, worker: Worker, text: string): Promise<Fields> {
  await world.ok(SEND, { text });
  return (await worker.take())[0];
}

async function secondsOf(world: RestWorld, promise: Promise<unknown>): Promise<number> {
  const startMs = world.cluster.nowMs;
  await promise;
  return Math.round((world.cluster.nowMs - startMs) / 1_000);
}

test("a lost response costs no attempt, and the running jobs stay", {}, async (world, worker) => {
  const running = await sendAndTake(world, worker, "running");
  const lost = await sendAndTake(world, worker, "lost");
  assertEquals(attemptsOf(await worker.take({ held: [running.job] })), ["lost 1"]);
  assertEquals([await isRunning(world, running), await isRunning(world, lost)], [true, false]);
});

test("the next coordinator releases the jobs of a lost response", {}, async (world, worker) => {
  const running = await sendAndTake(world, worker, "running");
  await sendAndTake(world, worker, "lost");
  world.killCoordinator();
  assertEquals(attemptsOf(await worker.take({ held: [running.job] })), ["lost 1"]);
  assert(await isRunning(world, running));
});

test("the next coordinator answers a repetition with the same job", {}, async (world, worker) => {
  const lost = await sendAndTake(world, worker, "lost");
  world.killCoordinator();
  const { jobs, repeated } = await worker.ask({ sequence: 1 });
  assertEquals([jobs, repeated], [[lost], true]);
});

test("an earlier delivery in the list does not hide a lost one", {}, async (world, worker) => {
  const first = await sendAndTake(world, worker, "one");
  await world.ok(`POST ${WORK}/release`, { job: first.job });
  await worker.take();
  assertEquals(attemptsOf(await worker.take({ held: [first.job] })), ["one 1"]);
});

test("a job of another worker in the list does not hide a lost one", {}, async (world, worker) => {
  const { job } = await sendAndTake(world, worker, "one");
  const held = [job.replace(worker.id, "another-worker-id")];
  assertEquals(attemptsOf(await worker.take({ held })), ["one 1"]);
});

for (const lease_seconds of [30, 1]) {
  const name = `a later request ends a waiting one, with a lease of ${lease_seconds} s`;
  test(name, { lease_seconds }, async (world, worker) => {
    // The server has not noticed that the client of the first request has given up.
    const forgotten = worker.take({ wait_seconds: 20 });
    await world.sleep(5_000);
    const current = worker.take({ held: [] });
    assertEquals([await secondsOf(world, forgotten), await forgotten], [0, []]);
    await world.ok(SEND, { text: "one" });
    assertEquals(attemptsOf(await current), ["one 1"]);
  });
}

for (const hasFailover of [false, true]) {
  const name = `a delayed request neither takes nor releases jobs (failover: ${hasFailover})`;
  test(name, {}, async (world, worker) => {
    worker.sequence = 5;
    const running = await sendAndTake(world, worker, "running");
    if (hasFailover) {
      world.killCoordinator();
      await worker.take({ held: [running.job] });
    }
    await world.ok(SEND, { text: "next" });
    for (const max of [1, 0]) {
      assertEquals((await worker.ask({ sequence: 3, held: [], max })).code, "fenced");
    }
    assert(await isRunning(world, running));
    assertEquals(attemptsOf(await worker.take()), ["next 1"]);
  });
}

test(
  "a load balancer's repetition gets the jobs that are still held",
  {},
  async (world, worker) => {
    await world.ok(SEND, { messages: [{ text: "one" }, { text: "two" }] });
    const request = { sequence: 1, held: [] };
    const jobs = await worker.take(request);
    assertEquals(namesOf(await worker.take(request)), namesOf(jobs));
    await world.ok(`POST ${WORK}/release`, { job: jobs[0].job });
    assertEquals(namesOf(await worker.take(request)), [jobs[1].job]);
  },
);

test("a worker that keeps its id across a restart is told", {}, async (world, worker) => {
  worker.sequence = 499;
  await world.ok(`POST ${WORK}/done`, { job: (await sendAndTake(world, worker, "one")).job });
  await world.ok(SEND, { text: "two" });
  const { http, code, message } = await new Worker(world).ask({ held: [] });
  assertEquals([http, code], [400, "fenced"]);
  assertMatch(message, /sequence 1: .* sequence 500\. Choose a new worker id/);
  const same = await worker.ask({ sequence: 500 });
  assertEquals([same.http, same.jobs, same.repeated], [200, [], true]);
  const next = await worker.ask();
  assertEquals([attemptsOf(next.jobs), next.repeated], [["two 1"], undefined]);
});

test("a repetition succeeds after a server has ended the first poll", {}, async (world, worker) => {
  const balancer = new AbortController();
  const first = worker.ask({ wait_seconds: 20 }, { signal: balancer.signal });
  await world.sleep(100).then(() => balancer.abort());
  await first;
  const { http, jobs, repeated } = await worker.ask({ sequence: 1 });
  assertEquals([http, jobs, repeated], [200, [], true]);
});

test("a delayed copy of an answered poll leaves its jobs running", {}, async (world, worker) => {
  const running = await sendAndTake(world, worker, "running");
  await worker.take({ max: 0, held: [running.job] });
  assertEquals((await worker.ask({ sequence: 1, held: [] })).code, "fenced");
  assert(await isRunning(world, running));
});

test("an outcome does not end the poll that waits beside it", {}, async (world, worker) => {
  const { job } = await sendAndTake(world, worker, "one");
  const poll = worker.take({ wait_seconds: 20 });
  await world.sleep(100);
  // The repetition stands for a lost response to the outcome.
  for (const _ of [1, 2]) await world.ok(`POST ${WORK}/done`, { job });
  await world.ok(SEND, { text: "two" });
  assertEquals(attemptsOf(await poll), ["two 1"]);
});

test("a poll that ends in any way leaves the running jobs alone", {}, async (world, worker) => {
  const running = await sendAndTake(world, worker, "running");
  assertEquals(await worker.take(), []);
  const stopping = worker.take({ wait_seconds: 20 }, { isServerStopping: () => true });
  assert(await secondsOf(world, stopping) < 2);
  const client = new AbortController();
  const disconnected = worker.ask({ wait_seconds: 20 }, { signal: client.signal });
  await world.sleep(100).then(() => client.abort());
  assertEquals([await secondsOf(world, disconnected), (await disconnected).code], [0, "cancelled"]);
  const abandoned = worker.take({ wait_seconds: 20 });
  await world.sleep(100).then(() => worker.take({ max: 0, held: [running.job] }));
  assertEquals(await secondsOf(world, abandoned), 0);
  assert(await isRunning(world, running));
  assertEquals(attemptsOf([await sendAndTake(world, worker, "next")]), ["next 1"]);
});

test("a job on its way to a client that disconnects is released", {}, async (world, worker) => {
  let abandoned = 0;
  for (let afterMs = 0; afterMs < 24; afterMs += 1) {
    const client = new AbortController();
    const poll = worker.ask({ wait_seconds: 20 }, { signal: client.signal });
    await world.sleep(100);
    const sent = world.ok(SEND, { text: `m${afterMs}` });
    await world.sleep(afterMs).then(() => client.abort());
    await sent;
    const { jobs = await world.take(), code } = await poll;
    assertEquals(attemptsOf(jobs), [`m${afterMs} 1`]);
    await world.ok(`POST ${WORK}/done`, { job: jobs[0].job });
    abandoned += Number(code === "cancelled");
  }
  assert(abandoned > 0 && abandoned < 24, `${abandoned} polls were abandoned in time`);
});

test("a worker is listed once, leaves, and may return at any moment", {}, async (world, worker) => {
  const listed = async () => (await world.ok(`GET ${GROUP}`)).workers.length;
  await sendAndTake(world, worker, "one");
  await sendAndTake(world, worker, "two");
  assertEquals(await listed(), 1);
  for (let afterMs = 0; afterMs < 12; afterMs += 1) {
    const leaving = worker.take({ max: 0, held: [] });
    await world.sleep(afterMs);
    assert((await worker.take({ held: [] })).length > 0, `it returned after ${afterMs} ms`);
    await leaving;
  }
  await worker.take({ max: 0, held: [] });
  assertEquals(await listed(), 0);
  assertEquals(attemptsOf(await world.take()).toSorted(), ["one 1", "two 1"]);
});

test("a failover does not start the wait of a poll again", {}, async (world, worker) => {
  const poll = worker.take({ wait_seconds: 10 });
  void world.sleep(8_000).then(() => world.killCoordinator());
  const seconds = await secondsOf(world, poll);
  assert(seconds >= 10 && seconds <= 13, `${seconds} s`);
});

const RETRYING = { retries: 3, lease_seconds: 2, backoff_seconds: 0 };
for (const isReported of [false, true]) {
  const name = `a worker holds one suspect at a time (the crash is reported: ${isReported})`;
  test(name, RETRYING, async (world, crashed) => {
    await world.ok(SEND, { messages: ["a", "b", "c"].map((text) => ({ text })) });
    const jobs = namesOf(await crashed.take());
    assertEquals(jobs.length, 3);
    if (isReported) await world.ok(`POST ${WORK}/retry`, { jobs, abandoned: true, error: "died" });
    else await world.sleep(3_000);
    const worker = new Worker(world, "the-restarted-worker");
    let poll = worker.take();
    for (const _ of jobs) {
      const suspects = await poll;
      assertEquals(suspects.map(({ attempt }) => attempt), [2]);
      assertEquals(await worker.take({ wait_seconds: 1 }), []);
      poll = worker.take();
      await world.sleep(100).then(() => world.ok(`POST ${WORK}/done`, { job: suspects[0].job }));
    }
    assertEquals(await poll, []);
  });
}

const PATIENT = { retries: 3, backoff_seconds: 600 };
test("only a job's second crash makes it wait for the backoff", PATIENT, async (world, worker) => {
  const crash = ({ job }: Fields) => world.ok(`POST ${WORK}/retry`, { job, abandoned: true });
  await crash(await sendAndTake(world, worker, "one"));
  const suspects = await worker.take();
  assertEquals(attemptsOf(suspects), ["one 2"]);
  await crash(suspects[0]);
  assertEquals(await worker.take(), []);
});

test("a stored error names the worker", { lease_seconds: 1 }, async (world, worker) => {
  const { job } = await sendAndTake(world, worker, "failed");
  await world.ok(`POST ${WORK}/retry`, { job, error: "it broke" });
  await sendAndTake(world, worker, "expired");
  await world.sleep(3_000);
  const { jobs } = await world.ok(`GET ${GROUP}/jobs`);
  assertEquals(jobs.length, 2);
  for (const { errors } of jobs) assertMatch(errors[0].worker, /^ann@/);
});

test("an identity must be complete, and may list 10,000 jobs", {}, async (world, worker) => {
  const { id } = worker;
  const longest = { worker: "w".repeat(40), worker_name: "n".repeat(100), sequence: 2 ** 52 - 1 };
  await world.ok(SEND, { text: "one" });
  const [{ job }] = await worker.take({ ...longest, sequence: longest.sequence - 1 });
  const held = new Array(10_000).fill(job);
  assertEquals(await worker.take({ ...longest, max: 0, held }), []);
  const invalid = [
    ...[{ worker: id }, { sequence: 1 }, { held: [] }, { worker: "host-1", sequence: 1 }],
    ...[0, 2 ** 52].map((sequence) => ({ worker: id, sequence })),
    ...[["job"], [...held, job]].map((held) => ({ worker: id, sequence: 9, held })),
  ];
  for (const fields of invalid) {
    assertEquals(await world.refusal(TAKE, fields), "400 invalid_argument");
  }
});
