/** These tests check the client library's workers against a coordinator on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Worker } from "../../../lib/client/workers/worker.ts";
import type { WorkAccess, WorkOptions } from "../../../lib/client/workers/work_options.ts";
import { UNCHANGED_SETTINGS, type WorkRequest } from "../../../lib/protocol/jobs/work.ts";
import { filled, WorkWorld } from "./work_world.ts";

function startWorker(world: WorkWorld, name: string, options: Partial<WorkOptions> = {}): Worker {
  const access = {
    clock: world.clock,
    newRequestId: () => name,
    partitionRequest: (_topic: string, _home: number, _method: unknown, request: WorkRequest) =>
      world.leader.work(request, "host"),
  } as unknown as WorkAccess;
  return new Worker(access, ["jobs"], { group: "g", ...options });
}

Deno.test("a stopped worker keeps the lease of the job that it has started, and then leaves", async () => {
  const world = filled(1);
  const worker = startWorker(world, "a", { leaseMs: 1_000 });
  const job = await world.settle(worker.next());
  await world.settle(worker.stop());
  await world.run(20_000);
  assertEquals(world.table().count("leased"), 1);
  await world.settle(job!.done());
  await world.run(100);
  assertEquals([world.table().first, world.leader.workersOf("g")], [1, []]);
});

Deno.test("a worker whose jobs take long does not prefetch", async () => {
  const world = filled(9);
  const worker = startWorker(world, "a");
  for (let at = 0; at < 5; at += 1) {
    const job = await world.settle(worker.next());
    await world.run(500);
    assertEquals(world.table().count("leased"), 1);
    await world.settle(job!.done());
  }
});

Deno.test("prefetched jobs go to other workers when one job takes long, without counting an attempt", async () => {
  const world = filled(100);
  const worker = startWorker(world, "a");
  for (let at = 0; at < 20; at += 1) void (await world.settle(worker.next()))!.done();
  await world.settle(worker.next());
  await world.run(100);
  assert(world.table().count("leased") > 1);
  await world.run(2_000);
  assertEquals(world.table().count("leased"), 1);
  const other = startWorker(world, "b");
  let job = await world.settle(other.next());
  // New jobs may arrive first, while the coordinator reads the released ones again.
  if (job?.offset !== 21) job = await world.settle(other.next());
  assertEquals([job?.offset, job?.attempt], [21, 1]);
});

Deno.test("a batch is full from the first on, however long it takes", async () => {
  const world = filled(7);
  const worker = startWorker(world, "a");
  for (const size of [3, 3, 1]) {
    const jobs = await world.settle(worker.nextBatch(3));
    assertEquals(jobs.length, size);
    await world.run(2_000);
    await world.settle(Promise.all(jobs.map((job) => job.done())));
  }
});

Deno.test("a running job stays with its worker when another worker shortens the lease", async () => {
  for (const failsOver of [false, true]) {
    const world = filled(1);
    const job = await world.settle(startWorker(world, "a", { leaseMs: 60_000 }).next());
    await world.run(3_000);
    void startWorker(world, "b", { leaseMs: 1_000 }).next();
    await world.run(500);
    if (failsOver) world.newLeader();
    await world.run(90_000);
    assertEquals(world.table().at(0)?.attempts, 1);
    await world.settle(job!.done());
  }
});

Deno.test("a worker repeats a renewal whose response was lost: it may have named a shorter lease", async () => {
  const world = filled(1);
  await world.settle(startWorker(world, "a", { leaseMs: 60_000 }).next());
  await world.run(1_000);
  await world.settle(
    world.call("b", { sequence: 1, settings: { ...UNCHANGED_SETTINGS, leaseMs: 1_000 } }),
  );
  const work = world.leader.work.bind(world.leader);
  world.leader.work = async (...request) => {
    world.leader.work = work;
    await work(...request);
    throw new TrilogError("unavailable", "Cannot get the response: test");
  };
  await world.run(60_000);
  assertEquals(world.table().at(0)?.state, "leased");
});
