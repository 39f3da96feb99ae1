/** These tests check `client.process` and the signals of jobs against a coordinator on virtual time. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { ClientClosedError, TrilogError } from "../../../lib/base/errors.ts";
import type { Job } from "../../../lib/client/workers/job.ts";
import { PermanentError, reportedErrorOf } from "../../../lib/client/workers/job_errors.ts";
import { jobValue } from "../../../lib/client/jobs/job_message.ts";
import { stubEnv } from "../../support/surroundings.ts";
import { HandlerWorld } from "./handler_world.ts";

const DAY_MS = 24 * 3_600_000;
const never = () => new Promise<void>(() => {});
const untilAborted = ({ signal }: Job) =>
  new Promise((resolve) => signal.addEventListener("abort", resolve));
const outcomesOf = ({ results }: HandlerWorld) =>
  results.map(({ offset, outcome, error }) => `${offset} ${outcome} ${error?.message ?? "-"}`);

Deno.test("a handler finishes its job by returning, fails it by throwing, and rejects it with a PermanentError", async () => {
  const world = new HandlerWorld(6);
  const handlers: ((job: Job) => unknown)[] = [
    () => "anything",
    () => Promise.reject(new Error("no route")),
    () => {
      throw new PermanentError("no such user");
    },
    () => Promise.reject(undefined),
    (job) => job.json(),
    (job) => job.release({ in: 60_000 }),
  ];
  const worker = world.processor((job) => handlers[job.offset](job), { backoffMs: 60_000 });
  await world.run(1_000);
  await world.settle(Promise.all([worker.stop(), worker.finished]));
  assertEquals(outcomesOf(world), [
    "0 done -",
    "1 retry no route",
    "2 reject no such user",
    "3 retry The handler threw undefined",
    "4 reject Cannot read the job: its value is not JSON",
    "5 release -",
  ]);
  assert(world.results[1].error?.stack?.includes("handlers_test.ts"));
  assertEquals(world.leader.workersOf("g"), []);
});

Deno.test("a delay or a reason that is passed in another form is used or refused, but not lost", async () => {
  const world = new HandlerWorld(6);
  const handlers: ((job: Job) => unknown)[] = [
    (job) => job.release({ delayMs: 60_000 }),
    (job) => job.retry(60_000 as never),
    (job) => job.reject(new Error("no such user") as never),
    (job) => job.reject("no such order" as never),
    (job) => {
      assertThrows(() => job.release({ delay: 60_000 } as never), TrilogError, '"delay"');
    },
    (job) => {
      assertThrows(() => job.retry({ in: 60_000, note: "a" } as never), TrilogError, '"note"');
    },
  ];
  world.processor((job) => handlers[job.offset](job));
  await world.run(30_000);
  assertEquals(outcomesOf(world), [
    "0 release -",
    "1 retry -",
    "2 reject no such user",
    "3 reject no such order",
    "4 done -",
    "5 done -",
  ]);
});

Deno.test("a worker's backoff is not shortened by the group's default maximum", async () => {
  const world = new HandlerWorld(1);
  world.processor(() => Promise.reject(new Error("busy")), { backoffMs: 900_000 });
  await world.run(800_000);
  assertEquals(world.results.length, 1);
  await world.run(200_000);
  assertEquals(world.results.length, 2);
});

Deno.test("a value that JSON would turn into an empty object is refused", () => {
  for (const value of [Promise.resolve({ to: "ann" }), new Map([["to", "ann"]]), new Set([1])]) {
    assertThrows(() => jobValue(value), TrilogError, "Cannot encode the value of the job");
  }
});

Deno.test("a worker runs as many handlers as its concurrency, and no more", async () => {
  const world = new HandlerWorld(40);
  let [running, most] = [0, 0];
  world.processor(async () => {
    most = Math.max(most, running += 1);
    await sleep(world.clock, 100);
    running -= 1;
  }, { concurrency: 7 });
  await world.run(2_000);
  assertEquals([most, world.table().first], [7, 40]);
});

Deno.test("invalid options of a handler are refused at once", () => {
  const world = new HandlerWorld(0);
  for (const options of [{ concurrency: 0 }, { concurrency: 1e9 }, { timeoutMs: 5 }]) {
    assertThrows(() => world.processor(never, options as object), TrilogError, "Cannot use option");
  }
  assertThrows(
    () => world.processor(never, { rate: 1 } as object),
    TrilogError,
    "configure({ rate })",
  );
  assertThrows(() => world.processor(undefined as never), TrilogError, "handler");
});

Deno.test("stop waits for running handlers, and then aborts and releases the others", async () => {
  const world = new HandlerWorld(3);
  const jobs: Job[] = [];
  const worker = world.processor((job) => {
    jobs.push(job);
    return job.offset === 0 ? sleep(world.clock, 4_000) : never();
  }, { concurrency: 2, leaseMs: 1_000, prefetch: 1 });
  await world.run(100);
  void worker.stop({ graceMs: 90 * DAY_MS });
  await world.run(5_000);
  assertEquals([outcomesOf(world), jobs[1].signal.aborted], [["0 done -"], false]);
  await world.settle(worker.stop({ graceMs: 0 }));
  assertEquals(outcomesOf(world), ["0 done -", "1 release -"]);
  assertEquals([jobs.length, jobs[1].signal.reason.code], [2, "cancelled"]);
  assertEquals((await world.settle(world.worker().next()))?.attempt, 1);
});

Deno.test("the default grace period ends before Kubernetes kills the worker", async () => {
  for (const [host, graceMs] of [["127.0.0.1", 25_000], ["", 30_000]] as const) {
    using _ = stubEnv("KUBERNETES_SERVICE_HOST", host);
    const world = new HandlerWorld(1);
    const worker = world.processor(never);
    await world.run(100);
    void worker.stop();
    await world.run(graceMs - 100);
    assertEquals(outcomesOf(world), []);
    await world.run(200);
    assertEquals(outcomesOf(world), ["0 release -"]);
  }
});

Deno.test("a timeout fails the attempt, and a handler that hangs does not keep its place", async () => {
  const world = new HandlerWorld(2);
  world.overrides = { timeoutMs: 5_000 };
  const jobs: Job[] = [];
  world.processor((job) => jobs.push(job) === 1 && never(), { backoffMs: 60_000 });
  await world.run(4_900);
  assertEquals([jobs.length, jobs[0].signal.aborted], [1, false]);
  await world.run(20_000);
  assertEquals(jobs.map(({ signal }) => signal.reason?.code), ["deadline_exceeded", undefined]);
  assertEquals(outcomesOf(world), [
    "0 retry Cannot finish the job: it ran longer than its timeout of 5s",
    "1 done -",
  ]);
});

Deno.test("a cancelled job aborts its signal at the next renewal, and no other job's", async () => {
  const world = new HandlerWorld(2);
  const jobs: Job[] = [];
  world.processor((job) => jobs.push(job) && never(), { concurrency: 2, leaseMs: 3_000 });
  await world.run(200);
  await world.cancel(1);
  await world.run(1_200);
  assertEquals(jobs.map(({ signal }) => signal.reason?.code), [undefined, "fenced"]);
});

Deno.test("a handler that returns because its lease was lost does not finish the job", async () => {
  for (const usesSignal of [true, false]) {
    const world = new HandlerWorld(1);
    const handler = (job: Job) => usesSignal ? untilAborted(job) : sleep(world.clock, 9_000);
    const worker = world.processor(handler, { leaseMs: 1_000 });
    await world.run(200);
    world.refusal = new TrilogError("unavailable", "Cannot reach the coordinator: test");
    await world.run(3_000);
    world.refusal = null;
    await world.settle(worker.stop());
    assertEquals(outcomesOf(world), [usesSignal ? "0 release -" : "0 done -"]);
    assertEquals(world.table().first, usesSignal ? 0 : 1);
  }
});

Deno.test("a handler keeps its job through an outage and a new coordinator", async () => {
  const world = new HandlerWorld(1);
  const jobs: Job[] = [];
  world.processor((job) => jobs.push(job) && sleep(world.clock, 20_000), { leaseMs: 3_000 });
  await world.run(200);
  world.leader.stop();
  await world.run(10_000);
  world.newLeader();
  await world.run(15_000);
  assertEquals([jobs.map(({ signal }) => signal.aborted), world.table().first], [[false], 1]);
});

Deno.test("abortWhenCutOff aborts a job a lease after its last confirmed renewal", async () => {
  const refuse = () => Promise.reject(new TrilogError("unavailable", "Cannot connect: test"));
  for (const [cutOff, healthyMs] of [[never, 50], [never, 20_000], [refuse, 20_000]] as const) {
    const world = new HandlerWorld(0);
    const jobs: Job[] = [];
    const handler = (job: Job) => jobs.push(job) === 1 && untilAborted(job);
    world.processor(handler, { leaseMs: 3_000, abortWhenCutOff: true, concurrency: 2 });
    // The poll that receives the job is older than a lease.
    await world.run(8_000);
    world.produce(0);
    while (jobs.length === 0) await world.run(10);
    await world.run(healthyMs);
    const { partitionRequest } = world.access;
    Object.assign(world.access, { partitionRequest: cutOff });
    await world.run(1_800);
    assertEquals(jobs[0].signal.aborted, false);
    await world.run(1_300);
    assertEquals(jobs[0].signal.reason?.code, "fenced");
    if (cutOff === never) continue;
    Object.assign(world.access, { partitionRequest });
    await world.run(15_000);
    assertEquals([jobs.length, world.table().first], [2, 1]);
  }
  const start = () => new HandlerWorld(0).processor(never, { abortWhenCutOff: "yes" as never });
  assertThrows(start, TrilogError, "Cannot use option abortWhenCutOff");
});

Deno.test("a worker that is refused aborts its jobs and rejects finished", async () => {
  const world = new HandlerWorld(1);
  const worker = world.processor(untilAborted, { concurrency: 2, leaseMs: 1_000 });
  await world.run(200);
  world.refusal = new TrilogError("not_authorized", "Cannot consume jobs: test");
  await assertRejects(() => world.settle(worker.finished), TrilogError, "Cannot consume jobs");
  await world.settle(worker.stop());
});

Deno.test("a worker ends when its client is closed, instead of retrying for ever", async () => {
  const world = new HandlerWorld(1);
  const worker = world.processor(untilAborted, { concurrency: 2, leaseMs: 1_000 });
  await world.run(200);
  world.refusal = new ClientClosedError("a:1");
  await world.settle(worker.finished);
  await world.run(20_000);
  const { length } = world.requests;
  await world.run(60_000);
  assertEquals(world.requests.length, length);
});

Deno.test("a worker declares which jobs it only prefetches, and stops prefetching when it is told to", async () => {
  const world = new HandlerWorld(400);
  const worker = world.worker();
  const finish = async (count: number) => {
    for (let at = 0; at < count; at += 1) {
      await world.settle((await world.settle(worker.next()))!.done());
    }
  };
  await finish(30);
  const fetches = () => world.requests.splice(0).filter(({ maxJobs }) => maxJobs > 0);
  const prefetches = fetches().filter(({ maxJobs }) => maxJobs > 1);
  assert(prefetches.length > 0 && prefetches.every(({ immediate }) => [0, 1].includes(immediate!)));
  world.overrides = { mayPrefetch: false };
  await finish(1);
  await world.run(100);
  assert(world.results.some(({ outcome }) => outcome === "release"));
  assertEquals(world.table().count("leased"), 0);
  fetches();
  await finish(30);
  assertEquals(new Set(fetches().map(({ maxJobs }) => maxJobs)), new Set([1]));
});

Deno.test("the errors of many jobs are reported in requests that fit into a frame", async () => {
  const world = new HandlerWorld(1_200);
  const worker = world.worker();
  const jobs: Job[] = [];
  while (jobs.length < 1_200) jobs.push(...await world.settle(worker.nextBatch(1_200)));
  const error = new Error("x".repeat(100_000));
  await world.settle(Promise.all(jobs.map((job) => job.retry({ error }))));
  const sizes = world.requests.map(({ results }) =>
    JSON.stringify(results.map(({ error }) => error)).length
  );
  assertEquals([world.results.length, Math.max(...sizes) < 1_000_000], [1_200, true]);
});

Deno.test("any thrown value becomes well-formed text of at most 2 KiB", () => {
  const cycle = new Error("outer");
  cycle.cause = cycle;
  const hostile = new Proxy({}, {
    get() {
      throw new Error("no properties");
    },
  });
  const values = [cycle, hostile, new Error("€".repeat(9_999)), "\ud800", 7n, Symbol("s"), {
    id: 1n,
  }];
  for (const { message, stack } of values.map(reportedErrorOf)) {
    const text = message + (stack ?? "");
    assert(message !== "" && text.isWellFormed() && utf8(text).length <= 2_048, text);
  }
  assertEquals(reportedErrorOf("€".repeat(999)).message, "€".repeat(341));
  assertEquals(reportedErrorOf({ status: 503 }), { message: '{"status":503}', stack: null });
  assertEquals(reportedErrorOf(new TypeError()).message, "TypeError");
  const caused = new Error("fetch failed", { cause: new Error("connection refused") });
  assert(reportedErrorOf(caused).stack?.endsWith("Caused by: connection refused"));
});

Deno.test("an AggregateError without a message is described by its errors", () => {
  const refused = new AggregateError([new Error("refused ::1"), new Error("refused 127.0.0.1")]);
  const text = "AggregateError: refused ::1; refused 127.0.0.1";
  assertEquals(reportedErrorOf(refused).message, text);
  assert(reportedErrorOf(new Error("fetch failed", { cause: refused })).stack?.endsWith(text));
  refused.errors.push(refused);
  assertEquals(reportedErrorOf(refused).message, `${text}; AggregateError`);
});

Deno.test("a job has an address, and the id with which it was enqueued", async () => {
  const world = new HandlerWorld(1);
  world.produce(0, null, { "trilog-id": "welcome-42" });
  const worker = world.worker();
  const jobs = [await world.settle(worker.next()), await world.settle(worker.next())];
  assertEquals(jobs.map((job) => [job?.address, job?.id]), [["jobs/0/0", null], [
    "jobs/0/1",
    "welcome-42",
  ]]);
});

Deno.test("job.json reads the first line of a file with a byte order mark and CRLF", async () => {
  const world = new HandlerWorld(1);
  world.topic[0][0] = { ...world.topic[0][0], value: utf8('\uFEFF{"to":"ann"}\r') };
  const job = await world.settle(world.worker().next());
  assertEquals(job?.json(), { to: "ann" });
});
