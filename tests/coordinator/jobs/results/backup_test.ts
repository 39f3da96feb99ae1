/** These tests check that results and the ids of open jobs survive a restore and a lost server. */

import { assert, assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { idPage, restoreResults } from "../../../../lib/coordinator/jobs/results/result_backups.ts";
import { GroupResults } from "../../../../lib/coordinator/jobs/results/group_results.ts";
import { WorkTable } from "../../../../lib/coordinator/jobs/table/work_table.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { World } from "../../../support/backup_world.ts";

const valueOf = (n: number) => `${n}`.padEnd(40_000, "x");

async function addAndRun({ client }: World, from: number, to: number) {
  const queue = client.queue("q", { partitions: 2 });
  const worker = queue.process(({ data }) => valueOf(data));
  const given = Array.from(
    { length: to - from },
    (_, at) => ({ data: from + at, id: `${from + at}` }),
  );
  await Promise.all((await queue.addMany(given)).map((job) => job.result()));
  await worker.stop();
}

Deno.test("a backup restores results in their order, and the ids of unfinished jobs", async () => {
  const world = await World.start(1);
  await world.settle(addAndRun(world, 0, 20));
  const queue = world.client.queue("q");
  for (const id of ["later", "cancelled"]) {
    await world.settle(queue.add(0, { id, delayMs: 600_000 }));
  }
  await world.settle(queue.cancel({ id: "cancelled" }));
  const withoutTimes = ({ results }) => results.map(({ endedAtMs: _, ...result }) => result);
  const before = withoutTimes(await world.settle(queue.results()));
  const file = await world.backUp();
  const restored = await World.restored(file);
  const copy = restored.client.queue("q");
  assertEquals(withoutTimes(await restored.settle(copy.results())), before);
  assertEquals((await restored.settle(copy.statistics())).results, 21);
  assertEquals(await restored.settle(copy.job({ id: "0" }).result()), valueOf(0));
  assertEquals((await restored.settle(copy.job({ id: "later" }).status())).state, "delayed");
});

Deno.test("a job that a backup saved as unfinished keeps its id and loses its later result", () => {
  const jobs = [{ count: 1, state: "waiting", attempts: 0, timestampMs: 0, details: null }];
  const table = WorkTable.of({ first: 1, finished: 1, lost: 0, jobs, totals: null });
  const results = new GroupResults();
  const saved = [0, 1, 2].map((offset) => ({
    ...{ sharePartition: 1, offset, count: 1, outcome: "done", endedAtMs: 5 },
    ...{ id: `${offset}`, attempts: 1, value: "1", error: null, enqueuedAtMs: 1, runMs: 1 },
  }));
  for (const _ of ["first", "repeated"]) {
    restoreResults(results, () => table, { results: saved, ids: [] }, 9);
  }
  assertEquals([results.list().map(({ id }) => id), results.listIds().map(({ id }) => id)], [
    ["0"],
    ["1"],
  ]);
  const withIds = new GroupResults();
  restoreResults(withIds, () => table, { results: [], ids: saved }, 9);
  assertEquals(withIds.listIds().map(({ id }) => id), ["1"]);
});

Deno.test("the pages of ids hold each id once, and visit each job once", () => {
  const count = 50_000;
  const jobs = [{ count, state: "waiting", attempts: 0, timestampMs: 0, details: null }];
  const table = WorkTable.of({ first: 0, finished: 0, lost: 0, jobs, totals: null });
  for (const step of [1, 30_000]) {
    const results = new GroupResults();
    const offsets = Array.from({ length: Math.ceil(count / step) }, (_, at) => at * step);
    for (const offset of offsets.toReversed()) {
      results.addId({ sharePartition: 1, offset, id: `${offset}`, enqueuedAtMs: 1 });
    }
    const idOf = results.idOf.bind(results);
    let lookups = 0;
    results.idOf = (...address) => (lookups += 1, idOf(...address));
    const pages = [];
    for (let from = 0; from !== null; from = pages.at(-1).next) {
      pages.push(idPage(results, { number: 1, table }, from));
    }
    assertEquals(pages.flatMap(({ page }) => page.map(({ offset }) => offset)), offsets);
    assertEquals(lookups, count);
    assert(pages.length > 2, "no page visits all jobs");
  }
});

Deno.test("a server that has missed a checkpoint, and one that restarts from it, have all results", async () => {
  const world = await World.start(1);
  const { cluster, cluster: { deployment } } = world;
  await world.settle(addAndRun(world, 0, 1));
  const servedOn = ({ broker }) =>
    broker?.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("q"));
  const leader = deployment.brokers.find((one) => servedOn(one).replica.isLeader);
  const follower = deployment.brokers.find((one) => one !== leader);
  const missedFrom = servedOn(follower).replica.store.lastIndex() + 1;
  deployment.crash(follower, "kill", 3_600_000);
  let count = 1;
  for (; servedOn(leader).replica.store.firstIndex() <= missedFrom; count += 10) {
    await world.settle(addAndRun(world, count, count + 10));
  }
  deployment.crash(leader, "kill", 500);
  follower.start();
  const haveAll = () =>
    deployment.brokers.every((one) =>
      one.running && servedOn(one)?.machine.results.of("q")?.jobCount === count
    );
  await cluster.until("all replicas have all results", haveAll);
  assertEquals(await world.settle(world.client.queue("q").job({ id: "0" }).result()), valueOf(0));
});
